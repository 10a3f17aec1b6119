package recovery

import (
	"fmt"
	"math"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/internal/mappedfile"
)

// BadRecord is a damaged range of the log that a valid record follows.
type BadRecord struct {
	Offset int64 // where the bad record begins
	Next   int64 // where the next valid record begins
	Err    error // *record.CorruptError; nil: zeros
}

// Result is what Find found.
type Result struct {
	End    int64 // first byte not accepted
	Stamp  int64 // store timestamp of the last record, ms; 0: none was seen
	Damage []BadRecord
	// Clean: nothing after End needs to be looked at.
	Clean bool
}

func checks() record.CheckOptions {
	return record.CheckOptions{CRC: true, Offset: true, FileEnd: true}
}

// FirstStamp returns the store timestamp, ms, of the record that a file begins with; false when none does.
func FirstStamp(f *mappedfile.File) (int64, bool) {
	var v record.View
	ok := false
	f.Load(0, record.BlankSize, 0)
	size := min(declaredSize(f, f.Start()), f.End()-f.Start()) // It may be damaged.
	f.Load(0, min(size, 2*record.DefaultMaxBody), 0)
	mappedfile.Guard([]*mappedfile.File{f}, func() {
		_, kind, err := record.CheckView(f.BytesFrom(0, size), f.Start(), checks(), &v)
		ok = err == nil && kind == record.Record
	})
	return v.StoreTimestamp, ok
}

// Slack is what RocketMQ takes off a checkpoint's time, ms.
const Slack = 3000

// Hints is what is known of a log before it is read.
type Hints struct {
	Clean      bool  // the last stop was clean
	SameBoot   bool  // the machine has not gone down since
	HasFlushed bool  // Flushed is known
	Flushed    int64 // offset below which the log is durable
	WriteLimit int64 // offset after which nothing was written; 0: not known
	OnDisk     int64 // records of this store timestamp, ms, are durable in log and queues
}

// Find finds the end of a log, and says from which file on it has looked.
func Find(files []*mappedfile.File, k Hints) (w Result, from int) {
	trusted, holesFrom := int64(-1), int64(noHoles)
	if k.Clean && k.HasFlushed {
		trusted = k.Flushed // a clean stop of our own has left nothing after it
	}
	if !k.Clean && !k.SameBoot && k.HasFlushed {
		holesFrom = k.Flushed
	}
	from = firstFileToScan(files, k)
	w = walkFrom(files, from, trusted, holesFrom, k.WriteLimit)
	if k.HasFlushed && w.End < k.Flushed && w.End == files[from].Start() && from > 0 {
		// A disk that has lost what it had called durable may have lost more than this file had.
		from = 0
		w = walkFrom(files, from, -1, noHoles, 0)
	}
	return w, from
}

// firstFileToScan chooses the file whose records are looked at first; those before it are known to be durable. The last
// flush that Tandem recorded says it to the byte; without one the rules are RocketMQ's: after a clean stop the last
// file that has records, after a crash the last one whose first record is older than what log and queues had on disk.
func firstFileToScan(files []*mappedfile.File, k Hints) int {
	for i := len(files) - 1; i > 0; i-- {
		if k.HasFlushed {
			if files[i].Start() <= k.Flushed {
				return i
			}
			continue
		}
		stamp, ok := FirstStamp(files[i])
		if ok && (k.Clean || stamp != 0 && stamp <= k.OnDisk-Slack) {
			return i
		}
	}
	return 0
}

// noHoles is the value of holesFrom if every byte was written.
const noHoles = math.MaxInt64

// walkFrom goes from record to record, from the start of files[from] on. If the log ends at trusted, nothing follows,
// as after a clean stop; -1 trusts no offset. From holesFrom on, a crash of the machine may have left holes, and the
// first hole is the end. For writeLimit, see Hints.
func walkFrom(files []*mappedfile.File, from int, trusted, holesFrom, writeLimit int64) Result {
	w := walk{
		files: files, i: from, holesFrom: holesFrom, writeLimit: writeLimit, Result: Result{End: files[from].Start()},
	}
	mappedfile.Guard(files, func() { w.run(trusted) })
	return w.Result
}

// run continues at End. It may be called again after it was interrupted.
func (w *walk) run(trusted int64) {
	var v record.View
	for w.i < len(w.files) {
		f := w.files[w.i]
		size, kind, err := record.CheckView(f.Bytes()[w.End-f.Start():], w.End, checks(), &v)
		switch {
		case err == nil && kind == record.Record:
			w.Stamp = v.StoreTimestamp
			w.move(w.End + int64(size))
		case err == nil && kind == record.Blank:
			w.move(f.End())
		case err == nil && w.End == trusted:
			w.Clean = true
			return
		case !w.skip(err):
			return
		}
	}
	w.Clean = true
}

// walk is at End, which files[i] holds.
type walk struct {
	Result
	files      []*mappedfile.File
	i          int
	holesFrom  int64
	writeLimit int64
}

