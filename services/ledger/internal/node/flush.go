package node

import (
	"context"
	"fmt"
	"time"
)

// quickFlush is the duration below which a flush counts as quick. After a quick flush, the node's main loop performs
// the next flush itself. Handing it to the flusher goroutine and back would cost more time than the loop could use
// meanwhile.
const quickFlush = 500 * time.Microsecond

// flusher syncs the log in a goroutine of its own, one flush at a time.
type flusher struct {
	// begin starts a flush. Its capacity is 1, and it is closed when the loop has ended.
	begin chan struct{}
	// ended delivers the result of a flush. Its capacity is 1.
	ended chan error

	// running is true while the flusher is syncing, and began is when it started. Only the loop uses these fields.
	running bool
	began   time.Time

	// took is the duration of the last flush. The loop reads it only while no flush is running.
	took time.Duration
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
	case n.o.Async: // Entries count as flushed once they are in the page cache. Node.upkeep syncs them later.
		n.spans.SkipFlush()
		n.core.Flushed()
	case len(n.Soft().Record.Members) == 1: // Without followers, no replication can overlap with the flush.
		return n.endFlush(n.log.Sync())
	case n.flusher.took > 0 && n.flusher.took < quickFlush:
		return n.endFlush(n.flusher.sync(n.log))
	default:
		n.flusher.running, n.flusher.began = true, time.Now()
		n.flusher.begin <- struct{}{}
	}
	return nil
}

// endFlush tells the core that a flush has succeeded, or returns the flush's error.
func (n *Node) endFlush(err error) error {
	n.flusher.running = false
	n.spans.EndFlush(err)
	if err != nil {
		return fmt.Errorf("sync entries: %w", err)
	}
	n.core.Flushed()
	return nil
}

// afterFlush handles the flusher's result. It sends the acknowledgements and publishes the commits that were waiting
// for the flush, before the loop takes new inputs and writes more entries.
func (n *Node) afterFlush(ctx context.Context, result error) error {
	if err := n.endFlush(result); err != nil {
		return err
	}
	return n.work(ctx)
}

// flushHangs reports whether the running flush has taken so long that the node must fall silent until it ends. A leader
// with a hanging disk commits nothing, and its heartbeats would keep the others from electing a working leader.
func (n *Node) flushHangs() bool {
	return n.flusher.running && time.Since(n.flusher.began) > time.Duration(n.o.Core.ElectionMin)*time.Millisecond/2
}
