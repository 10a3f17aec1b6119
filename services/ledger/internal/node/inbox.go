package node

import (
	"sync"

	"github.com/tandemlog/tandem/services/internal/process/syncx"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// batch holds the messages and calls that the node's loop takes from the inbox at once, and handles together.
type batch struct {
	// control holds all messages except Appends.
	control []raft.Message
	// pushes holds the Appends.
	pushes []raft.Message
	calls  []*call
}

// inbox collects messages and calls from other goroutines until the loop takes all of them at once.
type inbox struct {
	wake syncx.Wakeup

	maxMessages  int
	maxPushBytes int64
	maxCalls     int

	mu        sync.Mutex
	next      batch
	pushBytes int64
	// holding is true while a flush is running. Appends then stay in the inbox, and do not wake the loop.
	holding bool
	dropped uint64
	closed  error
}

// deliver queues a message. If its queue is full, it drops the message and returns false; Raft will repeat it.
func (b *inbox) deliver(m *raft.Message) bool {
	b.mu.Lock()
	ok := b.put(m)
	held := b.holding && m.Type == raft.Append
	b.mu.Unlock()
	if ok && !held {
		b.wake.Send()
	}
	return ok
}

func (b *inbox) put(m *raft.Message) bool {
	bytes := int64(0)
	for i := range m.Entries {
		bytes += int64(m.Entries[i].Size)
	}
	switch {
	case b.closed != nil:
		return false
	case m.Type != raft.Append && len(b.next.control) < b.maxMessages:
		b.next.control = append(b.next.control, *m)
	case m.Type == raft.Append && len(b.next.pushes) < b.maxMessages && (b.pushBytes == 0 || b.pushBytes+bytes <= b.maxPushBytes):
		b.next.pushes = append(b.next.pushes, *m)
		b.pushBytes += bytes
	default:
		b.dropped++
		return false
	}
	return true
}

// call queues a call. It returns an error if the queue is full or the node has stopped.
func (b *inbox) call(c *call) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.closed != nil:
		return b.closed
	case len(b.next.calls) >= b.maxCalls:
		return ErrBusy
	}
	b.next.calls = append(b.next.calls, c)
	b.wake.Send()
	return nil
}

// take moves the queued inputs into used, and reuses the slices of used for the next batch.
//
// During a flush, Appends stay in the inbox. Their entries would have to wait for the next flush anyway. There is a
// second reason: a write that begins after the flush can record on disk that all earlier entries are durable (see
// package entrylog).
func (b *inbox) take(used *batch, flushing bool) {
	clear(used.control)
	clear(used.pushes)
	clear(used.calls)
	used.control, used.pushes, used.calls = used.control[:0], used.pushes[:0], used.calls[:0]
	b.mu.Lock()
	defer b.mu.Unlock()
	*used, b.next = b.next, *used
	b.holding = flushing
	if flushing {
		used.pushes, b.next.pushes = b.next.pushes, used.pushes
	} else {
		b.pushBytes = 0
	}
}

// close makes the inbox refuse further inputs, and returns the calls that are still queued.
func (b *inbox) close(err error) []*call {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = err
	calls := b.next.calls
	b.next = batch{}
	return calls
}

func (b *inbox) drops() uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.dropped
}
