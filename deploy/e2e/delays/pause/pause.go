package pause

import (
	"hash/maphash"
	"math"
	"math/rand/v2"
	"syscall"
	"time"
	_ "unsafe" // for go:linkname
)

//go:linkname nanotime runtime.nanotime
func nanotime() int64

var (
	seed = maphash.MakeSeed()
	// next is when each place may pause again. Goroutines race for it, which at worst adds a pause.
	next [1 << 16]int64
)

// Maybe pauses for 1 to 50 ms if the place is among the tenth of all places that are slow in this quarter of a second.
// A place then rests ten times as long, so that loops still get on.
//
//go:norace
//go:noinline
func Maybe(place uint16) {
	now := nanotime()
	if now < next[place] || maphash.Comparable(seed, now>>28<<16|int64(place))%10 != 0 {
		return
	}
	d := time.Duration(math.Pow(50, rand.Float64()) * float64(time.Millisecond))
	next[place] = now + 10*int64(d)
	sleep(d)
}

// Late pauses for 50 ms, three times in four.
func Late() {
	if rand.IntN(4) > 0 {
		sleep(50 * time.Millisecond)
	}
}

// After returns the result of a wait, late.
func After[A any](a A) A {
	Late()
	return a
}

// AfterTwo is After for two results.
func AfterTwo[A, B any](a A, b B) (A, B) {
	Late()
	return a, b
}

func sleep(d time.Duration) {
	for left := syscall.NsecToTimespec(int64(d)); syscall.Nanosleep(&left, &left) != nil; {
		continue // the runtime's signals interrupt it
	}
}
