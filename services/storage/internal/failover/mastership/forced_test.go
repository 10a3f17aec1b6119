package mastership_test

import (
	"testing"

	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/mastership"
)

func TestAForcedMasterGetsItsAddedSlave(t *testing.T) {
	for _, size := range []int{3, 5} {
		bubble(t, func(t *testing.T) {
			c := newCluster(t, size)
			each("01234"[:size], (*node).start)(c)
			c.until("the master takes puts", c.nodes[0].isWritable)
			c.nodes[0].put("a|")
			c.same("a|")
			each("0234"[:size-1], (*node).kill)(c)
			master, added := c.nodes[1], c.nodes[2]
			master.promote(true)
			replace := func() {
				master.cleanStop() // The master must remember both whom it has given up and who has joined.
				master.start()
				added.fs, added.log, added.clean = memfs.New(), newLog(0, ""), true
				added.start()
			}
			replace()
			c.until("the added slave confirms", func() bool { return added.log.text() == "a|" && master.links.InSync() == 1 })

			// From now on the slave could promise an epoch to a node that the master does not reach.
			added.kill()
			replace()
			wait(5 * timeout)
			if up := added.m.State().Upstream; up.Reason != mastership.ErrTooFewPeers.Reason {
				t.Errorf("the slave has lost its folder again, and its link is %+v", up)
			}
		})
	}
}
