package mastership_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/vfs/memfs"
)

// slowSaves makes each save of the node's lineage take d.
func slowSaves(d time.Duration) func(*node) {
	return func(n *node) {
		n.fs.SetHook(func(op memfs.Op) memfs.Action {
			if op.Kind == memfs.KindSyncDir {
				<-time.After(d) // of the bubble
			}
			return memfs.Proceed
		})
	}
}

func TestSlowDisksElectAMaster(t *testing.T) {
	for _, slow := range []string{"1", "2", "12"} {
		for _, save := range []time.Duration{timeout * 3 / 5, timeout * 5 / 4, timeout * 5 / 2} {
			t.Run(fmt.Sprint(slow, " ", save), func(t *testing.T) {
				bubble(t, func(t *testing.T) {
					c := electing(t, 3)
					each(slow, slowSaves(save))(c)
					c.nodes[0].kill()
					if gap, most := c.load(3*timeout+7*save), 2*timeout+6*save; gap > most {
						t.Errorf("no put was confirmed for %v, want %v at most", gap, most)
					}
					if len(c.masters) != 2 {
						t.Errorf("the masters were %v", c.masters)
					}
				})
			})
		}
	}
}

func TestAMasterStartsBesideSlowDisks(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3)
		each("012", (*node).start)(c)
		c.served()
		c.nodes[0].kill()
		each("12", slowSaves(2*timeout))(c)
		c.nodes[0].start()
		c.served()
	})
}
