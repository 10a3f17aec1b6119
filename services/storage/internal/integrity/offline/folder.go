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
	Levels   record.DelayLevels
	Run      string // identifies the machine's boot (vfs.Run) for the next start; empty means a new boot
	Now      time.Time
	Emit     func(check.Finding) error
	Progress func(offset, first, end int64) // may be nil
}

// Report sums up what Check has seen.
type Report struct {
	Files        int   `json:"files"` // files of the log
	First        int64 `json:"first,string"`
	End          int64 `json:"end,string"`
	Records      int64 `json:"records"`
	Queues       int   `json:"queues"`
	Units        int64 `json:"units"`             // units that were compared
	Undispatched int64 `json:"undispatched"`      // records that have no unit yet, and need none
	Clean        bool  `json:"clean"`             // the last stop was clean
	Summary      bool  `json:"summary,omitempty"` // Tandem's summary of queues is there
	Kept         int   `json:"kept"`              // ranges saved by truncations and repairs
	Damages      int64 `json:"damages"`
	Notes        int64 `json:"notes"`
	FileSize     int64 `json:"fileSize"`
	Dispatched   int64 `json:"dispatched,string"`
}

// Check checks the store in a folder without changing a byte of it. It holds the folder's lock meanwhile, shared:
// vfs.ErrLocked when a process uses the folder. Damage is reported through Emit; an error means that the check was not finished.
func Check(ctx context.Context, fsys vfs.FS, root string, o Options) (r Report, err error) {
	f := &folder{fsys: fsys, root: root, o: o}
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
	return f.r, err
}

type folder struct {
	fsys     vfs.FS
	root     string
	o        Options
	r        Report
	state    savedState
	log      *logFiles
	sameBoot bool // the machine has not rebooted, so the next start takes a hole for damage

	unitsBeyondEnd int64 // units that point after the end of a log whose file is short
}

func (f *folder) emit(x check.Finding) error {
	if x.BeyondLog && f.log.hasShortFile {
		f.unitsBeyondEnd++
		return nil
	}
	if x.BeyondLog && (!f.r.Clean || f.state.summary == nil) {
		x.Harmless = true // the queues were ahead of a log that has lost its end: the next start truncates them
	}
	if x.Kind == check.BadRecord && !f.r.Clean && f.state.byTandem && x.Offset >= f.state.flushed &&
		!slices.Contains(f.log.unreadable, x) {
		x.Harmless = !f.sameBoot
		x.Detail += "; it was not durable yet: "
		if f.sameBoot {
			x.Detail += "as the machine has not gone down since, the next start goes on behind it, and it stays damaged"
		} else {
			x.Detail += "the next start truncates the log here, as after a crash of the machine; in a copy of a running node that takes complete messages: copy it anew, stopped"
		}
	}
	if x.Harmless {
		f.r.Notes++
	} else {
		f.r.Damages++
	}
	return f.o.Emit(x)
}

func (f *folder) reportDamage(file, format string, args ...any) error {
	return f.emit(check.Finding{Kind: check.BadFile, File: file, Detail: fmt.Sprintf(format, args...)})
}

func (f *folder) remark(file, format string, args ...any) error {
	return f.emit(check.Finding{Kind: check.BadFile, Harmless: true, File: file, Detail: fmt.Sprintf(format, args...)})
}

func (f *folder) check(ctx context.Context) (err error) {
	var left bool
	if f.r.Clean, left, err = commitlog.Closed(f.fsys, f.root); err != nil {
		return err
	}
	if f.sameBoot, err = commitlog.SameRun(f.fsys, f.root, f.o.Run); err != nil {
		return err
	}
	if left {
		if err := f.remark("abort", "is there for RocketMQ, which has to build queues that lack messages; the log was closed in order"); err != nil {
			return err
		}
	}
	if !f.r.Clean {
		if err := f.remark("abort", "the last process did not stop cleanly: the next start recovers the log"); err != nil {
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
	f.r.Queues = len(queues.all)
	res, err := f.checkRecords(ctx, queues)
	if err != nil {
		return err
	}
	f.r.End, f.r.Records, f.r.Units, f.r.Undispatched = res.End, res.Records, res.Units, res.Undispatched
	for _, judge := range []func() error{
		f.reportUnitsBeyondEnd, func() error { return f.checkLogEnd(res) }, f.checkSavedState,
		func() error { return f.checkSummary(queues) }, f.listSavedRanges,
		func() error { return f.checkKeyIndex(ctx) },
	} {
		if err := judge(); err != nil {
			return err
		}
	}
	return nil
}

func (f *folder) checkRecords(ctx context.Context, queues *queueFiles) (check.Result, error) {
	if f.state.summary != nil {
		f.r.Dispatched = f.state.summary.Dispatched
	} // Without a summary, the next start reads the entire log.
	if f.log.files == 0 {
		return check.Result{}, nil
	}
	o := check.Options{
		From: f.log.first, To: f.log.end, OpenEnded: true, FromLogStart: true, Queues: queues, Levels: f.o.Levels,
		Dispatched: f.r.Dispatched, Emit: f.emit,
	}
	if f.o.Progress != nil {
		o.Progress = func(offset int64) { f.o.Progress(offset, f.log.first, f.log.end) }
	}
	res, err := check.Records(ctx, f.log, o)
	f.r.Dispatched = min(f.r.Dispatched, res.End)
	switch {
	case err != nil:
	case f.state.summary == nil && res.Undispatched == 0:
		f.r.Dispatched = res.End
	case f.state.summary == nil && f.r.Clean:
		err = f.remark("consumequeue", "%d messages are not in their queues: the next start adds them from the log",
			res.Undispatched)
	}
	if err == nil {
		err = f.log.reportUnreadable(f.emit)
	}
	return res, err
}

// readAll fills p from a position of a file, with zeros beyond the file's end.
func readAll(file vfs.File, p []byte, pos int64) error {
	n, err := file.ReadAt(p, pos)
	if n == len(p) || errors.Is(err, io.EOF) {
		clear(p[n:])
		return nil
	}
	return err
}
