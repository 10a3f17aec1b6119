package queue

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/lite"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/queuefile"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/summary"
)

// Open opens the queues of a store folder, which must exist; it may have no queues. Open relies only on what the summary says and the files
// confirm: the dispatcher has to continue at Resume, and to call Settle when it has caught up. It changes no byte of a complete folder.
func Open(fsys vfs.FS, root string, o Options) (*Set, error) {
	o.setDefaults()
	s := &Set{
		fsys: fsys, root: root, dir: filepath.Join(root, "consumequeue"), o: o, pool: queuefile.NewPool(fsys, o.OpenFiles),
		topics: map[string]map[int32]*Queue{}, resume: None, dispatched: None, saved: None, light: true,
	}
	u, err := s.loadSummary()
	if err != nil {
		return nil, err
	}
	u, recreated, err := s.loadRecreated(u)
	if err != nil {
		return nil, err
	}
	if err := s.load(u); err != nil {
		if s.packedFile != nil {
			err = errors.Join(err, s.packedFile.Close())
		}
		if s.lite != nil {
			err = errors.Join(err, s.lite.Close())
		}
		return nil, errors.Join(err, s.pool.Close())
	}
	for _, e := range recreated {
		if q := s.topics[e.Topic][e.ID]; q != nil {
			q.setRecreated(e.Min)
		}
	}
	s.loadSizes()
	s.o.Log.Debug("consume queues opened", slog.Int("queues", len(s.all())), slog.Bool("summary", u != nil),
		slog.Int64("dispatched", s.dispatched), slog.Int64("resume", s.resume), slog.Int64("file_size", s.fileSize))
	return s, nil
}

// loadSummary returns nil when there is no valid one.
func (s *Set) loadSummary() (*summary.Summary, error) {
	u, err := summary.Load(s.fsys, s.root)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case errors.Is(err, durable.ErrCorrupt), errors.Is(err, summary.ErrFormat):
		s.o.Log.Warn("summary of queues is broken, all queues are built anew", slog.Any("error", err))
		return nil, nil
	}
	return u, err
}

// load makes entries for the queues on disk and in the summary.
func (s *Set) load(u *summary.Summary) error {
	var liteFolders []string
	found, foreign, err := queuefile.Scan(s.fsys, s.dir, func(topic string) bool {
		ok := checkTopicName([]byte(topic)) == nil
		if ok && lite.IsQueueName(topic) {
			liteFolders, ok = append(liteFolders, topic), false
		}
		return ok
	})
	if err != nil {
		return err
	}
	if foreign -= len(liteFolders); foreign > 0 {
		s.o.Log.Warn("foreign names among the consume queues are left alone", slog.Int("count", foreign))
	}
	remembered := int64(0)
	if u != nil {
		remembered = u.FileSize
	}
	if s.fileSize, err = queuefile.ChooseFileSize(found, s.o.FileSize, remembered, UnitSize); err != nil {
		return err
	}
	s.fileSize = cmp.Or(s.fileSize, DefaultFileSize)
	for _, d := range found {
		q := s.add(d.Topic, d.QueueID)
		q.existedAtOpen = true
		for _, f := range d.Files {
			if f.Size < s.fileSize {
				s.o.Log.Warn("queue file was short", slog.String("topic", q.topic), slog.Int("queue", int(q.id)),
					slog.Int64("start", f.Start), slog.Int64("size", f.Size))
			}
			q.files.AddFoundFile(f.Start, f.Size)
		}
	}
	if err := s.openPackedFile(u); err != nil {
		return err
	}
	if u != nil {
		if err := s.restore(u); err != nil {
			return err
		}
	}
	if err := errors.Join(s.findBatched(), s.loadStarts(), s.openLite(u, liteFolders)); err != nil {
		return err
	}
	s.metrics, err = newMetrics(s.o.Meter, s.pool.OpenCount, s.foreignCount.Load, s.lite.Len)
	return err
}

// restore sets each queue to what the summary says of it, as far as its files confirm that.
func (s *Set) restore(u *summary.Summary) error {
	s.dispatched, s.saved, s.resume = u.Dispatched, u.Dispatched, u.Dispatched
	for _, topic := range u.Batched {
		s.addBatched(topic)
	}
	if !s.o.FromRocketMQ { // else RocketMQ has built it
		s.firstUnbuilt = u.FirstUnbuilt
	}
	rebuild := !u.Light && s.usesLight()
	s.light = u.Light || rebuild
	if rebuild {
		s.o.Log.Info("the summary does not cover light queues, they are built from the entire log")
		s.dispatched, s.saved, s.resume, s.firstUnbuilt = 0, None, 0, 0
	}
	listed := slices.DeleteFunc(slices.Clone(u.Queues), func(e summary.Extent) bool {
		return rebuild && IsLight(e.Topic) || isLite(e)
	})
	for _, e := range listed {
		if err := checkTopicName([]byte(e.Topic)); err != nil {
			return err
		}
		if s.topics[e.Topic][e.ID] == nil {
			s.add(e.Topic, e.ID)
		}
	}
	return s.check(listed)
}

