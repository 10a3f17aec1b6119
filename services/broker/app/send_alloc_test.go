//go:build !race

package app

import (
	"bytes"
	"testing"
)

// It counts for the whole process, so it does not run in parallel. The race detector empties pools.
func TestAllocationsOfAClassicSend(t *testing.T) {
	for name, form := range map[string]struct {
		asBroker bool
		most     map[int]float64 // by the number of sends that arrive together
	}{
		"broker":   {true, map[int]float64{1: 16, 32: 9}},
		"services": {false, map[int]float64{1: 48, 32: 10}},
	} {
		t.Run(name, func(t *testing.T) {
			r := startReadRig(t, form.asBroker)
			r.awaitMasterFound(t)
			c := r.pullClient()
			for sends, most := range form.most {
				requests := bytes.Repeat(sendFrame(0), sends)
				each := leastAllocations(func() {
					c.send(requests)
					for range sends {
						c.confirmed()
					}
				}) / float64(sends)
				t.Logf("%.1f allocations for each of %d sends", each, sends)
				if each > most {
					t.Errorf("that is more than %v", most)
				}
			}
		})
	}
}
