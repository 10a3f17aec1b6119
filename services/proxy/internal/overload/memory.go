package overload

import "sync/atomic"

// Sizes are the budgets of a proxy, bytes. Sends, answers and waiting calls each have their own, so that none of them
// can take memory from the others.
type Sizes struct {
	// GRPCSends is for the calls of SendMessage, and GRPCBodies for their large bodies that have a turn.
	GRPCSends, GRPCBodies int64
	// ClassicRequests is for classic connections, with their sends and other requests.
	ClassicRequests int64
	// Answers counts stored bytes. On its way, a message takes up to three times as much.
	Answers int64
	// Waiting is for parked pulls and receives.
	Waiting int64
}

// SizesFor divides the heap of a proxy. In a broker that is a part of the heap of the process. Waiting calls get a
// share of the whole, as they take no more than is counted.
func SizesFor(heap, processHeap, maxMessage int64) Sizes {
	return Sizes{
		GRPCSends:       min(2<<30, heap/2),
		GRPCBodies:      min(512<<20, heap/8),
		ClassicRequests: max(min(512<<20, heap/4), 4*maxMessage),
		Answers:         max(min(512<<20, heap/8), 16<<20),
		Waiting:         min(2<<30, processHeap/8*5),
	}
}

// Budget is memory that its users count themselves, bytes.
type Budget struct {
	// Size must not change while the budget is in use.
	Size int64
	used atomic.Int64
}

// Take reports whether n more bytes may be held.
func (b *Budget) Take(n int64) bool { return b.TakeUpTo(n, b.Size) }

// TakeUpTo is Take with another bound than Size.
func (b *Budget) TakeUpTo(n, most int64) bool {
	if b.used.Add(n) > most {
		b.used.Add(-n)
		return false
	}
	return true
}

// Give returns bytes that were taken.
func (b *Budget) Give(n int64) { b.used.Add(-n) }

// Used returns the bytes that are held.
func (b *Budget) Used() int64 { return b.used.Load() }
