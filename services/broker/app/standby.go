package app

import (
	"slices"
	"strings"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/services/internal/epochs/standby"
)

// withStandby returns the nodes, followed by the standby if there is one.
func (c *Config) withStandby(nodes []node, shifts []int) ([]node, error) {
	const key = "standby"
	switch {
	case len(c.Standby) == 0:
		return nodes, nil
	case len(c.Standby) > 1:
		return nil, errdefs.Invalid(key, "has %d entries, and a broker group has one standby", len(c.Standby))
	case len(c.Nodes) == 0:
		return nil, errdefs.Invalid(key, "needs the group's nodes in nodes, also if there is only one")
	}
	all, err := parseNodes(slices.Concat(c.Nodes, c.Standby), shifts)
	if err != nil {
		return nil, errdefs.As(err).WithField(key).WithRemedy("name one machine that is not among nodes")
	}
	return all, nil
}

// deriveSites hands the standby to the services. all is the result of withStandby, and self is a place in it. It
// returns the nodes of this process's site, and its place among them.
func (c *Config) deriveSites(d service.Deriver, all []node, self int) ([]node, int, error) {
	nodes, remote := all[:len(all)-len(c.Standby)], all[len(all)-len(c.Standby):]
	isStandby := self == len(nodes)
	if (c.Drill || c.Storage.HA.Drill) && !isStandby {
		return nil, 0, errdefs.Invalid("drill", "is only for the machine that the key standby names").
			WithRemedy("leave it out of the shared file, and start the standby with -set drill=true")
	}
	d.Inherit("drill", "storage.ha.drill")
	d.Inherit("storage.ha.drill", "configsync.drill")
	if len(remote) > 0 {
		d.Default("storage.ha.peers", addresses(nodes, "", 0), "nodes")
		d.Default("configsync.peers", addresses(nodes, "", toConfigSync), "nodes")
		d.Default("storage.ha.standby", addresses(remote, "", 0), "standby")
		d.Default("configsync.standby", addresses(remote, "", toConfigSync), "standby")
	}
	if !isStandby {
		return nodes, self, nil
	}
	d.Default("storage.brokerId", standby.NodeID, "standby")
	own := c.Storage.BrokerName + "/"
	if c.Storage.HA.Drill {
		c.confineProxy(d, own)
	} else if !d.IsSet("proxy.storages") {
		d.Default("proxy.configsyncs", own+c.ConfigSync.Advertise, "standby")
	}
	return remote, 0, nil
}

// confineProxy overrides the keys by which the clients of a drill would reach the live cluster.
func (c *Config) confineProxy(d service.Deriver, own string) {
	const source = "from drill"
	ofOtherGroup := func(entry string) bool { return strings.Contains(entry, "/") && !strings.HasPrefix(entry, own) }
	d.Set("proxy.storages", own+c.Storage.Advertise, source)
	d.Set("proxy.configsyncs", own+c.ConfigSync.Advertise, source)
	d.Set("proxy.classic.advertise", "", source)
	d.Set("proxy.classic.listen", slices.DeleteFunc(slices.Clone(c.Proxy.Classic.Listen), ofOtherGroup), source)
}
