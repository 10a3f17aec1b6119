package sendorder

import (
	"context"
	"errors"
	"sync"
)

// maxSetbacks is how many tries of a put may fail or be turned back at one node before the put waits until that node
// has stored an earlier put, or all earlier puts have ended. Otherwise a node that refuses everything, as with a full
// disk, would get all waiting puts again for each of them.
const maxSetbacks = 3

// ErrMoved says that the put before has left for another node, which may be a new master, or has joined another stream.
var ErrMoved = errors.New("the put before this one has gone to another node")

// Queue names a line.
type Queue struct{ Broker, Topic, ID string }

// Lines order the puts of one sender. The zero value is empty. All methods may be called concurrently.
type Lines struct {
	mu   sync.Mutex // also guards the tickets
	last map[Queue]*Ticket
}

// Ticket is the place of one put in its line. One goroutine waits with it. The methods of nil do nothing.
type Ticket struct {
	lines      *Lines // nil: it was never taken
	queue      Queue
	prev, next *Ticket // that have not ended
	stream     any     // is the stream that it has joined, or nil
	node       string  // the address to which it goes
	movedTo    string  // the node for which ErrMoved was last returned
	ended      bool
	wake       chan struct{} // capacity 1; made at the first wait

	own, after place // where the last try was queued, and behind which try
	barred     place // the try that this put must not follow again
	movedFor   place // the try for which ErrMoved was last returned
	setbacks   int   // tries at setbackAt that have failed or were turned back
	setbackAt  string
}

// place names a try on a stream. The zero value names no try.
type place struct {
	stream any
	number uint64
}

// Take puts t, which must be new, at the end of the line of a queue. The caller calls End in any case.
func (l *Lines) Take(q Queue, t *Ticket) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.last == nil {
		l.last = map[Queue]*Ticket{}
	}
	t.lines, t.queue, t.prev = l, q, l.last[q]
	if t.prev != nil {
		t.prev.next = t
	}
	l.last[q] = t
}

func (t *Ticket) taken() bool { return t != nil && t.lines != nil }

// locked runs f under the lock of the line, if t was taken.
func (t *Ticket) locked(f func()) {
	if t.taken() {
		t.lines.mu.Lock()
		defer t.lines.mu.Unlock()
		f()
	}
}

// Behind reports whether an earlier put of the line has not ended.
func (t *Ticket) Behind() (behind bool) {
	t.locked(func() { behind = t.prev != nil })
	return behind
}

// StreamAhead returns the stream that the put before t has joined, or nil.
func (t *Ticket) StreamAhead() (stream any) {
	t.locked(func() {
		if t.prev != nil {
			stream = t.prev.stream
		}
	})
	return stream
}

// To notes the address of the node to which the put goes.
func (t *Ticket) To(node string) {
	t.locked(func() { t.node = node })
}

// Await waits until all earlier puts of the line have ended. It fails when ctx ends.
func (t *Ticket) Await(ctx context.Context) error {
	return t.await(ctx, func() (bool, error) { return false, nil })
}

// AwaitOrMove waits until the put may join a stream. It returns ErrMoved, once for each such move, when the put before
// it has left for another node or has joined another stream. Without that it would wait for that put's end, and so
// would each put behind.
func (t *Ticket) AwaitOrMove(ctx context.Context, stream any) error {
	return t.await(ctx, func() (bool, error) {
		if t.prev.stream != nil && t.prev.stream != stream && t.prev.own != t.movedFor {
			t.movedFor, t.movedTo = t.prev.own, t.prev.node
			return true, ErrMoved
		}
		if to := t.prev.node; t.prev.stream != nil && to != t.node && to != t.movedTo {
			t.movedTo = to
			return true, ErrMoved
		}
		return t.mayFollow(stream), nil
	})
}

