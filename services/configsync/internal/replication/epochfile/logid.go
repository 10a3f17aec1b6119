package epochfile

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/vfs"
)

var errOtherLog = errdefs.New(errdefs.FailedPrecondition, "WRONG_GROUP", "the two nodes belong to different logs").
	WithRemedy("if one is a node of another cluster, correct DNS or the peers; " +
		"else start the node whose tables are to go on an empty folder, and its storage too")

// LogID is the id of the log that a node's tables belong to: the last one that its storage has reported. It is saved,
// as peers call before the storage has answered. A nil LogID is unknown. Set must not be called concurrently.
type LogID struct {
	fsys vfs.FS
	path string
	log  *slog.Logger
	id   atomic.Uint64
}

// OpenLogID reads the file in dir, as OpenHistories does.
func OpenLogID(fsys vfs.FS, dir string, log *slog.Logger) *LogID {
	l := &LogID{fsys: fsys, path: filepath.Join(dir, "logid"), log: log}
	var id uint64
	data, _, err := durable.ReadChecked(fsys, l.path)
	if err == nil {
		id, err = strconv.ParseUint(strings.TrimSpace(string(data)), 16, 64)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("the id of the log is unknown until the storage answers", slog.Any("error", err))
	}
	l.id.Store(id)
	return l
}

// Get returns the id, or 0 if it is unknown.
func (l *LogID) Get() uint64 {
	if l == nil {
		return 0
	}
	return l.id.Load()
}

// Set saves the id that the storage reports. It ignores 0.
func (l *LogID) Set(id uint64) {
	if id == 0 || l == nil || l.id.Swap(id) == id {
		return
	}
	if err := durable.WriteChecked(l.fsys, l.path, fmt.Appendf(nil, "%016x\n", id)); err != nil {
		l.log.Warn("the id of the log is not saved", slog.Any("error", err))
	}
}

// CheckSameLog refuses a caller that belongs to another log.
func (l *LogID) CheckSameLog(caller uint64) error {
	if own := l.Get(); own != 0 && caller != 0 && own != caller {
		return errOtherLog.With("logs", fmt.Sprintf("%016x,%016x", caller, own))
	}
	return nil
}
