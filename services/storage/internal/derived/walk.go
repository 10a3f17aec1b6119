package derived

import (
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/internal/lite/liteexpiry"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/lite"
)

const (
	header         = 8  // size and magic, bytes
	physicalOffset = 28 // where a record holds its own log offset
)

var strict = record.CheckOptions{CRC: true, Offset: true}

// withoutCRC is for records that this process has just made, whose checksums need no check.
var withoutCRC = record.CheckOptions{Offset: true}

func (d *Dispatcher) fileEnd(at int64) int64 {
	size := d.log.FileSize()
	return at - at%size + size
}

// viewTo returns the log from at on, up to to, the end of at's file and limit bytes; nothing at to.
func (d *Dispatcher) viewTo(at, to int64, limit int64) ([]byte, func(), error) {
	n := min(limit, to-at, d.fileEnd(at)-at)
	if n <= 0 {
		return nil, func() {}, nil
	}
	b, release, err := d.log.View(at, int(n))
	if err != nil {
		return nil, nil, fmt.Errorf("read log at %d: %w", at, err)
	}
	if int64(len(b)) < n {
		release()
		return nil, nil, errTruncated.With("offset", at).With("readable", to).With("end", at+int64(len(b)))
	}
	return b[:n], release, nil
}

// step walks over one window of the log and returns what Readable must reach for the next one.
func (d *Dispatcher) step(to int64) (need int64, err error) {
	if first := d.log.FirstOffset(); d.pos < first {
		d.o.Log.Warn("the log begins behind what is dispatched", slog.Int64("dispatched", d.pos), slog.Int64("first", first))
		d.pos = first
	}
	if d.pos >= to {
		return d.pos + 1, nil
	}
	limit := int64(window)
	for {
		from := d.pos
		b, release, err := d.viewTo(d.pos, to, limit)
		if err != nil && d.pos < d.log.FirstOffset() { // the file went just now
			return d.pos, nil
		}
		if err != nil {
			return 0, err
		}
		need, err = d.walk(b, to, d.log.OwnFrom()) // While b is held, no truncation can change its bytes.
		release()
		if err != nil || d.pos != from || need > to || need <= d.pos+limit {
			return need, err
		}
		limit = need - d.pos // one record larger than the window
	}
}

// boundary returns the end of the last complete record at or below the log offset to, where the log may have been truncated inside
// a record. Records do not cross files, so one is known to begin at the start of to's file.
func (d *Dispatcher) boundary(to int64) (int64, error) {
	at := max(to-to%d.log.FileSize(), d.log.FirstOffset())
	for limit := int64(window); at < to; {
		b, release, err := d.viewTo(at, to, limit)
		if err != nil {
			return 0, err
		}
		n, end := d.completeRecords(b, at)
		release()
		at += n
		if end || at-n+limit >= to {
			return at, nil
		}
		if n > 0 {
			limit = window
		} else {
			limit *= 2 // one record, or damage, larger than that
		}
	}
	return at, nil
}

// completeRecords returns how many bytes of b, which begins at offset at, are complete records; end: nothing was written behind them.
func (d *Dispatcher) completeRecords(b []byte, at int64) (n int64, end bool) {
	for len(b) > 0 {
		size, kind, err := record.CheckView(b, at+n, record.CheckOptions{Offset: true}, &d.view)
		if err != nil {
			next, ok := record.Next(b, at+n)
			if !ok {
				return n, false
			}
			size = next
		} else if kind == record.End {
			return n, true
		}
		n += int64(size)
		b = b[size:]
	}
	return n, false
}

