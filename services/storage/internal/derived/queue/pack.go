package queue

import (
	"errors"
	"fmt"
	"log/slog"
	"os"

	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/queuefile"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/summary"
)

const (
	// maxPackedUnits bounds the units of a packed queue, because the dispatcher waits while it is unpacked.
	maxPackedUnits = 1 << 20
	// One Tidy ends after tidyBytes, as a truncation waits for it. A queue counts as queueCost more than its units.
	tidyBytes = 64 << 20
	queueCost = 4 << 10
	// packedFileSlack is what the packed file may have beyond twice of what is needed, bytes.
	packedFileSlack = 1 << 20
)

// openPackedFile gives the queues that the summary u names, and that have no files, their entries. An entry that does
// not end where the summary says is out of date: its queue is built from the log.
func (s *Set) openPackedFile(u *summary.Summary) (err error) {
	var entries map[queuefile.Key]*queuefile.PackedQueue
	if s.packedFile, entries, err = queuefile.OpenPackedFile(s.fsys, s.root, os.O_RDWR); err != nil || u == nil {
		return err
	}
	for _, x := range u.Queues {
		if e := entries[queuefile.Key{Topic: x.Topic, ID: x.ID}]; e != nil && e.To == x.Max &&
			s.topics[x.Topic][x.ID] == nil {
			q := s.add(x.Topic, x.ID)
			q.existedAtOpen = true
			q.files.AddPacked(e)
		}
	}
	return nil
}

// Tidy moves the queues of deleted topics from their files to the packed file, and back when their topic exists again.
// A queue has to be the same in two calls. Nothing changes for readers and writers, so a wrong answer of
// Options.Deleted loses no message. Only Run calls it while that runs. The only errors are failed syncs; others are
// logged.
func (s *Set) Tidy() error {
	err := s.tidyLite()
	if err == nil && s.o.Deleted != nil {
		if err = s.packAndUnpack(); err == nil {
			err = s.compactPackedFile()
		}
	}
	switch {
	case errors.Is(err, queuefile.ErrPackedSync), errors.Is(err, ErrSync):
		s.writing.Lock()
		defer s.writing.Unlock()
		return s.fail(ErrSync.With("file", queuefile.PackedFileName).Wrap(err))
	case err != nil && !s.tidyFailed:
		s.o.Log.Warn("the files of deleted topics could not be removed", slog.Any("error", err))
	}
	s.tidyFailed = err != nil
	return nil
}

// topicStatus is an answer of Options.Deleted.
type topicStatus struct{ deleted, known bool }

func (s *Set) packAndUnpack() error {
	verdicts := map[string]topicStatus{}
	for _, q := range s.all() { // without a lock, as a truncation must not wait for the answers
		if _, asked := verdicts[q.topic]; !asked {
			deleted, known := s.o.Deleted(q.topic)
			verdicts[q.topic] = topicStatus{deleted, known}
		}
	}
	s.flushing.Lock()
	defer s.flushing.Unlock()
	gone, items, back := s.planTidy(verdicts)
	for _, q := range back {
		s.writing.Lock() // It is held for one queue at a time, so the dispatcher goes on.
		err := q.files.Unpack()
		s.writing.Unlock()
		if err != nil {
			return fmt.Errorf("take queue %s/%d from the shelf: %w", q.topic, q.id, err)
		}
	}
	if len(gone) == 0 {
		return nil
	}
	entries, err := s.packedFile.Add(items)
	if err != nil {
		return err
	}
	for i, q := range gone {
		s.writing.Lock()
		if q.isPackable() && q.max == entries[i].To {
			err = errors.Join(err, q.files.SwitchToPacked(entries[i]))
		}
		s.writing.Unlock()
	}
	s.o.Log.Info("the queue files of deleted topics are removed", slog.Int("queues", len(gone)))
	return err
}

