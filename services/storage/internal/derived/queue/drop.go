package queue

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math"
	"slices"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/lite"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/summary"
)

// Start is the queue offset of the first message that the log has, or will get, of a queue.
type Start struct {
	Topic  string
	ID     int32
	Offset int64
}

// ErrStartsUnknown says that the queues have not reached the first offset of the log yet.
var ErrStartsUnknown = errdefs.New(errdefs.Unavailable, "QUEUE_STARTS_UNKNOWN",
	"this node does not know yet where its queues start").WithRemedy("none is needed: the slave asks again")

// DropBefore lets all queues begin at the first offset of the log. The next Flush removes their old files. It calls
// first under its lock, so that it cannot undo a Reset.
func (s *Set) DropBefore(first func() int64) error {
	s.flushing.Lock()
	defer s.flushing.Unlock()
	offset := first()
	if err := s.lite.DropBefore(offset); err != nil {
		return err
	}
	found := s.searchMins(offset)
	s.writing.Lock()
	defer s.writing.Unlock()
	err := s.correctMin(offset, found)
	s.dropPending = err == nil
	return err
}

// searchMins reads the files of all queues, which may take long, while the dispatcher goes on. It leaves out what it
// cannot read, and all queues while they may still get messages from before first. s.flushing is held.
func (s *Set) searchMins(first int64) map[*Queue]minSearch {
	found := map[*Queue]minSearch{}
	if s.Dispatched() < first {
		return found
	}
	for _, q := range s.all() {
		s.writing.Lock()
		m := q.minSearch()
		s.writing.Unlock()
		if m.run(q, first) == nil {
			found[q] = m
		}
	}
	return found
}

// FlushUpTo makes the units of all messages before the log offset durable, unless they are.
func (s *Set) FlushUpTo(offset int64) error {
	s.flushing.Lock()
	defer s.flushing.Unlock()
	if at := s.Dispatched(); at < offset {
		return fmt.Errorf("the queues are being built, and have reached %d of %d", at, offset)
	}
	if s.saved >= offset {
		return nil
	}
	return s.flush()
}

// finishDrop saves the starts and removes old files, once the summary u of a log that begins at first is durable: an
// older summary names these files. s.flushing is held.
func (s *Set) finishDrop(u *summary.Summary, first int64) error {
	s.writing.Lock()
	starts := s.startsOf(u)
	s.writing.Unlock()
	if err := s.saveStarts(first, s.liteStarts(starts)); err != nil {
		return err
	}
	for _, e := range u.Queues {
		s.writing.Lock() // It is held for one queue at a time, so the dispatcher goes on.
		q := s.topics[e.Topic][e.ID]
		err := q.files.DropBefore(min(e.Min, q.min, e.Max-1) * UnitSize)
		s.writing.Unlock()
		if err != nil {
			s.o.Log.Warn("an old queue file stays until the log loses its next one", slog.Any("error", err))
		}
	}
	s.writing.Lock()
	defer s.writing.Unlock()
	s.dropPending = s.first != first
	return nil
}

// startsOf returns the starts of the queues in u and of the light queues of others, and the saved ones of queues that
// are not known. s.writing is held.
func (s *Set) startsOf(u *summary.Summary) (all []Start) {
	for _, e := range u.Queues {
		if e.Min > 0 {
			all = append(all, Start{e.Topic, e.ID, e.Min})
		}
	}
	for _, q := range s.all() {
		if q.known && q.foreign && IsLight(q.topic) && q.min > 0 {
			all = append(all, Start{q.topic, q.id, q.min})
		}
	}
	for _, e := range s.savedStarts() {
		if q := s.topics[e.Topic][e.ID]; q != nil && !q.known {
			all = append(all, Start{e.Topic, e.ID, e.Min})
		}
	}
	return all
}

// Starts returns where the queues start in a log that begins at first, but for those that start at 0. With seeded
// only what was saved for that offset counts: the log is empty, and may be waiting for Seed.
func (s *Set) Starts(first int64, seeded bool) ([]Start, error) {
	s.writing.Lock()
	defer s.writing.Unlock()
	if !s.settled || s.first != first || seeded && (s.starts == nil || s.starts.Dispatched != first) {
		return nil, ErrStartsUnknown.With("first", first)
	}
	return s.liteStarts(s.startsOf(s.summarize())), nil
}

