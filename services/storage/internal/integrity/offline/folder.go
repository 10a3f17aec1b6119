package offline

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog"
	"github.com/tandemlog/tandem/services/storage/internal/integrity/check"
)

// ErrNoStore says that a folder holds no store.
var ErrNoStore = errdefs.New(errdefs.InvalidArgument, "NO_STORE", "the folder holds no store").
	WithRemedy("name the folder that has commitlog/ in it (storePathRootDir)")

// Options are the settings of Check.
type Options struct {
	DelayLevels record.DelayLevels
	BootID      string // identifies the machine's boot (vfs.Run) for the next start; empty means a new boot
	Now         time.Time
	OnFinding   func(check.Finding) error
	OnProgress  func(offset, first, end int64) // may be nil
}

// Report sums up what Check has seen.
type Report struct {
	LogFileCount        int   `json:"files"` // files of the log
	FirstOffset         int64 `json:"first,string"`
	End                 int64 `json:"end,string"`
	RecordCount         int64 `json:"records"`
	QueueCount          int   `json:"queues"`
	UnitsCompared       int64 `json:"units"`             // units that were compared
	UndispatchedRecords int64 `json:"undispatched"`      // records that have no unit yet, and need none
	CleanStop           bool  `json:"clean"`             // the last stop was clean
	HasQueueSummary     bool  `json:"summary,omitempty"` // Tandem's summary of queues is there
	SavedRangeCount     int   `json:"kept"`              // ranges saved by truncations and repairs
	DamageCount         int64 `json:"damages"`
	HarmlessCount       int64 `json:"notes"`
	FileSize            int64 `json:"fileSize"`
	DispatchedEnd       int64 `json:"dispatched,string"`
}

// Check checks the store in a folder without changing a byte of it. It holds the folder's lock meanwhile, shared:
// vfs.ErrLocked when a process uses the folder. Damage is reported through OnFinding; an error means that the check was not finished.
func Check(ctx context.Context, fsys vfs.FS, root string, o Options) (r Report, err error) {
	f := &folderChecker{fsys: fsys, root: root, opts: o}
	if _, err := fsys.ReadDir(filepath.Join(root, "commitlog")); errors.Is(err, fs.ErrNotExist) {
		if _, err := fsys.ReadDir(filepath.Join(root, "consumequeue")); err != nil {
			if _, err := fsys.ReadDir(root); errors.Is(err, fs.ErrNotExist) {
				return r, ErrNoStore.WithMsg("the folder does not exist").With("folder", root)
			}
			return r, ErrNoStore.With("folder", root)
		}
	}
	lock, err := fsys.LockShared(filepath.Join(root, "lock"))
	switch {
	case err == nil:
		defer func() { err = errors.Join(err, lock.Close()) }()
	case !errors.Is(err, fs.ErrNotExist): // a copy without a lock: it is not in use
		return r, fmt.Errorf("lock folder: %w", err)
	}
	err = f.check(ctx)
	return f.report, err
}

type folderChecker struct {
	fsys     vfs.FS
	root     string
	opts     Options
	report   Report
	state    savedState
	log      *logFiles
	sameBoot bool // the machine has not rebooted, so the next start takes a hole for damage

	unitsBeyondEnd int64 // units that point after the end of a log whose file is short
}

func (f *folderChecker) reportFinding(x check.Finding) error {
	if x.BeyondLog && f.log.hasShortFile {
		f.unitsBeyondEnd++
		return nil
	}
	if x.BeyondLog && (!f.report.CleanStop || f.state.queueSummary == nil) {
		x.Harmless = true // the queues were ahead of a log that has lost its end: the next start truncates them
	}
	if x.Kind == check.BadRecord && !f.report.CleanStop && f.state.writtenByTandem && f.isUnflushed(x) &&
		!slices.Contains(f.log.unreadableRanges, x) {
		x.Harmless = !f.sameBoot
		x.Detail += "; it was not durable yet: "
		if f.sameBoot {
			x.Detail += "as the machine has not gone down since, the next start goes on behind it, and it stays damaged"
		} else {
			x.Detail += "the next start truncates the log here, as after a crash of the machine; in a copy of a running node that takes complete messages: copy it anew, stopped"
		}
	}
	if x.Harmless {
		f.report.HarmlessCount++
	} else {
		f.report.DamageCount++
	}
	return f.opts.OnFinding(x)
}

