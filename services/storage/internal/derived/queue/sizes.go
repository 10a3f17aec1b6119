package queue

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/queuefile"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/summary"
)

// The writer adds the size of each new unit to its queue's parts. Other units are read once to count them, if their
// folder has no saved sizes, or if a truncation or retention has split their part.

const (
	// countStep is the most units that become one part when they are read.
	countStep = 10_000
	// Run counts for one countShare-th of its time at most, and saves the sizes once in sizesInterval.
	countShare    = 10
	sizesInterval = 5 * time.Minute
)

// TopicSize is what a topic has in the log.
type TopicSize struct {
	Topic string
	// Bytes may be off by a sixteenth.
	Bytes, Messages int64
	// Incomplete says that Bytes lacks some of the messages.
	Incomplete bool
}

// TopicSizes returns the topics with a prefix that have messages, by name. It reads the units that are not counted yet,
// until ctx ends. Light queues are left out, because their messages belong to other topics.
func (s *Set) TopicSizes(ctx context.Context, prefix string) (topics []TopicSize) {
	queues := slices.DeleteFunc(s.List(), func(q *Queue) bool {
		return IsLight(q.topic) || !strings.HasPrefix(q.topic, prefix)
	})
	sizes := make([]TopicSize, len(queues))
	_ = queuefile.ForEachParallel(len(queues), func(i int) error { // No step fails.
		sizes[i] = queues[i].measure(ctx)
		return nil
	})
	for _, size := range sizes {
		switch last := len(topics) - 1; {
		case size.Messages == 0:
		case last < 0 || topics[last].Topic != size.Topic:
			topics = append(topics, size)
		default:
			topics[last].Bytes += size.Bytes
			topics[last].Messages += size.Messages
			topics[last].Incomplete = topics[last].Incomplete || size.Incomplete
		}
	}
	return topics
}

// measure returns the size of the queue. That is incomplete if ctx ends first, or if a file cannot be read, which the
// queue's consumers report.
func (q *Queue) measure(ctx context.Context) TopicSize {
	for {
		q.mu.Lock()
		q.parts.beginAt(q.min)
		from, to := q.parts.firstGap(q.min, q.max)
		size := TopicSize{Topic: q.topic, Bytes: q.parts.bytesFrom(q.min), Messages: q.max - q.min, Incomplete: from < to}
		truncations := q.truncations
		q.mu.Unlock()
		if !size.Incomplete || ctx.Err() != nil {
			return size
		}
		p, err := q.readPart(from, min(to, from+countStep))
		if err != nil && !errors.Is(err, ErrOutOfRange) { // That error only says that the queue's bounds have moved.
			return size
		}
		q.mu.Lock()
		stillFrom, stillTo := q.parts.firstGap(q.min, q.max) // Another caller may have counted the same units.
		if err == nil && q.truncations == truncations && stillFrom == p.From && stillTo >= p.To {
			q.parts.add(p)
		}
		q.mu.Unlock()
	}
}

// readPart adds up the units [from, to).
func (q *Queue) readPart(from, to int64) (summary.Part, error) {
	p := summary.Part{From: from, To: to}
	var units [loadUnits]Unit
	for at := from; at < to; at += loadUnits {
		n, err := q.Read(at, units[:min(to-at, loadUnits)])
		if err != nil {
			return p, err
		}
		for _, u := range units[:n] {
			if u.Valid() && !u.Blank() {
				p.Bytes, p.LogEnd = p.Bytes+int64(u.Size), u.End()
			}
		}
	}
	return p, nil
}

// tendSizes is a step of Run. It counts for a while, so that TopicSizes has little left to read, and saves the sizes if
// that is due.
func (s *Set) tendSizes(ctx context.Context, savedAt *time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, s.o.FlushInterval/countShare)
	defer cancel()
	for q := range s.From("", 0) {
		if !IsLight(q.topic) {
			q.measure(ctx)
		}
	}
	if time.Since(*savedAt) < sizesInterval {
		return nil
	}
	*savedAt = time.Now()
	s.flushing.Lock()
	defer s.flushing.Unlock()
	return s.saveSizes()
}

// saveSizes writes the parts of the longer queues if they have changed. A full disk only means that the next start
// counts more. s.flushing is held.
func (s *Set) saveSizes() error {
	var all []summary.QueueSizes
	for _, q := range s.all() {
		q.mu.RLock()
		if q.max-q.min > minPartUnits && len(q.parts.list) > 0 {
			all = append(all, summary.QueueSizes{Topic: q.topic, ID: q.id, Parts: slices.Clone(q.parts.list)})
		}
		q.mu.RUnlock()
	}
	text := summary.EncodeSizes(all)
	digest := xxhash.Sum64(text)
	if len(all) == 0 || digest == s.savedSizes {
		return nil
	}
	switch err := summary.WriteSizes(s.fsys, s.root, text); {
	case err == nil:
		s.savedSizes = digest
	case !vfs.IsScarce(err):
		return fmt.Errorf("save %s: %w", summary.SizesFile, err)
	}
	return nil
}

// loadSizes gives each queue the saved parts that it still has. The file may be older than a truncation, or than the
// work of a program that does not know it.
func (s *Set) loadSizes() {
	text, err := summary.ReadSizes(s.fsys, s.root)
	var all []summary.QueueSizes
	if err == nil {
		all, err = summary.DecodeSizes(text)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.o.Log.Warn("the saved sizes of the queues cannot be read, so they are counted again",
			slog.String("file", summary.SizesFile), slog.Any("error", err))
	}
	s.savedSizes = xxhash.Sum64(text)
	for _, saved := range all {
		q := s.topics[saved.Topic][saved.ID]
		if q == nil {
			continue
		}
		for len(saved.Parts) > 0 && !q.hasEndOf(saved.Parts[len(saved.Parts)-1]) {
			saved.Parts = saved.Parts[:len(saved.Parts)-1]
		}
		q.parts = parts{list: saved.Parts}
		q.parts.remove(func(p summary.Part) bool { return p.To <= q.min })
	}
}

// hasEndOf reports whether the last message of a part is in the queue, and so all before it. Open calls it.
func (q *Queue) hasEndOf(p summary.Part) bool {
	switch {
	case p.To <= q.min || p.To > q.max:
		return false
	case p.To == q.max:
		return p.LogEnd == q.visibleEnd
	}
	u, err := q.unit(p.To - 1)
	return err == nil && u.End() == p.LogEnd
}