// LaterStarts turns the result of Starts into the starts that the queues would have if the log began at a later offset.
func (s *Set) LaterStarts(present []Start, first int64) (later []Start, err error) {
	all, seen := slices.Clone(present), map[Start]bool{}
	for _, q := range s.List() {
		all = append(all, Start{Topic: q.topic, ID: q.id})
	}
	s.lite.Each("", "", func(q lite.Info) bool {
		all = append(all, Start{Topic: q.Name})
		return true
	})
	for _, e := range all {
		name := Start{Topic: e.Topic, ID: e.ID}
		if seen[name] {
			continue
		}
		seen[name] = true
		if q := s.Lookup(e.Topic, e.ID); q != nil {
			if e.Offset, err = q.MinFrom(first); err != nil {
				return nil, err
			}
		}
		if e.Offset > 0 {
			later = append(later, e)
		}
	}
	return later, nil
}

// Seed takes the Starts of another node, durably, for an empty log that begins at first.
func (s *Set) Seed(first int64, starts []Start) error {
	for _, e := range starts {
		if checkTopicName([]byte(e.Topic)) != nil || e.ID < 0 || e.Offset < 0 ||
			e.Offset > math.MaxInt64/UnitSize-s.fileSize {
			return errdefs.Invalid("queues", "queue %d of %.200q cannot start at %d", e.ID, e.Topic, e.Offset)
		}
	}
	s.flushing.Lock()
	defer s.flushing.Unlock()
	if err := s.saveStarts(first, starts); err != nil {
		return err
	}
	s.writing.Lock()
	defer s.writing.Unlock()
	s.seedLite()
	if err := s.lite.Save(); err != nil {
		return err
	}
	return s.applyStarts()
}

// saveStarts needs s.flushing.
func (s *Set) saveStarts(first int64, starts []Start) error {
	u := &summary.Summary{FileSize: s.fileSize, Dispatched: first}
	for _, e := range starts {
		u.Queues = append(u.Queues, summary.Extent{Topic: e.Topic, ID: e.ID, Min: e.Offset, Max: e.Offset})
	}
	if err := u.SaveStarts(s.fsys, s.root); err != nil {
		return err
	}
	s.writing.Lock()
	defer s.writing.Unlock()
	s.starts = u
	return nil
}

func (s *Set) loadStarts() (err error) {
	s.starts, err = summary.LoadStarts(s.fsys, s.root)
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case errors.Is(err, durable.ErrCorrupt), errors.Is(err, summary.ErrFormat):
		s.o.Log.Warn("the starts of the queues are broken: only the queues themselves have their next offsets",
			slog.String("file", summary.StartsFile), slog.Any("error", err))
	default:
		return err
	}
	return nil
}

func (s *Set) forgetStarts() error {
	s.flushing.Lock()
	defer s.flushing.Unlock()
	s.writing.Lock()
	defer s.writing.Unlock()
	s.dropPending = false
	if s.starts == nil {
		return nil
	}
	if err := summary.RemoveStarts(s.fsys, s.root); err != nil {
		return err
	}
	s.starts = nil
	return nil
}

// savedStarts returns the saved starts unless they are of a later offset than the log's first. s.writing is held.
func (s *Set) savedStarts() []summary.Extent {
	if s.starts == nil || s.starts.Dispatched > s.first {
		return nil
	}
	return s.starts.Queues
}

// applyStarts raises the queues without messages to their saved starts. Such a queue has no file before its next
// message. s.writing is held.
func (s *Set) applyStarts() error {
	for _, e := range s.savedStarts() {
		q, err := s.writable([]byte(e.Topic), e.ID, e.Min)
		if err != nil || q.mayBeForeign() || q.min != q.next || q.next >= e.Min {
			continue // an error means that there can be no such queue here
		}
		if err := errors.Join(q.spill(), q.files.RemoveFiles()); err != nil {
			return fmt.Errorf("start queue %s/%d: %w", q.topic, q.id, err)
		}
		q.initBounds(e.Min, e.Min)
	}
	return nil
}

// MinFrom returns Min for a log that begins at first. The log loses its files a moment before the queues follow.
func (q *Queue) MinFrom(first int64) (int64, error) {
	if q.lite != nil {
		at, err := q.set.lite.MinFrom(q.lite, first)
		return min(at, q.max), err
	}
	for {
		if q.set.corrected.Load() >= first {
			return q.Min(), nil
		}
		lo := q.Min()
		if at, err := q.search(lo, q.Max(), first); err == nil || q.Min() == lo {
			return at, err
		}
	}
}
