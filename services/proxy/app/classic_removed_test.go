package app

import (
	"strings"
	"testing"

	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/pkg/testkit"
)

func TestTheGoClientMayGiveUpARemovedMessage(t *testing.T) {
	t.Parallel()
	small, err := cluster.NewLauncher(scratch, t.TempDir()).Start(t.Context(), 1,
		"mappedFileSizeCommitLog=1MiB", "maxMessageSize=256KiB", "maxLogSize=2MiB", "cleanResourceInterval=100ms")
	testkit.Must(t, err)
	t.Cleanup(func() { _ = small.Close() })
	r := newRig(t, "", func(c *Config) { c.Storages, c.ConfigSyncs = small.Addrs, small.SyncAddrs })
	r.must(small.AddTopic(r.ctx(), r.name.GetName(), "NORMAL"))
	c := r.classic()
	back := fields{"offset": offsetOf(c.put("x")), "delayLevel": "1"}
	for range 32 {
		c.put(strings.Repeat("x", 128<<10))
	}
	c.eventually(31, nil, "", func(a reply) bool { return succeeds(a) && a.Fields["offset"] != "0" })
	c.header.Language = frame.Go
	c.call(1, 36, back, "")
}
