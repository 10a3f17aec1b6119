package commitlog

import "github.com/tandemlog/tandem/services/storage/internal/commitlog/overwrite"

// Overwrite replaces the bytes from offset on, below End and in one file, durably. The old bytes are kept under repair/, where all kept
// ranges together may take keep bytes. After a crash the log has the old bytes or, after the next start, the new ones; no reader sees a
// mixture. Errors that change nothing: ErrOutOfRange, overwrite.ErrFull, vfs.ErrNoSpace, mappedfile.ErrBusy (readers kept their views). Of others see Err.
func (l *Log) Overwrite(offset int64, data []byte, keep int64) (overwrite.Result, error) {
	l.lockFlush()
	defer l.flushMu.Release()
	err := l.usable()
	if err == nil {
		err = l.flush()
	}
	if err != nil {
		return overwrite.Result{}, err
	}
	r := overwrite.Repair{From: offset, To: offset + int64(len(data)), Data: data}
	f := l.queue.Find(offset)
	if f == nil || r.To > f.End() || r.To > l.Flushed().Load() {
		return overwrite.Result{}, ErrOutOfRange.With("offset", offset).With("to", r.To).
			With("first", l.FirstOffset()).With("end", l.End())
	}
	d, fatal, err := l.writer.Overwrite(f, r, keep)
	if fatal {
		err = l.fail(err)
	}
	return d, err
}
