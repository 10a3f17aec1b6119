package sim

import (
	"maps"
	"reflect"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/sim/replay"
)

// The garbage collector decides which addresses are free, so an address must not change the history of a seed.
func TestAddressesDoNotChooseAmongTimers(t *testing.T) {
	if !replay.Available() {
		t.Skip("it needs the changed runtime")
	}
	raceTimers := func(ascending bool) (winners string) {
		prepareBubble(t, 1)
		synctest.Test(t, func(*testing.T) {
			for range 32 {
				a, b := time.After(time.Second), time.After(time.Second)
				if isAscending := reflect.ValueOf(a).Pointer() < reflect.ValueOf(b).Pointer(); isAscending != ascending {
					a, b = b, a
				}
				select {
				case <-a:
					winners += "a"
				case <-b:
					winners += "b"
				}
			}
		})
		return winners
	}
	if up, down := raceTimers(true), raceTimers(false); up != down {
		t.Errorf("the timers %s win with ascending addresses, and %s with descending ones", up, down)
	}
}

func TestAProcessHasAHeapOfItsOwn(t *testing.T) {
	if !replay.Available() {
		t.Skip("it needs the changed runtime")
	}
	const limit, size = 64 << 20, 16 << 20
	prepareBubble(t, 1)
	synctest.Test(t, func(t *testing.T) {
		p, pool, held := replay.NewProcess(), new(sync.Pool), make(chan []byte, 2)
		p.LimitHeap(limit)
		held <- make([]byte, size)
		go func() {
			if p.Enter(); debug.SetMemoryLimit(-1) != limit {
				t.Error("the process does not see its limit")
			}
			held <- make([]byte, size)
			pool.Put(new([size]byte))
		}()
		synctest.Wait()
		var live int64
		for _, r := range p.LiveHeap() {
			live += r.InUseBytes()
		}
		if live/size != 1 || debug.SetMemoryLimit(-1) == limit {
			t.Errorf("the process holds %d bytes, and others see the limit %d", live, debug.SetMemoryLimit(-1))
		}
		runtime.KeepAlive(held)
		runtime.KeepAlive(pool)
	})
}

func TestAddressesDoNotOrderAMap(t *testing.T) {
	if !replay.Available() {
		t.Skip("it needs the changed runtime")
	}
	var keys [2][100]int
	var orders [2][]int
	for run := range keys {
		prepareBubble(t, 1)
		synctest.Test(t, func(*testing.T) {
			byAddress := map[*int]int{}
			for i := range keys[run] {
				byAddress[&keys[run][i]] = i
			}
			orders[run] = slices.Collect(maps.Values(byAddress))
		})
	}
	if !slices.Equal(orders[0], orders[1]) {
		t.Errorf("one seed orders a map as %v and as %v", orders[0], orders[1])
	}
}