// walk dispatches the complete records of b, which begins at pos; from ownFrom on they are this process's. It returns the log
// offset that must be readable to go on.
func (d *Dispatcher) walk(b []byte, to, ownFrom int64) (need int64, err error) {
	for len(b) > 0 {
		if want := d.declaredSize(b); want > int64(len(b)) {
			return d.pos + want, nil
		}
		how := strict
		if d.pos >= ownFrom {
			how = withoutCRC
		}
		size, kind, err := record.CheckView(b, d.pos, how, &d.view)
		switch {
		case d.isFileSizeMismatch(err):
			return 0, ErrFileSize.With("offset", d.pos).With("rest_of_file", d.fileEnd(d.pos)-d.pos)
		case err != nil || kind == record.End:
			if need, crossing := d.crossesFile(b, to); need > 0 || crossing != nil {
				return need, crossing
			}
			return d.skipDamage(to, err)
		case kind == record.Record && d.tooLong(size):
			return 0, ErrFileSize.With("offset", d.pos).With("record", size).With("rest_of_file", d.fileEnd(d.pos)-d.pos)
		case kind == record.Blank:
			if d.pos+int64(size) != d.fileEnd(d.pos) {
				if d.o.ForeignFiles {
					return 0, ErrFileSize.With("offset", d.pos).With("filler", size).With("rest_of_file", d.fileEnd(d.pos)-d.pos)
				}
				return d.skipDamage(to, &record.CorruptError{
					Offset: d.pos, Field: "blankSize", Want: d.fileEnd(d.pos) - d.pos, Got: int64(size),
				})
			}
		default:
			back, err := d.gather()
			if err != nil {
				return 0, err
			}
			if back != none {
				return d.goBack(back)
			}
		}
		d.pos += int64(size)
		b = b[size:]
	}
	return d.pos + 1, nil
}

// declaredSize returns the size that the record at b claims, if that is plausible; otherwise the number of bytes that
// are there.
func (d *Dispatcher) declaredSize(b []byte) int64 {
	room := d.fileEnd(d.pos) - d.pos
	if len(b) < header {
		return min(header, room)
	}
	size := int64(int32(binary.BigEndian.Uint32(b)))
	switch binary.BigEndian.Uint32(b[4:]) {
	case record.MagicV1, record.MagicV2:
		if size > room || (len(b) >= physicalOffset+8 && !d.hasOwnOffset(b)) {
			return 0
		}
	case record.MagicBlank:
		if size != room {
			return 0
		}
	default:
		return 0
	}
	return size
}

// hasOwnOffset reports whether the record's PHYSICALOFFSET is the dispatcher's position.
func (d *Dispatcher) hasOwnOffset(b []byte) bool {
	return int64(binary.BigEndian.Uint64(b[physicalOffset:])) == d.pos
}

// gather hands the record in d.view to the queues.
func (d *Dispatcher) gather() (back int64, err error) {
	v := &d.view
	if !record.Queued(v.SysFlag) {
		return none, nil
	}
	if v.SysFlag&record.SysFlagInnerBatch != 0 {
		d.queues.Skip(v.Topic, true, d.pos+int64(v.Size))
		return none, nil
	}
	light, others := v.LightUnits()
	if others {
		d.queues.Skip(v.Topic, false, d.pos+int64(v.Size))
	}
	code := v.TagsCode(d.o.DelayLevels)
	if string(v.Topic) == liteexpiry.Topic {
		d.queues.GatherExpiry(d.pos, v.Body)
	}
	for _, u := range light {
		if lite.IsQueueName(u.Queue) {
			unit := queue.Unit{LogOffset: d.pos, Size: v.Size, TagsCode: code}
			d.queues.GatherLite(u.Queue, u.Offset, unit, v.StoreTimestamp)
			continue
		}
		back, err := d.queues.Gather(u.Queue, 0, u.Offset, d.pos, v.Size, code)
		if errdefs.ClassOf(err) == errdefs.InvalidArgument {
			d.reportUnfit(err)
		} else if err != nil || back != none {
			return back, err
		}
	}
	back, err = d.queues.Gather(v.Topic, v.QueueID, v.QueueOffset, d.pos, v.Size, code)
	if err != nil {
		if errdefs.ClassOf(err) != errdefs.InvalidArgument {
			return none, fmt.Errorf("gather unit of record at %d: %w", d.pos, err)
		}
		d.reportUnfit(err)
		return none, nil
	}
	if back == none {
		if d.o.Observe != nil {
			d.o.Observe(d.pos, v)
		}
		d.gathered++
		d.storeTime = v.StoreTimestamp
	}
	return back, nil
}

func (d *Dispatcher) reportUnfit(err error) {
	if !d.isFirstReport() {
		return
	}
	add(d.metrics.skipped, int64(d.view.Size))
	if d.shouldLog() {
		d.o.Log.Error("message fits into no queue and cannot be consumed",
			slog.Int64("offset", d.pos), slog.Any("error", err), slog.Int64("so_far", d.damageCount))
	}
}