// check compares the queues with their extents, and lets the log be read from where the first unit is missing.
func (s *Set) check(listed []summary.Extent) error {
	complete := make([]bool, len(listed))
	err := queuefile.ForEachParallel(len(listed), func(i int) (err error) {
		e := listed[i]
		q := s.topics[e.Topic][e.ID]
		complete[i], err = q.restore(e)
		if q.forgetIfAhead(s.dispatched) {
			complete[i] = false
		}
		if complete[i] && err == nil {
			err = q.cacheEnds()
		}
		if err != nil {
			return fmt.Errorf("check queue %s/%d: %w", e.Topic, e.ID, err)
		}
		return nil
	})
	if err != nil {
		return err
	}
	for i, e := range listed {
		if q := s.topics[e.Topic][e.ID]; !complete[i] {
			s.o.Log.Warn("queue is shorter than it was, it is built from the log",
				slog.String("topic", e.Topic), slog.Int("queue", int(e.ID)), slog.Int64("want", e.Max),
				slog.Int64("have", q.max), slog.Int64("read_from", q.lastEnd))
			s.resume = min(s.resume, q.lastEnd)
			s.dispatched = s.resume
		}
	}
	return nil
}

// cacheEnds reads what Resume and Settle need while the file of a restored queue is open, so that they need not open
// it.
func (q *Queue) cacheEnds() (err error) {
	if q.zeroAfterEnd, err = q.files.EndsAt(q.max * UnitSize); err != nil || q.min == q.max {
		return err
	}
	u, err := q.unit(q.min)
	if err == nil && !u.Blank() {
		q.front = u.LogOffset
	}
	return err
}

// usesLight reports whether there is any sign of light queues. Without one an update does not read the log again.
// s.writing is held, or Open runs.
func (s *Set) usesLight() bool {
	for topic := range s.topics {
		if IsLight(topic) {
			return true
		}
	}
	return s.o.Light || s.firstUnbuilt > 0
}

// restore reports whether the queue has all that the summary says; if not, it ends where the first unit is missing, and
// lastEnd is where the log has to be read from.
func (q *Queue) restore(e summary.Extent) (bool, error) {
	if e.Min == e.Max {
		if err := q.files.KeepOnlyRangeAt(q.files.FileStart(e.Max * UnitSize)); err != nil {
			return false, err
		}
		q.initBounds(e.Min, e.Max)
		if err := q.files.Prefetch((e.Max-1)*UnitSize, e.Max*UnitSize); err != nil {
			return false, err
		}
		end, err := q.endBefore(min(e.Max, q.files.ActiveRange.Hi/UnitSize))
		q.endAt(end)
		return true, err
	}
	held := false
	for _, r := range q.files.RangesFoundAtOpen {
		held = held || (e.Min*UnitSize >= r.Lo && e.Min*UnitSize < r.Hi)
	}
	if !held { // Its first files are gone, so it counts as empty.
		return false, nil
	}
	if err := q.files.KeepOnlyRangeAt(q.files.FileStart(e.Min * UnitSize)); err != nil {
		return false, err
	}
	at := min(e.Max, q.files.ActiveRange.Hi/UnitSize)
	from := at - 1
	if !q.set.o.Clean || at < e.Max {
		from = max(e.Min, q.files.FileStart((at-1)*UnitSize)/UnitSize)
	}
	if err := q.files.Prefetch(from*UnitSize, at*UnitSize); err != nil {
		return false, err
	}
	at, err := q.firstInvalid(from, at)
	if err != nil {
		return false, err
	}
	if at < e.Max && at == from && from > e.Min { // The whole file is wrong, so try the one before.
		return false, q.fallBack(e.Min, at)
	}
	return at == e.Max, q.setEnd(e.Min, at)
}

// fallBack looks for the end in the files before at.
func (q *Queue) fallBack(lo, at int64) error {
	for at > lo {
		from := max(lo, q.files.FileStart((at-1)*UnitSize)/UnitSize)
		good, err := q.firstInvalid(from, at)
		if err != nil {
			return err
		}
		if good > from {
			return q.setEnd(lo, good)
		}
		at = from
	}
	return q.setEnd(lo, lo)
}

// setEnd records that the queue ends at a queue offset. Without a unit it is as good as unknown.
func (q *Queue) setEnd(lo, at int64) error {
	if at == lo {
		q.files.DeselectRange()
		return nil
	}
	end, err := q.endBefore(at)
	if err != nil {
		return err
	}
	q.initBounds(lo, at)
	q.endAt(end)
	return nil
}

// initBounds sets the queue's offsets at the start, when there are no waiters yet.
func (q *Queue) initBounds(lo, hi int64) {
	q.next, q.written = hi, hi
	q.publishBounds(lo, hi, true)
}
