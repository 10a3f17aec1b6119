package check

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"sort"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue"
)

const (
	chunkSize    = 1 << 20
	probeSize    = 4 << 10
	progressStep = 64 << 10  // bytes between two reports of progress
	maxRecord    = 128 << 20 // no record is longer, bytes
	posMagic     = 4
	posOffset    = 28 // where a record holds its own log offset
	headerSize   = posOffset + 8
)

// Options configure WalkRecords.
type Options struct {
	// From is the start of a file, To where the log ends for this walk.
	From, To int64
	// LogMayEndEarly says that the log may end before To; the caller judges the bytes after its last valid record.
	// Otherwise those bytes are damage, unless they are a record that reaches beyond To.
	LogMayEndEarly bool
	// Queues, unless nil, are compared with the records. DelayLevels are the delay levels of their units.
	Queues      Queues
	DelayLevels record.DelayLevels
	// FromLogStart says that From is the log's first offset, so that every unit must have its record.
	FromLogStart bool
	// DispatchedEnd is the log offset up to which every record must have its unit.
	DispatchedEnd int64
	// OnFinding is called with each finding; an error ends the walk.
	OnFinding func(Finding) error
	// OnProgress, where it is not nil, is called at the start and every 64 KiB with the offset of the walk.
	OnProgress func(offset int64)

	// unitPointsToOwnRecord judges a unit of a light queue, which may point beyond To. With nil those are not compared.
	unitPointsToOwnRecord func(ctx context.Context, q Queue, queueOffset int64, u queue.Unit) (bool, error)
}

// Result is what WalkRecords has seen.
type Result struct {
	End int64 // the log offset after the last valid record
	// TailFinding describes the non-zero bytes after End, with Options.LogMayEndEarly. Its kind is 0 if there are none.
	TailFinding    Finding
	TailRecordSize int64 // the size in the record header at which TailFinding begins, or 0

	RecordCount         int64
	UnitsCompared       int64 // how many units were compared
	UndispatchedRecords int64 // records after DispatchedEnd: they need no unit yet
}

// WalkRecords checks every record of [From, To), and its unit.
func WalkRecords(ctx context.Context, log Log, o Options) (Result, error) {
	w := &walk{
		log: log, opts: o, offset: o.From,
		buffer:       readBuffer{log: log, endOffset: o.To, readAhead: chunkSize},
		lookupBuffer: readBuffer{log: log, endOffset: o.To, readAhead: probeSize},
	}
	w.result.End = o.From
	if o.Queues != nil {
		w.matcher = newMatcher(w)
	}
	if err := w.run(ctx); err != nil {
		return w.result, err
	}
	if w.matcher != nil {
		if err := w.matcher.checkRemainingUnits(ctx); err != nil {
			return w.result, err
		}
	}
	return w.result, nil
}

// walk is the state of one pass over the log's records.
type walk struct {
	log                Log
	opts               Options
	result             Result
	offset             int64
	buffer             readBuffer
	lookupBuffer       readBuffer
	currentRecord      record.View
	pendingDamage      []Finding // bad records that no valid one has followed yet
	reportedDamage     []Finding // the reported ranges, sorted by offset
	matcher            *unitMatcher
	nextProgressOffset int64 // progress is due from this offset on
	// shouldStopAfter, unless nil, is called for every record and damaged range that was passed; true ends the walk.
	shouldStopAfter func(start, end int64) bool
}

func (w *walk) run(ctx context.Context) error {
	for w.offset < w.opts.To {
		if w.opts.OnProgress != nil && w.offset >= w.nextProgressOffset {
			w.nextProgressOffset = w.offset + progressStep
			w.opts.OnProgress(w.offset)
		}
		from := w.offset
		size, kind, bad, err := w.checkCurrent(ctx)
		switch {
		case err != nil:
			return err
		case bad == nil && kind == record.Record:
			err = w.acceptRecord(ctx, size)
		case bad == nil && kind == record.Blank:
			w.offset = fileEnd(w.log, w.offset)
			if err = w.reportPendingDamage(); err == nil {
				w.result.End = w.offset
			}
		case bad == nil && fileEnd(w.log, w.offset)-w.offset < record.BlankSize:
			w.offset = fileEnd(w.log, w.offset)
		default:
			var done bool
			if done, err = w.skipDamage(ctx, bad); done {
				return err
			}
		}
		if err != nil || w.shouldStopAfter != nil && w.shouldStopAfter(from, w.offset) {
			return err
		}
	}
	return w.finishAtTail(ctx, Finding{}, 0)
}

