package mastership_test

import (
	"strings"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
)

func (c *cluster) says(text string, parts ...string) {
	c.t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			c.t.Errorf("%q does not say %q", text, part)
		}
	}
}

func (n *node) refusesSwitchAtOnce(advice ...string) {
	n.c.t.Helper()
	begun := time.Now()
	_, err := n.m.Sites().Switch(n.c.t.Context())
	if took := time.Since(begun); errdefs.As(err) == nil || took > time.Second {
		n.c.t.Fatalf("the switch has ended after %v with %v", took, err)
	}
	n.c.says(errdefs.As(err).Remedy, advice...)
}

func TestAFullDiskOfTheStandbyIsNamed(t *testing.T) {
	full := func(op memfs.Op) memfs.Action {
		if op.Kind.Mutates() {
			return memfs.FailBefore(vfs.ErrNoSpace)
		}
		return memfs.Action{}
	}
	withTwoSites(t, func(t *testing.T, c *cluster, standby *node) {
		standby.fs.SetHook(full)
		standby.refusesSwitchAtOnce("the disk of 3 is full")
		c.onlyMaster().reportsOfOtherSite("STANDBY_CANNOT_SAVE")
		standby.fs.SetHook(nil)
		c.onlyMaster().reportsOfOtherSite("")
		c.changed(standby.m.Sites().Switch(t.Context()))

		wait(timeout)
		standby.fs.SetHook(full)
		c.nodes[0].refusesSwitchAtOnce("the disk of 3 is full", "standby unfence 0")
		if c.onlyMaster() != standby {
			t.Fatal("the master has moved without a saved fence")
		}
		standby.kill()
		c.changed(c.nodes[0].m.Sites().Unfence(t.Context(), false))
	})
}

func TestAServingStandbyThatReturnsEmptyIsNamed(t *testing.T) {
	withTwoSites(t, func(t *testing.T, c *cluster, standby *node) {
		c.changed(standby.m.Sites().Switch(t.Context()))
		wait(timeout)
		standby.kill()
		wait(5 * timeout)
		c.says(c.nodes[0].m.State().Upstream.Remedy, "may still take sends")
		standby.fs, standby.log = newFS(), newLog(0, "")
		standby.start()
		wait(5 * timeout)
		c.says(c.nodes[0].m.State().Upstream.Remedy, "has lost its data", "standby unfence 0")
		c.nodes[0].refusesSwitchAtOnce("has lost its data", "standby unfence 0")
		c.changed(c.nodes[0].m.Sites().Unfence(t.Context(), false))
		c.same("a|")
	})
}

func TestAStandbyOnARestoredFolderSaysHowItCanServe(t *testing.T) {
	withTwoSites(t, func(t *testing.T, c *cluster, standby *node) {
		each("0123", (*node).kill)(c)
		standby.fs, standby.log = newFS(), newLog(0, "a|")
		standby.start()
		_, err := standby.m.Promote(t.Context(), true)
		c.refusedFor("NO_COPY", err)
		c.says(errdefs.As(err).Remedy, "as the only node", "Keep the old nodes stopped")
	})
}