func (w *walk) move(to int64) {
	w.End = to
	if to == w.files[w.i].End() {
		w.i++
	}
}

// skip moves past bytes that are no record, if a valid record follows. A rest too small for a blank record is no
// damage.
func (w *walk) skip(bad error) bool {
	if w.End >= w.holesFrom {
		return false
	}
	f := w.files[w.i]
	n, ok := record.Next(bytesAfterEnd(f, w.End, w.writeLimit), w.End)
	next, i := w.End+int64(n), w.i
	for !ok && i+1 < len(w.files) && (w.End >= w.writeLimit || w.files[i+1].Start() < w.writeLimit) {
		i++
		next, ok = firstValid(w.files[i])
	}
	if !ok || next > w.holesFrom && Unfinished(f, w.End) > w.holesFrom { // A slave's flush may end within a record.
		return false
	}
	if bad != nil || f.End()-w.End >= record.BlankSize || next != f.End() {
		w.Damage = append(w.Damage, BadRecord{Offset: w.End, Next: next, Err: bad})
	}
	w.End, w.i = next, i
	return true
}

// bytesAfterEnd returns the bytes of f from the end of the records up to writeLimit, after which there are only zeros.
// An end beyond that limit means that another program has written the log.
func bytesAfterEnd(f *mappedfile.File, end, writeLimit int64) []byte {
	to := f.End()
	if end < writeLimit {
		to = min(to, writeLimit)
	}
	from := max(end, f.Start())
	return f.Bytes()[from-f.Start() : max(from, to)-f.Start()]
}

func firstValid(f *mappedfile.File) (int64, bool) {
	if _, ok := FirstStamp(f); ok {
		return f.Start(), true
	}
	n, ok := record.Next(f.Bytes(), f.Start())
	return f.Start() + int64(n), ok
}

// ZeroAfter makes everything after end zeros, durably, so that it can never be taken for records, and returns how many
// bytes that were. Files of zeros stay: RocketMQ makes one ahead, too. For writeLimit, see Hints.
func ZeroAfter(files []*mappedfile.File, end, writeLimit int64) (int64, error) {
	last := end
	for _, f := range files {
		from := max(end, f.Start())
		if from >= f.End() {
			continue
		}
		n := int64(0)
		mappedfile.Guard(files, func() { n = int64(mappedfile.Used(bytesAfterEnd(f, end, writeLimit))) })
		if n == 0 {
			continue
		}
		last = from + n
		clear := f.Zero
		if f.Start() <= end {
			clear = f.Discard // the next record begins there
		}
		if err := clear(from-f.Start(), n); err != nil {
			return 0, fmt.Errorf("truncate torn end: %w", err)
		}
		if err := f.Sync(); err != nil {
			return 0, fmt.Errorf("truncate torn end: %w", err)
		}
	}
	return last - end, nil
}

// ClearFrom makes everything from offset on zeros, durably, without reading it.
func ClearFrom(files []*mappedfile.File, offset int64) error {
	for _, f := range files {
		if f.End() <= offset {
			continue
		}
		from, to := max(offset, f.Start()), f.DataEnd()
		if from >= to {
			continue
		}
		err := f.Zero(from-f.Start(), to-from)
		if err == nil {
			err = f.Sync()
		}
		if err != nil {
			return fmt.Errorf("clear the log from %d on: %w", from, err)
		}
	}
	return nil
}

// Unfinished returns the first offset that does not lie inside of the record that begins at end, in f. A slave may have
// stopped anywhere below it.
func Unfinished(f *mappedfile.File, end int64) int64 {
	if f == nil {
		return end
	}
	size := int64(record.BlankSize)
	if f.End()-end >= size {
		size = max(size, declaredSize(f, end))
	}
	return min(end+size, f.End()+1)
}

// Unreadable returns how many bytes the disk cannot read at end, in f, where a record may have begun; 0: it can.
func Unreadable(f *mappedfile.File, end int64) int64 {
	if f == nil || f.End()-end < record.BlankSize {
		return 0
	}
	n := min(max(declaredSize(f, end), record.BlankSize), f.End()-end)
	if f.Unreadable(end-f.Start(), n) == nil {
		return 0
	}
	return n
}

// declaredSize returns the size in the header of a record at an offset. f must have room for a blank record there.
func declaredSize(f *mappedfile.File, at int64) int64 {
	f.Touch(at-f.Start(), record.BlankSize)
	return int64(record.Claims(f.BytesFrom(at-f.Start(), record.BlankSize)))
}

// CompleteRecords returns how many bytes of b are complete records. b begins where a record does, at log offset at.
func CompleteRecords(b []byte, at int64) int {
	n := 0
	for n < len(b) {
		size, kind, err := record.Check(b[n:], at+int64(n), record.CheckOptions{Offset: true})
		if err == nil && kind != record.End {
			n += size
			continue
		}
		skip, ok := record.Next(b[n:], at+int64(n))
		if !ok {
			break
		}
		n += skip
	}
	return n
}