// goBack reads the log again for a queue that is short.
func (d *Dispatcher) goBack(back int64) (int64, error) {
	d.o.Log.Warn("queue is short, the log is read again", slog.String("topic", string(d.view.Topic)),
		slog.Int("queue", int(d.view.QueueID)), slog.Int64("queue_offset", d.view.QueueOffset),
		slog.Int64("offset", d.pos), slog.Int64("read_from", back))
	add(d.metrics.rewinds, 1)
	d.pos, d.storeTime = max(back, d.log.FirstOffset()), 0
	return d.pos, d.commit()
}

// isFirstReport reports whether no damage was reported at pos before, and counts it. A rewind passes places again.
func (d *Dispatcher) isFirstReport() bool {
	if d.pos <= d.reported {
		return false
	}
	d.reported = d.pos
	add(d.metrics.bad, 1)
	return true
}

// recordAt reports whether a record could begin at a log offset.
func (d *Dispatcher) recordAt(at int64) (bool, error) {
	b, release, err := d.viewTo(at, d.log.Written().Load(), physicalOffset+8)
	if err != nil {
		return false, err
	}
	defer release()
	if len(b) < header {
		return true, nil // too few bytes to decide
	}
	if magic := binary.BigEndian.Uint32(b[4:]); magic != record.MagicV1 && magic != record.MagicV2 {
		return magic == record.MagicBlank, nil
	}
	return len(b) < physicalOffset+8 || int64(binary.BigEndian.Uint64(b[physicalOffset:])) == at, nil
}

// badSpot is a place where no valid record begins.
type badSpot struct {
	at       int64 // none: there is no such place now
	searched int64 // no valid record begins before this
	isNew    bool  // met for the first time
	logged   bool  // it was logged
}

// shouldLog reports whether to log one more damaged place: the first ones, then fewer and fewer.
func (d *Dispatcher) shouldLog() bool {
	d.damageCount++
	return d.damageCount <= 16 || d.damageCount&(d.damageCount-1) == 0
}

// skipDamage looks for a valid record after the bad one at pos and goes there. Without one it stays.
func (d *Dispatcher) skipDamage(to int64, cause error) (need int64, err error) {
	if end := d.log.Written().Load(); end < to {
		return 0, errTruncated.With("offset", d.pos).With("end", end)
	}
	if d.bad.at != d.pos {
		d.bad = badSpot{at: d.pos, searched: d.pos, isNew: d.isFirstReport()}
		if cause == nil {
			cause = errors.New("no record, only zeros")
		}
		if d.bad.logged = d.bad.isNew && d.shouldLog(); d.bad.logged {
			d.o.Log.Error("bad record in the log; scrub this node and repair it from another",
				slog.Int64("offset", d.pos), slog.Any("error", cause), slog.Int64("so_far", d.damageCount))
		}
	}
	next, err := d.findValid(to)
	if err != nil {
		return 0, err
	}
	if next == none {
		if d.bad.isNew { // The next message, which lets OnDamage be called, may be far off.
			d.suspect(d.pos)
		}
		return to + 1, nil
	}
	if d.bad.logged {
		d.o.Log.Warn("bad record passed over", slog.Int64("offset", d.pos), slog.Int64("next", next))
	}
	if d.bad.isNew {
		add(d.metrics.skipped, next-d.pos)
		if d.o.OnDamage != nil {
			d.o.OnDamage(d.pos, next)
		}
	}
	d.pos, d.bad = next, badSpot{at: none}
	return next, nil
}

func (d *Dispatcher) suspect(offset int64) {
	if d.o.OnSuspect != nil {
		d.o.OnSuspect(offset)
	}
}

// findValid searches [bad.searched, to) for the first valid record after pos.
func (d *Dispatcher) findValid(to int64) (int64, error) {
	for at := d.bad.searched; at < to; {
		end := d.fileEnd(at)
		b, release, err := d.viewTo(at, to, end-at)
		if err != nil {
			return none, err
		}
		skip, ok := 0, at != d.pos && isValidRecord(b, at)
		if !ok {
			skip, ok = record.Next(b, at)
		}
		n := int64(len(b))
		release()
		if ok {
			return at + int64(skip), nil
		}
		// A record whose end is not readable yet may be valid when more is.
		d.bad.searched = max(d.bad.searched, at+n-maxRecord)
		at += n
		if at != end {
			break
		}
		d.bad.searched = at
	}
	return none, nil
}

// maxRecord is the length of the longest record that is looked for behind a bad one, bytes.
const maxRecord = 5 << 20

func isValidRecord(b []byte, at int64) bool {
	size, kind, err := record.Check(b, at, strict)
	return err == nil && size > 0 && kind == record.Record
}