// mayFollow reports whether t cannot overtake the put before it. The node keeps the order of a stream, also if the put
// before has failed and does not know it yet. It needs the lock.
func (t *Ticket) mayFollow(stream any) bool {
	return t.prev.stream == stream && t.prev.own != t.barred && (t.setbacks < maxSetbacks || t.setbackAt != t.node)
}

// Join notes that the put is queued with this number on a stream to a node, or reports false if it must wait first. The
// node must store the put only if it has stored the one with the returned number, unless that is 0.
func (t *Ticket) Join(node string, stream any, number uint64) (after uint64, joined bool) {
	if !t.taken() {
		return 0, true
	}
	t.lines.mu.Lock()
	defer t.lines.mu.Unlock()
	if t.node = node; t.prev != nil && !t.mayFollow(stream) {
		return 0, false
	}
	t.own, t.after, t.stream = place{stream, number}, place{}, stream
	if t.prev != nil {
		t.after = t.prev.own
	}
	t.next.nudge()
	return t.after.number, true
}

// Drop ends a put that has joined a stream, and will never be sent. The put that has named it gets its predecessor.
func (t *Ticket) Drop() {
	t.locked(func() {
		if t.next != nil && t.next.after == t.own {
			t.next.after = t.after
		}
	})
	t.End()
}

// Predecessor returns the number that Join has returned, or the one that has replaced it by Drop.
func (t *Ticket) Predecessor() (after uint64) {
	t.locked(func() { after = t.after.number })
	return after
}

// countSetback keeps the put from following the same try again. It needs the lock.
func (t *Ticket) countSetback() {
	if t.setbackAt != t.node {
		t.setbackAt, t.setbacks = t.node, 0
	}
	t.barred, t.setbacks = t.after, t.setbacks+1
}

// Stored notes that the node has stored the put, so the puts behind it need not try that node one by one any more.
func (t *Ticket) Stored() {
	t.locked(func() {
		for u := t.next; u != nil && u.setbacks > 0; u = u.next {
			u.setbacks = 0
			u.nudge()
		}
	})
}

// TurnBack notes that the node has not stored a put that has joined a stream. The put then waits for the next try of
// the one before it. Those behind it on the stream will be turned back too, so no further put follows them there.
func (t *Ticket) TurnBack() {
	t.locked(func() {
		t.countSetback()
		for u, stream := t, t.stream; stream != nil && u != nil && u.stream == stream; u = u.next {
			u.stream = nil
		}
	})
}

// await waits until t is the first of its line, or until over, which is called under the lock, reports true.
func (t *Ticket) await(ctx context.Context, over func() (bool, error)) (err error) {
	if !t.taken() {
		return nil
	}
	for {
		t.lines.mu.Lock()
		free := t.prev == nil
		if !free {
			free, err = over()
		}
		if !free && t.wake == nil {
			t.wake = make(chan struct{}, 1)
		}
		t.lines.mu.Unlock()
		if free {
			return err
		}
		select {
		case <-t.wake:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Repeat notes that a try of the put has failed. Those behind it that have not left wait for its next try.
func (t *Ticket) Repeat() {
	t.locked(func() {
		t.stream = nil
		t.countSetback()
	})
}

// End takes the ticket out of its line. It may be called again.
func (t *Ticket) End() {
	if !t.taken() {
		return
	}
	l := t.lines
	l.mu.Lock()
	defer l.mu.Unlock()
	if t.ended {
		return
	}
	if t.prev != nil {
		t.prev.next = t.next
	}
	switch {
	case t.next != nil:
		t.next.prev = t.prev
		t.next.nudge()
	case t.prev != nil:
		l.last[t.queue] = t.prev
	default:
		delete(l.last, t.queue)
	}
	t.prev, t.next, t.ended = nil, nil, true
}

// nudge has the ticket look again. It needs the lock.
func (t *Ticket) nudge() {
	if t == nil {
		return
	}
	select {
	case t.wake <- struct{}{}: // never ready while wake is nil
	default:
	}
}
