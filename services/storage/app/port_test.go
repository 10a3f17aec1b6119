package app

import (
	"strings"
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
)

// Ports that an operator has mixed up: Status says so.
func TestMixedUpPorts(t *testing.T) {
	t.Parallel()
	master := alone(t).start().awaitWritable()
	upstream := func(s *storagev1.StatusResponse) string { return s.GetUpstream().GetRemedy() }
	for name, c := range map[string]struct {
		n      *node
		remedy func(*storagev1.StatusResponse) string
		want   string
	}{
		"gRPC for a broker's raw port": {newNode(t, 1, slave, func(c *Config) {
			c.Master = Upstream{Address: master.cfg.Listen, Legacy: true}
		}), upstream, "a gRPC server answers there: is master.address the raw (HA) port"},
		"raw for gRPC": {newNode(t, 2, slave, func(c *Config) { c.Master.Address = master.cfg.HAListen }), upstream, "looks like a storage's raw port"},
		"raw for a peer": {newNode(t, 3, syncMaster, func(c *Config) {
			c.HA.Peers = []string{c.Listen, master.cfg.HAListen}
		}), func(s *storagev1.StatusResponse) string { return s.GetRemedy() }, "looks like a storage's raw port"},
	} {
		t.Run(name, func(t *testing.T) {
			c.n.start().await("the remedy", func(s *storagev1.StatusResponse) bool { return strings.Contains(c.remedy(s), c.want) })
		})
	}
	haPeer := follower(t, 4, master)
	master.halt()
	master.cfg.HAAdvertise = master.cfg.Listen
	master.start().awaitWritable()
	haPeer.start().await("the remedy", func(s *storagev1.StatusResponse) bool {
		return strings.Contains(upstream(s), "is haAdvertise of the upstream its raw (HA) port")
	})
}