// checkCurrent checks the bytes at the walk's offset.
func (w *walk) checkCurrent(ctx context.Context) (size int64, kind record.Kind, bad *record.CorruptError, err error) {
	room := w.buffer.remainingInFile(w.offset)
	b, err := w.buffer.peek(ctx, w.offset, min(room, headerSize))
	if err != nil {
		return 0, 0, nil, err
	}
	n := room
	if len(b) >= record.BlankSize {
		rest := fileEnd(w.log, w.offset) - w.offset
		declared := int64(int32(binary.BigEndian.Uint32(b)))
		switch magic := binary.BigEndian.Uint32(b[posMagic:]); {
		case magic == record.MagicBlank && declared != rest:
			return 0, 0, &record.CorruptError{Offset: w.offset, Field: "blankSize", Want: rest, Got: declared}, nil
		case magic == record.MagicBlank:
			return rest, record.Blank, nil, nil
		case len(b) < headerSize:
		case magic != record.MagicV1 && magic != record.MagicV2:
			n = headerSize // The header is enough to show that no record begins here.
		case !isRecordHeader(b, w.offset):
			at := int64(binary.BigEndian.Uint64(b[posOffset:]))
			return 0, 0, &record.CorruptError{Offset: w.offset, Field: "physicalOffset", Want: w.offset, Got: at}, nil
		case declared > room || declared > maxRecord:
			return 0, 0, &record.CorruptError{Offset: w.offset, Field: "totalSize", Want: room, Got: declared}, nil
		default:
			n = max(declared, headerSize)
		}
	}
	if b, err = w.buffer.peek(ctx, w.offset, n); err != nil {
		return 0, 0, nil, err
	}
	got, kind, cerr := record.CheckView(b, w.offset, record.CheckOptions{CRC: true, Offset: true}, &w.currentRecord)
	if cerr != nil && !errors.As(cerr, &bad) {
		return 0, 0, nil, cerr
	}
	return int64(got), kind, bad, nil
}

// isRecordHeader reports whether a header has the magic of a record, and names the given log offset.
func isRecordHeader(b []byte, offset int64) bool {
	magic := binary.BigEndian.Uint32(b[posMagic:])
	return (magic == record.MagicV1 || magic == record.MagicV2) &&
		int64(binary.BigEndian.Uint64(b[posOffset:])) == offset
}

// acceptRecord counts the valid record in w.currentRecord, checks its unit, and moves past it.
func (w *walk) acceptRecord(ctx context.Context, size int64) error {
	if err := w.reportPendingDamage(); err != nil {
		return err
	}
	w.result.RecordCount++
	if w.matcher != nil {
		if err := w.matcher.checkRecord(ctx, w.offset, &w.currentRecord); err != nil {
			return err
		}
	}
	w.offset += size
	w.result.End = w.offset
	return nil
}

// reportPendingDamage reports the bad records that a valid one has followed.
func (w *walk) reportPendingDamage() error {
	for _, f := range w.pendingDamage {
		if err := w.opts.OnFinding(f); err != nil {
			return err
		}
	}
	w.reportedDamage = append(w.reportedDamage, w.pendingDamage...)
	w.pendingDamage = w.pendingDamage[:0]
	return nil
}

// isInReportedDamage reports whether offset lies in a range that was reported.
func (w *walk) isInReportedDamage(offset int64) bool {
	i := sort.Search(len(w.reportedDamage), func(i int) bool { return w.reportedDamage[i].End > offset })
	return i < len(w.reportedDamage) && w.reportedDamage[i].Offset <= offset
}

// skipDamage moves to the next valid record. done says that there is none.
func (w *walk) skipDamage(ctx context.Context, bad *record.CorruptError) (done bool, err error) {
	f := Finding{Kind: BadRecord, Offset: w.offset, Detail: "no record, only zeros"}
	from := w.offset + 1
	if bad != nil {
		f.FaultyField, f.Detail = bad.Field, bad.Error()
		if f.RecordSize, err = w.declaredSize(ctx); err != nil {
			return true, err
		}
		if bad.Size > 0 && bad.Field != "physicalOffset" {
			from = w.offset + int64(bad.Size)
			if ok, err := w.looksLikeRecord(ctx, from); ok || err != nil {
				f.End = from
				w.pendingDamage = append(w.pendingDamage, f)
				w.offset = from
				return false, err
			}
		}
	}
	next, ok, last, err := w.findNextRecord(ctx, from)
	if err != nil {
		return true, err
	}
	if !ok {
		if bad != nil {
			last = max(last, w.offset+1)
		}
		return true, w.finishAtTail(ctx, f, last)
	}
	f.End = next
	w.pendingDamage = append(w.pendingDamage, f)
	w.offset = next
	return false, nil
}

// looksLikeRecord reports whether a record seems to begin at offset, so that the one before it is as long as it says.
func (w *walk) looksLikeRecord(ctx context.Context, offset int64) (bool, error) {
	if offset == fileEnd(w.log, w.offset) {
		return offset < w.opts.To, nil
	}
	b, err := w.lookupBuffer.peek(ctx, offset, headerSize)
	if err != nil || len(b) < record.BlankSize {
		return false, err
	}
	return binary.BigEndian.Uint32(b[posMagic:]) == record.MagicBlank || len(b) == headerSize && isRecordHeader(b, offset), nil
}

