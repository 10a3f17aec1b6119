package registry

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/tabletrace"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/registry/disk"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/registry/journal"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

const (
	maxWaiting = 10_000 // changes of a table that wait for the disk
	maxBatch   = 1_000  // changes in one record
)

// store holds one table, its files, and the changes that wait to be saved.
type store struct {
	r    *Registry
	kind entry.Kind

	table    atomic.Pointer[table.Table]
	revision *watermark.Mark
	broken   atomic.Pointer[error] // why the table is not complete

	inherited entry.Version // the version at Open, if its state is no known epoch

	mu      sync.Mutex
	waiting []*change

	writer chan struct{} // capacity 1: a lock on the following fields
	disk   *disk.Disk

	size int        // the last size of the JSON file; only flush uses it
	full chunkCache // the complete table as slaves fetch it

	recent tabletrace.Recent

	stateMu sync.Mutex
	state   KindState
}

// change is one caller's change of a table, which waits to be applied and saved.
type change struct {
	// apply returns the next table, or t itself.
	apply func(t *table.Table) (*table.Table, error)
	// heals reports whether the change repairs a broken table. It may be nil.
	heals func(own *table.Table) bool
	done  chan struct{}
	err   error

	key     string // the name of the entry, if the change is about a single one
	sampled []sampledCaller
}

func (s *store) checkComplete() error {
	if err := s.broken.Load(); err != nil {
		return *err
	}
	return nil
}

// do applies and saves a change. If ctx ends while the change is still queued, nothing has happened.
func (s *store) do(ctx context.Context, c change) error {
	c.noteCaller(ctx)
	return s.submit(ctx, c)
}

// submit is applyAndSave for a change whose sampled callers are recorded already.
func (s *store) submit(ctx context.Context, c change) error {
	c.done = make(chan struct{})
	if err := s.enqueue(&c); err != nil {
		return err
	}
	select {
	case <-c.done:
		return c.err
	case s.writer <- struct{}{}:
	case <-ctx.Done():
		if s.withdraw(&c) {
			return ctx.Err()
		}
		<-c.done
		return c.err
	}
	// The previous writer may have saved this change already. Otherwise it is in one of the next batches.
	for s.write(ctx) {
		if syncx.IsClosed(c.done) {
			<-s.writer
			return c.err
		}
	}
	<-s.writer
	<-c.done
	return c.err
}

func (s *store) enqueue(c *change) error {
	if err := s.r.usable(); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.waiting) >= maxWaiting {
		return ErrBusy.With("kind", s.kind).With("waiting", len(s.waiting)).WithRetry(100 * time.Millisecond)
	}
	s.waiting = append(s.waiting, c)
	return nil
}

// withdraw removes a change from the queue. It returns false if the change is already being written.
func (s *store) withdraw(c *change) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, w := range s.waiting {
		if w == c {
			s.waiting = append(s.waiting[:i], s.waiting[i+1:]...)
			return true
		}
	}
	return false
}

// write applies, saves and answers up to maxBatch queued changes, and reports whether there were any. The caller holds
// the writer's lock.
func (s *store) write(ctx context.Context) bool {
	s.mu.Lock()
	n := min(len(s.waiting), maxBatch)
	batch := s.waiting[:n:n]
	s.waiting = append([]*change(nil), s.waiting[n:]...)
	s.mu.Unlock()
	if n == 0 {
		return false
	}
	start, began := s.table.Load(), time.Now()
	next, healed := s.apply(start, batch)
	s.startSpans(ctx, batch, began, next.Version())
	err := s.save(start, next, healed)
	s.endSpans(batch, err)
	if err != nil {
		for _, c := range batch {
			if c.err == nil {
				c.err = err
			}
		}
	}
	for _, c := range batch {
		close(c.done)
	}
	return true
}

func (s *store) apply(t *table.Table, batch []*change) (next *table.Table, healed bool) {
	for _, c := range batch {
		heals := false
		if err := s.checkComplete(); err != nil && !healed {
			if c.heals == nil || !c.heals(t) {
				c.err = err
				continue
			}
			heals = true
		}
		after, err := c.apply(t)
		if err != nil {
			c.err = err
			continue
		}
		c.noteEffect(t, after)
		t = after
		healed = healed || heals
	}
	return t, healed
}

// save makes next durable and publishes it.
func (s *store) save(start, next *table.Table, healed bool) error {
	if next == start && !healed {
		return nil
	}
	if err := s.r.usable(); err != nil {
		return err
	}
	if next.Version() != start.Version() || next.Sum() != start.Sum() || healed {
		s.note(func(k *KindState) { k.Recording = time.Now() })
		err := s.record(start, next, healed)
		s.note(func(k *KindState) { k.Recording = time.Time{} })
		if err != nil {
			if errors.Is(err, journal.ErrFault) {
				return s.r.fail(err)
			}
			return err
		}
	}
	size := s.disk.Size()
	s.note(func(k *KindState) { k.JournalBytes = size })
	s.table.Store(next)
	if healed {
		s.broken.Store(nil)
		s.r.kick.Send()
	}
	s.revision.Advance(s.revision.Load() + 1)
	return nil
}

// record writes the delta from start to next into the journal.
func (s *store) record(start, next *table.Table, healed bool) error {
	if err := s.disk.Record(start, next, healed); err != nil {
		return err
	}
	if s.disk.Size() > maxSegment {
		s.r.kick.Send()
	}
	return nil
}

// maxSegment is the size of a segment beyond which the file is written before its time.
const maxSegment = 64 << 20

func (s *store) close() error {
	s.writer <- struct{}{}
	defer func() { <-s.writer }()
	return s.disk.Close()
}
