package app

import (
	"strings"
	"testing"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
)

func TestAdviceWithoutALeader(t *testing.T) {
	t.Parallel()
	f := newFakeStorage(t, 1)
	n := newNode(t, 1, slave, func(c *Config) { c.Storage.Address = f.addr })
	know([]*node{newNode(t, 0, slave), n})
	advises := func(text string) {
		n.await(text, func(st *configsyncv1.StatusResponse) bool {
			return strings.Contains(st.GetKinds()[0].GetRemedy(), text)
		})
	}
	n.start()
	advises("start the master and its config sync node")
	f.mu.Lock()
	f.upstream = &storagev1.UpstreamStatus{Address: "m:1", State: storagev1.LinkState_LINK_STATE_IN_SYNC}
	f.mu.Unlock()
	f.be(false, 1)
	advises("the storage m:1 runs, and no config sync node leads")
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.watcher != n.cfg.Listen {
		t.Errorf("the storage was given the address %q", f.watcher)
	}
}
