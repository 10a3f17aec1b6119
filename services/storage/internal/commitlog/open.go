package commitlog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"strings"
	"time"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/identity"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/mappedfile"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog/checkpoint"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog/overwrite"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog/recovery"
)

// maxReports bounds the log lines about bad records.
const maxReports = 20

// Recovery is what Open found.
type Recovery struct {
	Clean          bool  // the log was closed in order
	SameBoot       bool  // the abort file had our boot id: only the process had ended, nothing written was lost
	ScannedFrom    int64 // offset from which records were checked
	FirstOffset    int64
	End            int64
	TruncatedBytes int64 // after End, what was there until the last byte that was not zero
	// Lost is how many durable bytes are missing after End.
	Lost int64
	// Unfinished bounds the record that had begun at End: a slave may have stopped at any offset below it.
	Unfinished int64
	// Rot are bad records with sound ones after them, in order. All is kept.
	Rot []BadRecord
	// CheckpointReadable is Readable as Tandem saved it, at most End; End in a folder that a broker has used since.
	CheckpointReadable int64
	// Foreign are names in the commitlog folder that are no files of the log. They are left alone.
	Foreign []string
	// Taken says that another program than Tandem has used the folder last.
	Taken bool
}

// BadRecord is a stretch of the log without a sound record at its start.
type BadRecord = recovery.BadRecord

// Open takes the folder, finishes a truncation that a crash interrupted, recovers the log and writes the abort file. A folder
// that is only opened and closed keeps every byte of its log, save for what recovery has to truncate. On a full disk the log
// opens too, and takes writes once there is space.
func Open(fsys vfs.FS, root string, o Options) (l *Log, r *Recovery, err error) {
	o = o.withDefaults()
	l = &Log{
		fsys: fsys, root: root, o: o, faulted: make(chan struct{}), kick: syncx.NewWakeup(),
		flushDue: syncx.NewWakeup(),
		flushMu:  syncx.NewLock(), made: -1, unqueued: -1, fetches: newFetches(),
		coldSlots: newColdSlots(halfOfProcessors()),
	}
	l.writer = &overwrite.Writer{FS: fsys, Root: root, Grace: o.Grace, Log: o.Log}
	l.ahead.Store(o.Ahead)
	l.openedAt = time.Now()
	l.bound.span, l.bound.at = o.MaxUnflushedTime, l.openedAt
	if err := durable.MkdirAll(fsys, root); err != nil {
		return nil, nil, fmt.Errorf("open log: %w", err)
	}
	if l.lock, err = durable.Lock(fsys, l.path(lockFile)); err != nil {
		return nil, nil, fmt.Errorf("open log: %w", err)
	}
	if r, err = l.open(); err != nil {
		return nil, nil, errors.Join(fmt.Errorf("open log: %w", err), l.release())
	}
	l.report(r)
	return l, r, nil
}

func (l *Log) report(r *Recovery) {
	l.o.Log.Info("log recovered", "clean", r.Clean, "same_boot", r.SameBoot, "first", r.FirstOffset, "end", r.End,
		"scanned_from", r.ScannedFrom, "cut_bytes", r.TruncatedBytes, "foreign_names", len(r.Foreign))
	if r.Lost > 0 {
		l.o.Log.Error("bytes that were durable are gone", "from", r.End, "bytes", r.Lost)
	}
	for _, b := range r.Rot[:min(len(r.Rot), maxReports)] {
		l.o.Log.Error("bad record with sound ones behind it", "offset", b.Offset, "next", b.Next, "error", b.Err)
	}
	if more := len(r.Rot) - maxReports; more > 0 {
		l.o.Log.Error("more bad records", "count", more)
	}
}

