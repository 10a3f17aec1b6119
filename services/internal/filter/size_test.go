package filter

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
)

// Each parked pull is charged its selector's size, so an estimate that is far too high would refuse other requests.
func TestSizeIsCloseToTheMemoryOfASelector(t *testing.T) {
	values := make([]string, 2000)
	for i := range values {
		values[i] = fmt.Sprintf("'shop%04d'", i)
	}
	for name, source := range map[string]string{
		"a list":     "shop IN (" + strings.Join(values, ",") + ")",
		"a row of =": "shop = " + strings.Join(values, " OR shop = "),
	} {
		const copies = 20
		before, kept := heapInUse(), make([]*Selector, copies)
		for i := range kept {
			var err error
			if kept[i], err = Parse(strings.Clone(source)); err != nil {
				t.Fatal(err)
			}
		}
		taken := (heapInUse() - before) / copies
		runtime.KeepAlive(kept)
		if size := Size(source); size < taken || size > 4*taken {
			t.Errorf("%s takes %d bytes, and is estimated at %d", name, taken, size)
		}
	}
}

func heapInUse() int {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc)
}
