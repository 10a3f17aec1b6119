package queue

import (
	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/queuefile"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/summary"
)

// All methods in this file belong to the writer: set.writing is held.

// put gathers the queue's next unit.
func (q *Queue) put(u Unit) error {
	if !q.gathered {
		q.gathered = true
		q.set.gathered = append(q.set.gathered, q)
	}
	if q.chunk == nil {
		q.chunk = q.set.takeChunk()
		q.set.buffered = append(q.set.buffered, q)
	}
	q.chunk = queuefile.AppendUnit(q.chunk, u)
	q.next++
	if !u.Blank() {
		q.lastEnd = u.End()
		q.gatheredBytes += int64(u.Size)
	}
	if len(q.chunk)+UnitSize > cap(q.chunk) {
		return q.makeRoom()
	}
	return nil
}

// spill writes the chunk to disk. When that fails the units stay in it: the visible ones are nowhere else.
func (q *Queue) spill() error {
	if len(q.chunk) == 0 {
		return nil
	}
	b := q.chunk
	if q.existedAtOpen {
		var err error
		if b, err = q.mergeWithDisk(q.chunkAt(), b); err != nil {
			return err
		}
	}
	if err := q.write(q.chunkAt(), b); err != nil {
		return err
	}
	q.mu.Lock()
	q.tail = nil
	q.mu.Unlock()
	q.chunk = q.chunk[:0]
	return nil
}

// chunkAt is the queue offset of the first unit in the chunk.
func (q *Queue) chunkAt() int64 { return q.next - int64(len(q.chunk)/UnitSize) }

func (q *Queue) write(at int64, b []byte) error {
	q.markDirty(at)
	if err := q.files.WriteAt(b, at*UnitSize); err != nil {
		return err
	}
	q.written = max(q.written, at+int64(len(b)/UnitSize))
	return nil
}

// markDirty records that the units from at on are not durable.
func (q *Queue) markDirty(at int64) {
	q.zeroAfterEnd = false
	if !q.dirty {
		q.dirty, q.unsynced = true, at
		q.set.dirty = append(q.set.dirty, q)
	}
	q.unsynced, q.written = min(q.unsynced, at), max(q.written, at)
}

// publish makes what was gathered visible.
func (q *Queue) publish() {
	q.mu.Lock()
	if q.next > q.max && !IsLight(q.topic) {
		q.parts.add(summary.Part{From: q.max, To: q.next, Bytes: q.gatheredBytes, LogEnd: q.lastEnd})
	}
	q.max, q.tail, q.visibleEnd = q.next, q.chunk, q.lastEnd
	grown := q.grown
	q.mu.Unlock()
	q.gathered, q.gatheredBytes, q.foreign = false, 0, false
	grown.Advance(q.next)
}

// endAt records where the last message ends in the log. Nothing is gathered.
func (q *Queue) endAt(end int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.lastEnd, q.visibleEnd = end, end
}

// discard takes back what was gathered.
func (q *Queue) discard() {
	keep := max(q.max-q.chunkAt(), 0)
	q.chunk = q.chunk[:keep*UnitSize]
	q.next, q.lastEnd = q.max, q.visibleEnd
	q.gathered, q.gatheredBytes = false, 0
}

// begin makes the queue start at a queue offset: the first that the log has of it. Files are kept where they lead up to
// it, else removed; what no unit was ever written to before it becomes blank units, back to the file's start.
func (q *Queue) begin(at int64) error {
	if err := q.spill(); err != nil {
		return err
	}
	start := q.files.FileStart(at * UnitSize)
	if err := q.files.KeepOnlyRangeAt(start); err != nil {
		return err
	}
	if err := q.fillFront(start, at); err != nil {
		return err
	}
	q.next, q.gapSearchedAt = at, None
	q.endAt(0)
	q.written = max(q.written, at)
	q.publishBounds(at, at, true)
	return nil
}

// publishBounds lets readers see what the queue holds.
func (q *Queue) publishBounds(lo, hi int64, known bool) {
	q.mu.Lock()
	old := q.grown
	q.known, q.min, q.max = known, lo, hi
	q.truncations++
	q.parts.remove(func(p summary.Part) bool { return p.To > hi || p.To <= lo })
	q.gatheredBytes = 0
	q.front = None
	q.grown = watermark.New(hi)
	q.mu.Unlock()
	old.Close(watermark.ErrTruncated)
	q.set.notifyWatchers(q)
}

// fillFront writes blank units wherever [start, at*UnitSize) of a file holds no unit.
func (q *Queue) fillFront(start, at int64) error {
	from := start / UnitSize
	if from == at {
		return nil
	}
	if err := q.files.EnsureFile(start); err != nil {
		return err
	}
	var units [loadUnits]Unit
	b := make([]byte, 0, loadUnits*UnitSize)
	for from < at {
		n := min(at-from, loadUnits)
		if err := q.load(from, units[:n]); err != nil {
			return err
		}
		b = b[:0]
		holes := false
		for _, u := range units[:n] {
			if !u.Valid() {
				u, holes = queuefile.BlankUnit(), true
			}
			b = queuefile.AppendUnit(b, u)
		}
		if holes {
			if err := q.write(from, b); err != nil {
				return err
			}
		}
		from += n
	}
	return nil
}

// shorten removes all units from at on, which is above 0. Open files of readers stay readable.
func (q *Queue) shorten(at int64) error {
	changed, err := q.files.Truncate(at * UnitSize)
	if changed {
		q.markDirty(at)
	}
	q.written = min(q.written, at)
	return err
}