func (l *Log) open() (*Recovery, error) {
	r := &Recovery{}
	abort, err := l.readAbort(r)
	if err != nil {
		return nil, err
	}
	l.queue, err = mappedfile.Open(l.fsys, l.path(logDir), mappedfile.Options{
		FileSize: l.o.FileSize, DefaultSize: defaultFileSize, Mapped: true, Reserve: true,
		Temp: l.path(newFile), Grace: l.o.Grace, Unreadable: l.unreadable,
	})
	if err != nil {
		return nil, err
	}
	if size := l.queue.FileSize(); size > math.MaxInt32 {
		return nil, mappedfile.ErrSize.With("size", size).With("most", math.MaxInt32).
			WithMsg("a blank record cannot close so large a file")
	}
	r.Foreign = l.queue.Foreign()
	if l.cp, err = checkpoint.Open(l.fsys, l.path(checkpointFile), l.o.Now()); err != nil {
		return nil, err
	}
	if end, ours := l.cp.Flushed(); ours && abort == closedAt(end) {
		r.Clean, l.unqueued = true, end
	}
	if strings.Trim(abort, "0123456789") == "" { // a broker wrote it, and puts the times into the checkpoint a minute late
		l.cp.SetWriteLimit(0)
	}
	if err := l.writer.Finish(l.queue); err != nil {
		return nil, err
	}
	if err := l.finishTruncation(); err != nil {
		return nil, err
	}
	if err := l.recover(r); err != nil {
		return nil, err
	}
	l.end = r.End
	l.own.Store(r.End)
	l.marks.Store(newMarks(r.End, r.End, r.CheckpointReadable))
	if l.metrics, err = newMetrics(l.o.Meter, l); err != nil {
		return nil, err
	}
	err = l.cp.Write()
	if err != nil && !vfs.IsScarce(err) {
		return nil, err
	}
	if err == nil {
		l.writeLimit = r.End + writeLimitStep
	}
	if r.Clean || r.SameBoot {
		if err := l.writeAbort(); err != nil && !vfs.IsScarce(err) {
			return nil, err
		}
	} else {
		l.abort = true // keeps its foreign boot id: see MarkComplete
	}
	return r, nil
}

// unreadable reports a part of the log that the disk cannot read; adjacent pages are one part.
func (l *Log) unreadable(err error, from, to int64) {
	if l.lost.Swap(to) == from {
		return
	}
	l.o.Log.Error("a part of the log cannot be read", "from", from, "to", to, "error", err)
	if l.o.Unreadable != nil {
		l.o.Unreadable(from, to)
	}
}

func (l *Log) readAbort(r *Recovery) (string, error) {
	data, err := durable.ReadFile(l.fsys, l.path(abortFile))
	if errors.Is(err, fs.ErrNotExist) {
		r.Clean = true
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("read abort file: %w", err)
	}
	text := string(bytes.TrimSpace(data))
	r.SameBoot = identity.SameRun(text, l.o.BootID)
	return text, nil
}

func (l *Log) writeAbort() error {
	if err := durable.WriteFile(l.fsys, l.path(abortFile), []byte(l.o.BootID+"\n")); err != nil {
		return fmt.Errorf("write abort file: %w", err)
	}
	l.abort = true
	return nil
}

// MarkComplete writes this boot's id into the abort file. After a crash of the machine Open leaves the old id there: a second crash, of
// the process alone, then does not count as harmless. The caller calls MarkComplete once the lost bytes have been fetched again.
func (l *Log) MarkComplete() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	return l.writeAbort()
}

// Close flushes, saves the checkpoint, removes a file that was made ahead and not used and, when clean and nothing is Unqueued, the
// abort file; then it lets go of the folder in any case. After a fault nothing is written and the abort file stays.
func (l *Log) Close(clean bool) error {
	l.mu.Lock()
	again := l.closed.Swap(true)
	l.mu.Unlock()
	if again {
		return nil
	}
	err := l.finish(clean)
	l.marks.Load().close(ErrClosed)
	return errors.Join(err, l.release())
}

func (l *Log) finish(clean bool) error {
	if err := l.Err(); err != nil {
		return nil //nolint:nilerr // Run has returned it
	}
	if err := l.flushAll(context.Background()); err != nil {
		return err
	}
	if l.unqueued >= 0 {
		l.lowerLogics(l.unqueued)
	}
	if err := l.saveCheckpoint(); err != nil || !clean {
		return err
	}
	if f := l.queue.Find(l.end); f != nil {
		if err := f.Settle(); vfs.IsScarce(err) {
			return nil // the abort file stays: the next start has to clear the bytes behind the end
		} else if err != nil {
			return fmt.Errorf("close log: %w", err)
		}
	}
	l.makeMu.Lock()
	made := l.made
	l.makeMu.Unlock()
	if made >= 0 {
		if err := l.queue.RemoveFrom(made, nil); err != nil {
			return fmt.Errorf("close log: %w", err)
		}
	}
	if l.unqueued >= 0 {
		return l.leaveAbort()
	}
	if err := l.fsys.Remove(l.path(abortFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove abort file: %w", err)
	}
	if err := l.fsys.SyncDir(l.root); err != nil {
		return fmt.Errorf("remove abort file: %w", err)
	}
	return nil
}

// release closes what open opened, as far as it came.
func (l *Log) release() error {
	var errs []error
	if l.metrics != nil {
		errs = append(errs, l.metrics.Close())
	}
	if l.queue != nil {
		errs = append(errs, l.queue.Close(), l.closeDropped(l.o.Grace))
	}
	if l.cp != nil {
		errs = append(errs, l.cp.Close())
	}
	return errors.Join(append(errs, l.lock.Close())...)
}
