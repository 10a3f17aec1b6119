package dedup

import (
	"bytes"
	"math"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/storage/internal/derived"
)

// Log is the commit log.
type Log interface {
	derived.Viewer
	End() int64
}

// logReader reads the log, and skips what it cannot read. The queues report such damage.
type logReader struct {
	Log
	isInConsumeQueue func(*record.View) bool
}

// logRange is a part of the log that is still to be read. It begins and ends between records.
type logRange struct{ pos, end int64 }

func (s logRange) done() bool { return s.pos >= s.end }

// scan calls f with the records in about 1 MiB at the start of s, and returns where the rest begins. It is not ok
// while the log is being truncated.
func (r logReader) scan(s logRange, f func(*record.View)) (next int64, ok bool) {
	from := max(s.pos, r.FirstOffset())
	next, err := derived.Records{Viewer: r.Log, End: func() int64 { return s.end }}.Scan(from, f)
	switch {
	case err != nil:
		return s.pos, from < r.FirstOffset()
	case next == from: // damage up to the end
		return max(s.end, from), true
	}
	return next, true
}

// withRecord calls f with the record at a log offset, if one of at most maxSize bytes begins there. f keeps nothing of
// the view. No checksum is verified: a repair can bring back a record that is damaged.
func (r logReader) withRecord(offset int64, maxSize int, f func(*record.View)) {
	head, release, err := r.View(offset, 64)
	if err != nil {
		return
	}
	size, begins := record.Claims(head), record.Begins(head, offset)
	release()
	if !begins || size > maxSize {
		return
	}
	b, release, err := r.View(offset, size)
	if err != nil {
		return
	}
	defer release()
	v := new(record.View)
	_, kind, err := record.CheckView(b, offset, record.CheckOptions{Offset: true}, v)
	if err == nil && kind == record.Record {
		f(v)
	}
}

// fingerprintAt returns the identity of the record at a log offset, or the zero value if there is none.
func (r logReader) fingerprintAt(offset int64) (a recordFingerprint) {
	r.withRecord(offset, math.MaxInt, func(v *record.View) { a = recordFingerprintOf(v) })
	return a
}

// offsetAtTime returns the offset of a record shortly before the first one that was stored at the time, ms, or later.
func (r logReader) offsetAtTime(time int64) int64 {
	const closeEnough = 64 << 10
	found := r.FirstOffset()
	for low, high := found, r.End(); high-low > closeEnough; {
		middle := low + (high-low)/2
		var head record.View
		r.withRecord(r.nextRecordOffset(middle), math.MaxInt, func(v *record.View) {
			head = *v
			head.Topic, head.Body, head.Properties = bytes.Clone(v.Topic), nil, nil
		})
		if head.Size == 0 || head.StoreTimestamp >= time || head.PhysicalOffset >= high {
			high = middle
			continue
		}
		low = head.PhysicalOffset
		if r.isInConsumeQueue(&head) { // else it may be a part of some message's body
			found = low
		}
	}
	return found
}

// nextRecordOffset returns the first offset after a given one at which a valid record seems to begin, or -1.
func (r logReader) nextRecordOffset(offset int64) int64 {
	for limit := 4 << 10; limit <= 64<<20; limit *= 4 {
		b, release, err := r.View(offset, limit)
		if err != nil {
			break
		}
		skip, found := record.Next(b, offset)
		release()
		if found {
			return offset + int64(skip)
		}
		if len(b) < limit { // the end of the file, or of the log
			return offset + int64(len(b))
		}
	}
	return -1
}
