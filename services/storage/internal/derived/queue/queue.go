package queue

import (
	"errors"
	"sync"

	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/lite"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/queuefile"
)

// Queue is the list of one queue's messages. Its methods may be called concurrently.
type Queue struct {
	set   *Set
	topic string
	id    int32
	lite  *lite.Queue // not nil: this is a view of a lite topic's queue, see lookupLite

	// The writer's side, guarded by set.writing.
	next          int64  // queue offset of the next gathered unit
	lastEnd       int64  // log offset after the last gathered message, 0: none known
	front         int64  // log offset of the message at min; None: not known
	written       int64  // queue offset after the last unit on disk, visible or not
	gapSearchedAt int64  // a gap at this queue offset was looked for in the log already; -1: none
	unsynced      int64  // lowest queue offset written since the last Flush, where dirty
	chunk         []byte // units [next - len/UnitSize, next), not on disk yet; visible ones are changed no more
	gathered      bool   // is in set.gathered
	dirty         bool   // is in set.dirty
	existedAtOpen bool   // had files at Open, with unknown bytes after the end
	zeroAfterEnd  bool   // Open found only zeros after the end, and nothing was written since
	foreign       bool   // another program made it; min and max are its next queue offset
	files         queuefile.FileList
	gatheredBytes int64 // of the messages [max, next)

	deletedAt int64 // max at the last Tidy if the topic was deleted then; else None

	// What readers see; changed by the writer only.
	mu          sync.RWMutex
	known       bool // false: the log has not been read far enough to say what the queue holds
	min         int64
	max         int64
	visibleEnd  int64  // log offset after the last visible message, 0: none known
	tail        []byte // the last units below max, where these are not on disk yet: a part of chunk
	recreated   int64  // see RecreatedAtLogOffset
	truncations int
	grown       *watermark.Mark // is at max
	parts       parts           // readers change it too, when they count
}

// Topic returns the topic's name.
func (q *Queue) Topic() string { return q.topic }

// ID returns the queue's number in its topic.
func (q *Queue) ID() int32 { return q.id }

// Min returns the queue offset of the first unit whose message the log still has; it equals Max when there is none.
func (q *Queue) Min() int64 {
	if q.lite != nil {
		return q.set.lite.Info(q.lite).Min
	}
	q.mu.RLock()
	defer q.mu.RUnlock()
	return q.min
}

// Max returns the next queue offset: the offset of the last visible unit plus one.
func (q *Queue) Max() int64 {
	q.mu.RLock()
	defer q.mu.RUnlock()
	return q.max
}

// MaxBelow returns Max, and whether all messages are known to end at or below a log offset. It reads no file.
func (q *Queue) MaxBelow(offset int64) (next int64, known bool) {
	q.mu.RLock()
	defer q.mu.RUnlock()
	return q.max, 0 < q.visibleEnd && q.visibleEnd <= offset
}

// Grown returns the watermark that follows Max. It is closed with watermark.ErrTruncated, and replaced, when the queue
// is truncated or begins again.
func (q *Queue) Grown() *watermark.Mark {
	if q.lite != nil {
		return watermark.New(q.max)
	}
	q.mu.RLock()
	defer q.mu.RUnlock()
	return q.grown
}

// Read fills dst with the units from queue offset from on and returns how many there were: 0 at the queue's end. Blank
// units are among them. ErrOutOfRange when from is below Min or beyond Max.
func (q *Queue) Read(from int64, dst []Unit) (int, error) {
	if q.lite != nil {
		return q.readLite(from, dst)
	}
	return q.read(from, dst, true)
}

// errNotCached says that units are not in memory.
var errNotCached = errors.New("the units have to be read from the disk")

// ReadCached is Read for a caller that must not wait for the disk. It fails unless the units are in memory.
func (q *Queue) ReadCached(from int64, dst []Unit) (int, error) {
	if q.lite != nil {
		return 0, errNotCached
	}
	return q.read(from, dst, false)
}

// CachedBounds returns Min and Max, and whether they are known without a file to hold for the log from first to end.
func (q *Queue) CachedBounds(first, end int64) (lo, hi int64, known bool) {
	if q.lite != nil || q.set.corrected.Load() < first {
		return 0, 0, false
	}
	hi, known = q.MaxBelow(end)
	return q.Min(), hi, known
}