// finishAtTail ends the walk where no valid record follows. last is the end of the non-zero bytes there.
func (w *walk) finishAtTail(ctx context.Context, f Finding, last int64) error {
	declared, err := w.declaredSize(ctx)
	if err != nil {
		return err
	}
	if w.offset < w.opts.To && (declared == 0 || w.opts.LogMayEndEarly || w.offset+declared <= w.opts.To) {
		f.End = w.opts.To
		w.pendingDamage = append(w.pendingDamage, f)
	}
	if !w.opts.LogMayEndEarly || len(w.pendingDamage) == 0 {
		return w.reportPendingDamage()
	}
	w.result.TailFinding = w.pendingDamage[0]
	w.result.TailFinding.End = max(last, w.result.TailFinding.Offset)
	if len(w.pendingDamage) == 1 {
		w.result.TailRecordSize = declared
	}
	return nil
}

// declaredSize returns the size in the header of a record at the walk's offset, which may be incomplete, or 0.
func (w *walk) declaredSize(ctx context.Context) (int64, error) {
	if w.offset >= w.opts.To {
		return 0, nil
	}
	b, err := w.lookupBuffer.peek(ctx, w.offset, record.BlankSize)
	if err != nil {
		return 0, err
	}
	if len(b) < record.BlankSize {
		return record.BlankSize, nil
	}
	magic := binary.BigEndian.Uint32(b[posMagic:])
	size := int64(int32(binary.BigEndian.Uint32(b)))
	if magic != record.MagicV1 && magic != record.MagicV2 ||
		size < headerSize || size > fileEnd(w.log, w.offset)-w.offset {
		return 0, nil
	}
	return size, nil
}

// magicPrefix is what the magics of both versions begin with.
var magicPrefix = []byte{0xDA, 0xA3, 0x20}

// findNextRecord looks for a valid record from an offset on. last is the end of the non-zero bytes before it.
func (w *walk) findNextRecord(ctx context.Context, from int64) (next int64, ok bool, last int64, err error) {
	for at := from; at < w.opts.To; {
		end := at + w.buffer.remainingInFile(at)
		b, err := w.buffer.peek(ctx, at, chunkSize)
		if err != nil {
			return 0, false, 0, err
		}
		if n := len(bytes.TrimRight(b, "\x00")); n > 0 {
			last = at + int64(n)
		}
		for i := 0; ; i++ {
			j := bytes.Index(b[i:], magicPrefix)
			if j < 0 {
				break
			}
			i += j
			start := at + int64(i) - posMagic
			if start < from || start < at-at%w.log.FileSize() {
				continue
			}
			if ok, err := w.isValidRecordAt(ctx, start); ok || err != nil {
				return start, ok, last, err
			}
		}
		at += int64(len(b))
		if at < end {
			at -= int64(len(magicPrefix)) - 1
		}
	}
	return 0, false, last, nil
}

// isValidRecordAt reports whether a valid record begins at offset.
func (w *walk) isValidRecordAt(ctx context.Context, offset int64) (bool, error) {
	var v record.View
	return w.decodeRecordAt(ctx, offset, &v)
}

// verifyQueueStart returns offset when a valid record of q with queue offset 0 begins there, else 0.
func (w *walk) verifyQueueStart(ctx context.Context, q Queue, offset int64) (int64, error) {
	if offset >= w.opts.To {
		return 0, nil
	}
	var v record.View
	ok, err := w.decodeRecordAt(ctx, offset, &v)
	if !ok || !record.Queued(v.SysFlag) || v.QueueOffset != 0 || v.QueueID != q.ID() || string(v.Topic) != q.Topic() {
		return 0, err
	}
	return offset, nil
}

// decodeRecordAt is isValidRecordAt, and decodes a valid record into v, which is valid until the next probe.
func (w *walk) decodeRecordAt(ctx context.Context, offset int64, v *record.View) (bool, error) {
	b, err := w.lookupBuffer.peek(ctx, offset, headerSize)
	if err != nil || len(b) < headerSize || !isRecordHeader(b, offset) {
		return false, err
	}
	size := int64(int32(binary.BigEndian.Uint32(b)))
	if size < headerSize || size > w.lookupBuffer.remainingInFile(offset) || size > maxRecord {
		return false, nil
	}
	if b, err = w.lookupBuffer.peek(ctx, offset, size); err != nil {
		return false, err
	}
	_, kind, cerr := record.CheckView(b, offset, record.CheckOptions{CRC: true, Offset: true}, v)
	return cerr == nil && kind == record.Record, nil
}