// planTidy returns the queues that go to the packed file with their items, and the ones that come back. s.flushing is
// held.
func (s *Set) planTidy(verdicts map[string]topicStatus) (gone []*Queue, items []queuefile.QueueToPack, back []*Queue) {
	s.writing.Lock()
	defer s.writing.Unlock()
	if s.err != nil || !s.settled || s.dropPending {
		return nil, nil, nil
	}
	work := int64(0)
	for _, q := range s.all() {
		deleted, known := verdicts[q.topic].deleted, verdicts[q.topic].known
		shelved, idle := q.files.Packed(), q.deletedAt == q.max
		if q.deletedAt = None; deleted {
			q.deletedAt = q.max
		}
		switch {
		case work >= tidyBytes || !known:
		case shelved != nil && !deleted:
			back, work = append(back, q), work+shelved.PackedSize()+queueCost
		case shelved == nil && deleted && idle && q.isPackable():
			item := queuefile.QueueToPack{UnitRange: q.extent(q.files.ActiveRange.Lo / UnitSize), Read: q.readBytes}
			gone, items, work = append(gone, q), append(items, item), work+item.PackedSize()+queueCost
		}
	}
	return gone, items, back
}

// isPackable reports whether the queue is the dispatcher's, is not too long for the packed file, and is on disk as the
// summary has it. s.flushing and s.writing are held.
func (q *Queue) isPackable() bool {
	own := q.known && !q.foreign && !q.existedAtOpen && !IsLight(q.topic) && len(q.files.RangesFoundAtOpen) == 0
	saved := !q.dirty && len(q.chunk) == 0 && q.next == q.max && q.visibleEnd <= q.set.saved
	return own && saved && q.rebuildable() && q.files.HasFileAt((q.max-1)*UnitSize) && q.max-q.min <= maxPackedUnits
}

// rebuildable reports whether the queue's offsets are known without its files and the summary, which an entry of the
// packed file needs. A folder of RocketMQ has no starts before retention has run here. s.writing is held.
func (q *Queue) rebuildable() bool {
	return q.min < q.max || q.set.starts != nil && q.set.starts.Dispatched == q.set.first
}

// extent returns what the packed file needs of the units from lo on. The one before Min says where an empty queue has
// ended in the log.
func (q *Queue) extent(lo int64) queuefile.UnitRange {
	return queuefile.UnitRange{Key: queuefile.Key{Topic: q.topic, ID: q.id}, From: max(q.min-1, lo), To: q.max}
}

// readBytes reads units of any files of the queue.
func (q *Queue) readBytes(b []byte, pos int64) error {
	for len(b) > 0 {
		n := min(int64(len(b)), q.files.FileStart(pos)+q.set.fileSize-pos)
		if err := q.files.ReadAt(b[:n], pos); err != nil {
			return err
		}
		b, pos = b[n:], pos+n
	}
	return nil
}

// compactPackedFile writes the packed file anew when most of it is not needed any more: queues have come back, or
// retention has removed their messages. It holds no lock meanwhile, as entries do not change.
func (s *Set) compactPackedFile() error {
	if s.packedFile.Size() == 0 {
		return nil
	}
	queues, old, items, needed := s.packedQueues()
	if needed < 0 || needed > 0 && s.packedFile.Size() <= 2*needed+packedFileSlack {
		return nil
	}
	return s.packedFile.Rewrite(items, func(i int, e *queuefile.PackedQueue) { queues[i].files.ReplacePacked(old[i], e) })
}

// packedQueues returns the packed queues, their entries, what is needed of these, and its size. The size is -1 while
// the packed file must stay as it is, because what has replaced a part of it is not durable yet.
func (s *Set) packedQueues() (
	queues []*Queue, entries []*queuefile.PackedQueue, items []queuefile.QueueToPack, size int64,
) {
	s.writing.Lock()
	defer s.writing.Unlock()
	for _, q := range s.all() {
		if s.err != nil || s.dropPending || q.files.NewlyUnpacked {
			return nil, nil, nil, -1
		}
		if e := q.files.Packed(); e != nil {
			item := queuefile.QueueToPack{UnitRange: e.UnitRange, Read: e.ReadAt}
			item.From = min(q.extent(e.From).From, e.To-1)
			queues, entries, items, size =
				append(queues, q), append(entries, e), append(items, item), size+item.PackedSize()
		}
	}
	return queues, entries, items, size
}
