package app

import (
	"strings"
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
)

// TestACopiedSlave: where a slave's configuration and folder run twice, one follows and the other one is refused for good; both its
// Status and the master's say why, and what to do.
func TestACopiedSlave(t *testing.T) {
	t.Parallel()
	master := alone(t).start().awaitWritable()
	first := follower(t, 1, master)
	second := follower(t, 1, master, func(c *Config) { c.Advertise = first.cfg.Listen })
	duplicates := []*node{first, second}
	for _, n := range duplicates {
		n.start().await("a link", func(st *storagev1.StatusResponse) bool { return st.GetUpstream().GetConnects() > 0 })
	}
	named := func(reason, remedy string) bool {
		return reason == "DUPLICATE_NODE_ID" && strings.Contains(remedy, "one is a copy of the other") && strings.Contains(remedy, "from 127.0.0.1")
	}
	first.await("the refusal", func(st *storagev1.StatusResponse) bool {
		return named(st.GetUpstream().GetReason(), st.GetUpstream().GetRemedy())
	})
	st := master.status()
	if len(st.GetSlaves()) != 1 || !named(st.GetSlaves()[0].GetReason(), st.GetSlaves()[0].GetRemedy()) {
		t.Errorf("the master says %v", st.GetSlaves())
	}
	master.fill(50)
	second.awaitEnd(master.end64())
	for _, n := range duplicates {
		if c := n.status().GetUpstream().GetConnects(); c != 1 {
			t.Errorf("%d links", c)
		}
	}
	if c := strings.Count(master.log.String(), "two nodes follow as one"); c != 1 {
		t.Errorf("the master logged it %d times", c)
	}
	second.halt()
	first.awaitEnd(master.end64())
	master.await("a slave without a duplicate", func(st *storagev1.StatusResponse) bool {
		return len(st.GetSlaves()) == 1 && st.GetSlaves()[0].GetReason() == ""
	})
}
