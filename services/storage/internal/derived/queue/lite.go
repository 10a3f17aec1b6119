package queue

import (
	"context"
	"errors"
	"log/slog"
	"slices"

	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/lite"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/summary"
)

// This file joins the table of package lite to the other queues. List, From and Watch leave its queues out.

// Lite returns the queues of the lite topics, for readers.
func (s *Set) Lite() *lite.Table { return s.lite }

// lookupLite returns a view of a lite topic's queue: its Max does not grow.
func (s *Set) lookupLite(topic string, queueID int32) *Queue {
	life, info := s.lite.Lookup(topic)
	if life == nil || queueID != 0 {
		return nil
	}
	return &Queue{set: s, topic: info.Name, lite: life, known: true, min: info.Min, max: info.Max, visibleEnd: info.End}
}

// Follows reports whether Max and Grown follow new messages. For a lite topic they stay as they were at Lookup.
func (q *Queue) Follows() bool { return q.lite == nil }

func (q *Queue) readLite(from int64, dst []Unit) (int, error) {
	n, err := q.set.lite.Read(q.lite, from, dst)
	if errors.Is(err, lite.ErrOutside) {
		return 0, ErrOutOfRange.With("topic", q.topic).With("queue_offset", from)
	}
	return n, err
}

// GatherLite is Gather for the queue of a lite topic. storeTime is the message's, ms.
func (s *Set) GatherLite(topic []byte, queueOffset int64, u Unit, storeTime int64) {
	s.writing.Lock()
	defer s.writing.Unlock()
	s.lite.Gather(topic, queueOffset, u, storeTime)
}

// GatherExpiry takes the body of the record at a log offset with which lite topics expire.
func (s *Set) GatherExpiry(offset int64, body []byte) {
	s.writing.Lock()
	defer s.writing.Unlock()
	s.lite.GatherExpiry(offset, body)
}

// RepairLite is Repair for the queue of a lite topic.
func (s *Set) RepairLite(topic []byte, queueOffset int64, u Unit, storeTime int64, keep func(Unit) bool) (bool, error) {
	s.writing.Lock()
	defer s.writing.Unlock()
	return s.lite.Repair(topic, queueOffset, u, storeTime, s.first, keep)
}

// RepairExpiry is GatherExpiry for a record that was repaired. It counts at once.
func (s *Set) RepairExpiry(offset int64, body []byte) {
	s.writing.Lock()
	defer s.writing.Unlock()
	s.lite.RepairExpiry(offset, body)
}

// openLite opens the table after the other queues. folders are the lite topics that have a folder.
func (s *Set) openLite(u *summary.Summary, folders []string) (err error) {
	s.lite = lite.New(s.fsys, s.root, folders)
	switch {
	case u == nil:
		return s.lite.Begin(0)
	case u.Lite:
		if err = s.lite.Load(u.Dispatched); errors.Is(err, lite.ErrBroken) {
			s.o.Log.Warn("the queues of lite topics are built from the entire log", slog.Any("error", err))
			err = s.lite.Rebuild(u.Dispatched)
		}
	case len(folders) > 0 || slices.ContainsFunc(u.Queues, isLite):
		s.o.Log.Info("the summary does not cover lite topics, their queues are built from the entire log")
		err = s.lite.Rebuild(u.Dispatched)
	default:
		err = s.lite.Begin(s.resume)
	}
	s.followLite()
	return err
}

func isLite(e summary.Extent) bool { return lite.IsQueueName(e.Topic) }

// followLite has the log read from where the table needs it. s.writing is held, or Open runs.
func (s *Set) followLite() {
	from := max(s.lite.Dispatched(), s.first)
	s.dispatched, s.resume = min(s.dispatched, from), min(s.resume, from)
}

// seedLite gives the table the saved starts if it has not read the log yet. Later they would bring back queues that
// have expired since. s.writing is held.
func (s *Set) seedLite() {
	if s.lite.Dispatched() > s.first {
		return
	}
	for _, e := range s.savedStarts() {
		if isLite(e) {
			s.lite.Seed(e.Topic, e.Min)
		}
	}
}

// resumeLite makes the table agree with both ends of the log.
func (s *Set) resumeLite(first, end int64) error {
	s.flushing.Lock()
	defer s.flushing.Unlock()
	s.writing.Lock()
	defer s.writing.Unlock()
	if s.lite.Beyond(end) {
		if err := s.truncateLite(end); err != nil {
			return err
		}
	}
	s.seedLite()
	return s.lite.DropBefore(first)
}

// truncateLite needs s.flushing and s.writing.
func (s *Set) truncateLite(offset int64) error {
	err := s.lite.Truncate(offset)
	if errors.Is(err, ErrSync) {
		return s.fail(err)
	}
	if err == nil && s.lite.Dispatched() < offset {
		s.followLite()
		s.seedLite()
	}
	return err
}

// saveLite saves the table, which comes before a summary that covers it. s.flushing is held, and s.writing is not.
func (s *Set) saveLite() error {
	err := s.lite.Save()
	if errors.Is(err, ErrSync) {
		s.writing.Lock()
		defer s.writing.Unlock()
		return s.fail(err)
	}
	return err
}

// liteStarts appends the starts of the lite topics that do not start at 0.
func (s *Set) liteStarts(all []Start) []Start {
	s.lite.Each("", "", func(q lite.Info) bool {
		if q.Min > 0 {
			all = append(all, Start{Topic: q.Name, Offset: q.Min})
		}
		return true
	})
	return all
}

// ErrTooManyToExport says that ExportLite has written nothing.
var ErrTooManyToExport = errors.New("there are more lite topics than may get files")

// ExportLite writes RocketMQ's files for the queues of the lite topics, unless there are more than limit. It is called
// after the last Commit.
func (s *Set) ExportLite(ctx context.Context, limit int) error {
	s.flushing.Lock()
	defer s.flushing.Unlock()
	if s.lite.Len() > limit {
		return ErrTooManyToExport
	}
	return s.lite.Export(ctx, s.fileSize)
}

// tidyLite removes the folders of lite topics that have expired.
func (s *Set) tidyLite() error {
	s.flushing.Lock()
	defer s.flushing.Unlock()
	_, err := s.lite.Tidy()
	return err
}
