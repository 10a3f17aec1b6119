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

// tableStore holds one table, its files, and the changes that wait to be saved.
type tableStore struct {
	registry *Registry
	kind     entry.Kind

	table        atomic.Pointer[table.Table]
	publishCount *watermark.Mark
	brokenErr    atomic.Pointer[error] // why the table is not complete

	foreignEpochVersion entry.Version // the version at Open, if its state is no known epoch

	mu            sync.Mutex
	queuedChanges []*queuedChange

	diskLock chan struct{} // capacity 1: a lock on the following fields
	disk     *disk.TableFiles

	jsonFileSize      int        // the last size of the JSON file; only the goroutine that saves it uses this
	segmentSizeAtSave int64      // the size of the journal's base that was written with that file
	fullTableChunks   chunkCache // the complete table as slaves fetch it

	sampledChanges tabletrace.RecentChanges

	stateMu sync.Mutex
	state   TableState
}

// queuedChange is one caller's change of a table, which waits to be applied and saved.
type queuedChange struct {
	// apply returns the next table, or t itself.
	apply func(t *table.Table) (*table.Table, error)
	// repairsTable reports whether the change repairs a broken table. It may be nil.
	repairsTable func(own *table.Table) bool
	done         chan struct{}
	err          error

	entryKey      string // the name of the entry, if the change is about a single one
	tracedCallers []tracedCaller
}

func (s *tableStore) checkComplete() error {
	if err := s.brokenErr.Load(); err != nil {
		return *err
	}
	return nil
}

// applyAndSave applies and saves a change. If ctx ends while the change is still queued, nothing has happened.
func (s *tableStore) applyAndSave(ctx context.Context, c queuedChange) error {
	c.recordCaller(ctx)
	return s.submitAndWait(ctx, c)
}

// submitAndWait is applyAndSave for a change whose sampled callers are recorded already.
func (s *tableStore) submitAndWait(ctx context.Context, c queuedChange) error {
	c.done = make(chan struct{})
	if err := s.enqueue(&c); err != nil {
		return err
	}
	select {
	case <-c.done:
		return c.err
	case s.diskLock <- struct{}{}:
	case <-ctx.Done():
		if s.withdraw(&c) {
			return ctx.Err()
		}
		<-c.done
		return c.err
	}
	// The previous writer may have saved this change already. Otherwise it is in one of the next batches.
	for s.writeBatch(ctx) {
		if syncx.IsClosed(c.done) {
			<-s.diskLock
			return c.err
		}
	}
	<-s.diskLock
	<-c.done
	return c.err
}

func (s *tableStore) enqueue(c *queuedChange) error {
	if err := s.registry.checkUsable(); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.queuedChanges) >= maxWaiting {
		return ErrBusy.With("kind", s.kind).With("waiting", len(s.queuedChanges)).WithRetry(100 * time.Millisecond)
	}
	s.queuedChanges = append(s.queuedChanges, c)
	return nil
}

// withdraw removes a change from the queue. It returns false if the change is already being written.
func (s *tableStore) withdraw(c *queuedChange) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, w := range s.queuedChanges {
		if w == c {
			s.queuedChanges = append(s.queuedChanges[:i], s.queuedChanges[i+1:]...)
			return true
		}
	}
	return false
}

// writeBatch applies, saves and answers up to maxBatch queued changes, and reports whether there were any. The caller
// holds the writer's lock.
func (s *tableStore) writeBatch(ctx context.Context) bool {
	s.mu.Lock()
	n := min(len(s.queuedChanges), maxBatch)
	batch := s.queuedChanges[:n:n]
	s.queuedChanges = append([]*queuedChange(nil), s.queuedChanges[n:]...)
	s.mu.Unlock()
	if n == 0 {
		return false
	}
	start, began := s.table.Load(), time.Now()
	next, repaired := s.applyBatch(start, batch)
	s.startSpans(ctx, batch, began, next.Version())
	err := s.journalAndPublish(start, next, repaired)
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

func (s *tableStore) applyBatch(t *table.Table, batch []*queuedChange) (next *table.Table, repaired bool) {
	for _, c := range batch {
		repairs := false
		if err := s.checkComplete(); err != nil && !repaired {
			if c.repairsTable == nil || !c.repairsTable(t) {
				c.err = err
				continue
			}
			repairs = true
		}
		after, err := c.apply(t)
		if err != nil {
			c.err = err
			continue
		}
		c.labelOrDropTracedCallers(t, after)
		t = after
		repaired = repaired || repairs
	}
	return t, repaired
}

// journalAndPublish makes next durable and publishes it.
func (s *tableStore) journalAndPublish(start, next *table.Table, repaired bool) error {
	if next == start && !repaired {
		return nil
	}
	if err := s.registry.checkUsable(); err != nil {
		return err
	}
	if next.Version() != start.Version() || next.ContentHash() != start.ContentHash() || repaired {
		s.updateState(func(k *TableState) { k.JournalWriteBegan = time.Now() })
		err := s.appendToJournal(start, next, repaired)
		s.updateState(func(k *TableState) { k.JournalWriteBegan = time.Time{} })
		if err != nil {
			if errors.Is(err, journal.ErrFault) {
				return s.registry.recordDiskFault(err)
			}
			return err
		}
	}
	size := s.disk.CurrentSegmentSize()
	s.updateState(func(k *TableState) { k.CurrentSegmentBytes = size })
	s.table.Store(next)
	if repaired {
		s.brokenErr.Store(nil)
		s.registry.saveFilesNow.Send()
	}
	s.publishCount.Advance(s.publishCount.Load() + 1)
	return nil
}

// appendToJournal writes the delta from start to next into the journal.
func (s *tableStore) appendToJournal(start, next *table.Table, repaired bool) error {
	if err := s.disk.AppendToJournal(start, next, repaired); err != nil {
		return err
	}
	if s.disk.CurrentSegmentSize() > maxSegment {
		s.registry.saveFilesNow.Send()
	}
	return nil
}

// maxSegment is the size of a segment beyond which the file is written before its time.
const maxSegment = 64 << 20

func (s *tableStore) close() error {
	s.diskLock <- struct{}{}
	defer func() { <-s.diskLock }()
	return s.disk.Close()
}
