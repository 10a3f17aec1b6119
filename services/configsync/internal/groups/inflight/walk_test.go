package inflight

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/services/internal/packed"
)

// handle is what a member has of a leased message.
type handle struct {
	offset   int64
	delivery uint64
}

// walk makes random calls, and keeps its own account of the finished offsets.
type walk struct {
	*rig
	*rand.Rand
	handles  []handle
	finished map[int64]bool
}

// TestWalk: whatever is reported and in whatever order, a message is finished only by an acknowledgement, is never
// handed out while it is invisible, and is handed out in the end. Snapshots are taken and read on the way.
func TestWalk(t *testing.T) {
	const messages = 40
	for seed := range uint64(100) {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			terms := Lease{Ordered: seed%2 == 0, MaxAttempts: 3, MaxOpenPerQueue: 12}
			if seed%4 < 2 {
				terms.Member, terms.MaxRenewMs = &Member{ID: "m", SeenAt: start}, 2*invisible
			}
			w := &walk{rig: newRig(t, messages, terms), Rand: rand.New(rand.NewPCG(seed, 1)), finished: map[int64]bool{}}
			for range 200 {
				w.step()
				w.check()
			}
			for range 2 * messages {
				w.now += 4 * invisible
				w.handles = nil
				w.lease()
				for _, h := range w.handles {
					w.acknowledge(h)
				}
				w.check()
			}
			want(t, w.FirstUnfinished(), messages)
		})
	}
}

func (w *walk) step() {
	n := w.IntN(20)
	if n < 5 || len(w.handles) == 0 {
		w.lease()
		return
	}
	h := w.handles[max(0, len(w.handles)-1-w.IntN(8))]
	switch {
	case n < 10:
		w.MarkSent(w.now, h.offset, h.delivery, w.IntN(2) == 0)
	case n < 13:
		w.acknowledge(h)
	case n < 15:
		w.Postpone(w.now, h.offset, h.delivery, w.now+w.Int64N(invisible))
	case n < 16:
		w.ReturnUnsent(h.offset, h.delivery, false)
	case n < 19:
		w.now += w.Int64N(invisible)
	default:
		w.reload()
	}
}

func (w *walk) lease() {
	before := map[int64]MessageState{}
	for _, e := range w.openEntries {
		before[e.offset] = w.Progress(w.now, e.offset).State
	}
	floor := w.FirstUnfinished()
	for i, offset := range offsetsOf(w.take(1 + w.IntN(5))) {
		if state, open := before[offset]; w.finished[offset] || open && state != Due {
			w.t.Fatalf("offset %d is handed out in state %d; finished: %v", offset, state, w.finished[offset])
		}
		busy := slices.ContainsFunc(slices.Collect(maps.Values(before)), func(s MessageState) bool { return s != Due })
		if w.Ordered() && (busy || i == 0 && offset != floor) {
			w.t.Fatalf("offset %d is handed out of order: %v", offset, before)
		}
		w.handles = append(w.handles, handle{offset, w.lastDelivery})
	}
}

func (w *walk) acknowledge(h handle) {
	if w.Acknowledge(w.now, h.offset, h.delivery) == Applied {
		want(w.t, w.finished[h.offset], false)
		w.finished[h.offset] = true
	}
}

// reload goes on with what a snapshot has, which keeps the attempts of every message.
func (w *walk) reload() {
	r := &Reader{
		Reader: packed.NewReader((&Writer{Now: w.now}).Append(nil, &w.Queue), false),
		Now:    w.now, WrittenAt: w.now, Members: map[string]*Member{},
	}
	var q Queue
	r.Read(&q)
	r.Finish()
	r.RebaseToNow()
	if r.Err() != nil || r.Left() > 0 {
		w.t.Fatalf("%v, %d bytes left", r.Err(), r.Left())
	}
	q.SetBounds(0, w.ReadableEnd())
	for offset := range w.ReadableEnd() {
		want(w.t, q.Progress(w.now, offset).Attempts, w.Progress(w.now, offset).Attempts)
	}
	w.Queue = q
	if w.termsOfLeases.Member != nil {
		w.termsOfLeases.Member = cmp.Or(r.Members["m"], &Member{ID: "m", SeenAt: w.now})
	}
}

// check compares the queue with the account, and its counters with its entries.
func (w *walk) check() {
	for offset := range w.ReadableEnd() {
		if state := w.Progress(w.now, offset).State; (state == Finished) != w.finished[offset] {
			w.t.Fatalf("offset %d has state %d; acknowledged: %v", offset, state, w.finished[offset])
		}
	}
	var waiting [2]int
	held := map[*Lease]int32{}
	for _, e := range w.openEntries {
		if e.phase == due {
			waiting[min(e.poisonSuspicion, alone)]++
		} else if e.isHeld() {
			held[e.lease]++
		}
	}
	want(w.t, [2]int{w.dueTallies[0].count, w.dueTallies[alone].count}, waiting)
	for l, n := range held {
		want(w.t, l.heldCount, n)
	}
	if w.OpenCount() > int(w.termsOfLeases.MaxOpenPerQueue) {
		w.t.Fatalf("%d offsets are open", w.OpenCount())
	}
}

func TestASnapshotThatEndsEarlyIsRefused(t *testing.T) {
	r := newRig(t, 3, Lease{Member: &Member{ID: "m", SeenAt: start}, MaxRenewMs: invisible})
	r.Postpone(r.now, 1, r.deliver(3, 0, 1, 2), r.now+5)
	saved := (&Writer{Now: r.now}).Append(nil, &r.Queue)
	for n := range saved {
		reader := &Reader{Reader: packed.NewReader(saved[:n], false), Now: r.now, Members: map[string]*Member{}}
		reader.Read(new(Queue))
		why := fmt.Sprint(reader.Err())
		if !strings.Contains(why, "ends in the middle") && !strings.Contains(why, "a number that is not one") {
			t.Errorf("%d of %d bytes: %v", n, len(saved), reader.Err())
		}
	}
}

func TestFormat1KeepsOpenOffsetsAndFailures(t *testing.T) {
	r := newRig(t, 5, Lease{})
	// Delivery d has had the offsets 0 to 2. Offset 0 was postponed by 5 ms, and offset 1 was acknowledged.
	const d, format1 = 1, "\x00\x03\x00\x02" + "\x00\x01\x05\x03\x01" + "\x01\x01\xb0\xea\x01\x01"
	reader := &Reader{Reader: packed.NewReader([]byte(format1), false), Now: r.now}
	q := reader.ReadFormat1()
	want(t, reader.Err(), nil)
	want(t, q.UnfinishedRanges(5), []UnfinishedRange{{0, 1, 1}, {2, 3, 1}, {3, 5, 0}})
	want(t, q.Progress(r.now, 0).DueIn, 5)
	want(t, q.Progress(r.now, 2).DueIn, invisible)
	want(t, q.Postpone(r.now, 2, d, r.now), Applied)
}