func (q *Queue) read(from int64, dst []Unit, mayWait bool) (int, error) {
	for {
		q.mu.RLock()
		lo, hi, truncations, known := q.min, q.max, q.truncations, q.known
		q.mu.RUnlock()
		if !known || from < lo || from > hi {
			return 0, ErrOutOfRange.With("topic", q.topic).With("queue", q.id).With("queue_offset", from).
				With("min", lo).With("max", hi)
		}
		n := int(min(int64(len(dst)), hi-from))
		err := q.loadUnits(from, dst[:n], mayWait)
		q.mu.RLock()
		same := truncations == q.truncations && from >= q.min
		q.mu.RUnlock()
		if same {
			return n, err
		}
	}
}

const loadUnits = 100 // units read with one system call

// load reads units that are visible or on disk, whoever may see them.
func (q *Queue) load(at int64, dst []Unit) error { return q.loadUnits(at, dst, true) }

func (q *Queue) loadUnits(at int64, dst []Unit, mayWait bool) error {
	if dst = q.fromTail(at, dst); len(dst) == 0 {
		return nil
	}
	b, ok := q.set.scratch.Get().(*[loadUnits * UnitSize]byte)
	if !ok {
		b = new([loadUnits * UnitSize]byte)
	}
	defer q.set.scratch.Put(b)
	for len(dst) > 0 {
		pos := at * UnitSize
		n := int(min(int64(len(dst)), loadUnits, (q.files.FileStart(pos)+q.set.fileSize-pos)/UnitSize))
		if !mayWait {
			if !q.files.ReadCached(b[:n*UnitSize], pos) {
				return errNotCached
			}
		} else if err := q.files.ReadAt(b[:n*UnitSize], pos); err != nil {
			return err
		}
		for i := range dst[:n] {
			dst[i] = queuefile.DecodeUnit(b[i*UnitSize:])
		}
		at += int64(n)
		dst = dst[n:]
	}
	return nil
}

// fromTail reads what is not on disk yet and returns the part of dst before it. What leaves the tail is on disk then.
func (q *Queue) fromTail(at int64, dst []Unit) []Unit {
	q.mu.RLock()
	defer q.mu.RUnlock()
	from := q.max - int64(len(q.tail)/UnitSize)
	for i := max(at, from); i < min(q.max, at+int64(len(dst))); i++ {
		dst[i-at] = queuefile.DecodeUnit(q.tail[(i-from)*UnitSize:])
	}
	if len(q.tail) == 0 || at+int64(len(dst)) <= from {
		return dst
	}
	return dst[:max(from-at, 0)]
}

func (q *Queue) unit(at int64) (Unit, error) {
	var u [1]Unit
	err := q.load(at, u[:])
	return u[0], err
}

// search returns the first queue offset in [lo, hi) from which on all messages start at or after the log offset; hi
// when none does. Blank units count as the message after them, what is no unit as one after the offset.
func (q *Queue) search(lo, hi, offset int64) (int64, error) {
	for lo < hi {
		mid := lo + (hi-lo)/2
		at := mid
		u, err := q.unit(at)
		for err == nil && u.Blank() && at+1 < hi {
			at++
			u, err = q.unit(at)
		}
		if err != nil {
			return 0, err
		}
		if !u.Valid() || u.Blank() || u.LogOffset >= offset {
			hi = mid
		} else {
			lo = at + 1
		}
	}
	return lo, nil
}

// endBefore returns the log offset after the last message below the queue offset at; 0 when the files hold none.
func (q *Queue) endBefore(at int64) (int64, error) {
	for at--; at >= q.files.ActiveRange.Lo/UnitSize && at*UnitSize < q.files.ActiveRange.Hi; at-- {
		u, err := q.unit(at)
		if err != nil {
			return 0, err
		}
		if !u.Valid() {
			return 0, nil
		}
		if !u.Blank() {
			return u.End(), nil
		}
	}
	return 0, nil
}

// firstInvalid returns the first queue offset in [lo, hi), inside one file, whose unit cannot be right: never written,
// or before the one before it in the log.
func (q *Queue) firstInvalid(lo, hi int64) (int64, error) {
	var units [loadUnits]Unit
	last := int64(-1)
	for lo < hi {
		n := min(hi-lo, loadUnits)
		if err := q.load(lo, units[:n]); err != nil {
			return 0, err
		}
		for i, u := range units[:n] {
			if !u.Valid() || (!u.Blank() && u.LogOffset <= last) {
				return lo + int64(i), nil
			}
			if !u.Blank() {
				last = u.LogOffset
			}
		}
		lo += n
	}
	return hi, nil
}
