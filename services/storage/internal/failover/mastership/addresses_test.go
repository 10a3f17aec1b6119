package mastership_test

import "testing"

func TestSlavesThatSwapTheirAddressesAreNoCopies(t *testing.T) {
	withTwoSites(t, func(t *testing.T, c *cluster, _ *node) {
		each("12", (*node).cleanStop)(c)
		c.outdated.Store("1", "2")
		c.outdated.Store("2", "1")
		c.nodes[1].start()
		c.nodes[2].start()
		wait(3 * timeout)
		for _, n := range c.nodes {
			if copies := n.m.DuplicateNodes(); len(copies) > 0 {
				t.Errorf("node %d reports %v", n.o.NodeID, copies)
			}
		}
		c.outdated.Clear()
		wait(3 * timeout)
		c.onlyMaster().put("b|")
		c.same("a|b|")
	})
}

func TestAMasterAtTheOldAddressOfItsStandbyIsNoSecondMaster(t *testing.T) {
	withTwoSites(t, func(_ *testing.T, c *cluster, _ *node) {
		master := c.onlyMaster()
		c.outdated.Store("3", master.o.OwnAddress)
		master.reportsOfOtherSite("STANDBY_MISSING")
		c.outdated.Clear()
		master.reportsOfOtherSite("")
	})
}