// isUnflushed reports whether a bad record was not yet durable as a whole. A slave's flush may end within a record.
func (f *folderChecker) isUnflushed(x check.Finding) bool {
	return x.Offset >= f.state.flushedEnd || min(x.Offset+x.RecordSize, x.End) > f.state.flushedEnd
}

func (f *folderChecker) reportDamage(file, format string, args ...any) error {
	return f.reportFinding(check.Finding{Kind: check.BadFile, File: file, Detail: fmt.Sprintf(format, args...)})
}

func (f *folderChecker) reportHarmless(file, format string, args ...any) error {
	return f.reportFinding(check.Finding{
		Kind: check.BadFile, Harmless: true, File: file, Detail: fmt.Sprintf(format, args...),
	})
}

func (f *folderChecker) check(ctx context.Context) (err error) {
	var left bool
	if f.report.CleanStop, left, err = commitlog.Closed(f.fsys, f.root); err != nil {
		return err
	}
	if f.sameBoot, err = commitlog.SameRun(f.fsys, f.root, f.opts.BootID); err != nil {
		return err
	}
	if left {
		if err := f.reportHarmless("abort", "is there for RocketMQ, which has to build queues that lack messages; the log was closed in order"); err != nil {
			return err
		}
	}
	if !f.report.CleanStop {
		if err := f.reportHarmless("abort", "the last process did not stop cleanly: the next start recovers the log"); err != nil {
			return err
		}
	}
	if err := f.readState(); err != nil {
		return err
	}
	if f.log, err = f.openLog(); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.log.Close()) }()
	queues, err := f.openQueues()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, queues.Close()) }()
	f.report.QueueCount = len(queues.all)
	res, err := f.checkRecords(ctx, queues)
	if err != nil {
		return err
	}
	f.report.End, f.report.RecordCount, f.report.UnitsCompared, f.report.UndispatchedRecords = res.End, res.RecordCount, res.UnitsCompared, res.UndispatchedRecords
	for _, judge := range []func() error{
		f.reportUnitsBeyondEnd, func() error { return f.checkLogEnd(res) }, f.checkSavedState,
		func() error { return f.checkQueueSummary(queues) }, f.reportSavedRanges,
		func() error { return f.checkKeyIndex(ctx) },
	} {
		if err := judge(); err != nil {
			return err
		}
	}
	return nil
}

func (f *folderChecker) checkRecords(ctx context.Context, queues *queueFiles) (check.Result, error) {
	if f.state.queueSummary != nil {
		f.report.DispatchedEnd = f.state.queueSummary.Dispatched
	} // Without a summary, the next start reads the entire log.
	if f.log.fileCount == 0 {
		return check.Result{}, nil
	}
	o := check.Options{
		From: f.log.firstOffset, To: f.log.end, LogMayEndEarly: true, FromLogStart: true, Queues: queues,
		DelayLevels: f.opts.DelayLevels, DispatchedEnd: f.report.DispatchedEnd, OnFinding: f.reportFinding,
	}
	if f.opts.OnProgress != nil {
		o.OnProgress = func(offset int64) { f.opts.OnProgress(offset, f.log.firstOffset, f.log.end) }
	}
	res, err := check.WalkRecords(ctx, f.log, o)
	f.report.DispatchedEnd = min(f.report.DispatchedEnd, res.End)
	switch {
	case err != nil:
	case f.state.queueSummary == nil && res.UndispatchedRecords == 0:
		f.report.DispatchedEnd = res.End
	case f.state.queueSummary == nil && f.report.CleanStop:
		err = f.reportHarmless("consumequeue",
			"%d messages are not in their queues: the next start adds them from the log", res.UndispatchedRecords)
	}
	if err == nil {
		err = f.log.reportUnreadable(f.reportFinding)
	}
	return res, err
}

// readZeroPadded fills p from a position of a file, with zeros beyond the file's end.
func readZeroPadded(file vfs.File, p []byte, pos int64) error {
	n, err := file.ReadAt(p, pos)
	if n == len(p) || errors.Is(err, io.EOF) {
		clear(p[n:])
		return nil
	}
	return err
}
