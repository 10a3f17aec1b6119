//go:build !race

package app

import "testing"

// It counts for the whole process, so it does not run in parallel. The race detector empties pools.
func TestAllocationsOfAClassicSend(t *testing.T) {
	const most = 25
	r := startReadRig(t, true)
	r.awaitMasterFound(t)
	c, request := r.pullClient(), sendFrame(0)
	each := leastAllocations(func() {
		c.send(request)
		c.confirmed()
	})
	t.Logf("%.0f allocations a send", each)
	if each > most {
		t.Errorf("that is more than %d", most)
	}
}
