package node

import (
	"context"
	"fmt"
	"time"
)

// quickFlush is the time below which a flush runs within the loop. Two hand-overs between goroutines would cost more
// than the loop could do meanwhile.
const quickFlush = 500 * time.Microsecond

// flusher syncs the log beside the loop, one flush at a time.
type flusher struct {
	begin chan struct{} // capacity 1; closed when the loop has ended
	ended chan error    // capacity 1

	// Only the loop uses these fields.
	running bool
	began   time.Time

	took time.Duration // of the last flush; the loop reads it only while none is running
}

func (f *flusher) run(log Entries) {
	for range f.begin {
		f.ended <- f.sync(log)
	}
}

func (f *flusher) sync(log Entries) error {
	began := time.Now()
	err := log.Sync()
	f.took = time.Since(began)
	return err
}

// beginFlush begins the flush that a Ready has asked for.
func (n *Node) beginFlush() error {
	n.spans.BeginFlush()
	switch {
	case n.o.Async: // The page cache is enough, and upkeep syncs it.
		n.spans.SkipFlush()
		n.core.Flushed()
	case len(n.Soft().Record.Members) == 1: // No follower could use the time.
		return n.endFlush(n.log.Sync())
	case n.flusher.took > 0 && n.flusher.took < quickFlush:
		return n.endFlush(n.flusher.sync(n.log))
	default:
		n.flusher.running, n.flusher.began = true, time.Now()
		n.flusher.begin <- struct{}{}
	}
	return nil
}

// endFlush takes the result of a flush.
func (n *Node) endFlush(err error) error {
	n.flusher.running = false
	n.spans.EndFlush(err)
	if err != nil {
		return fmt.Errorf("sync entries: %w", err)
	}
	n.core.Flushed()
	return nil
}

// afterFlush takes the flusher's result, and sends and publishes what has waited for it before more is written.
func (n *Node) afterFlush(ctx context.Context, result error) error {
	if err := n.endFlush(result); err != nil {
		return err
	}
	return n.work(ctx)
}

// flushHangs reports whether a flush has taken so long that the node must be silent until it ends. A leader that went
// on with its heartbeats would commit nothing, and keep the others from electing a leader that can.
func (n *Node) flushHangs() bool {
	return n.flusher.running && time.Since(n.flusher.began) > time.Duration(n.o.Core.ElectionMin)*time.Millisecond/2
}
