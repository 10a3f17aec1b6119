package epochfile

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

// Histories keeps the histories of the epochs that a node's offsets belong to. It is safe for concurrent use.
type Histories struct {
	fsys              vfs.FS
	path              string
	hasOffsetsOfEpoch func(epoch int64) bool

	saveMu    sync.Mutex
	histories atomic.Pointer[[]epochs.History]
}

// OpenHistories reads the file in dir, which exists and is locked by this process. used reports whether a table of
// offsets has a version of an epoch. A file that cannot be read is logged and counts as empty, see
// epochs.History.SharedPrefixEnd.
func OpenHistories(fsys vfs.FS, dir string, used func(epoch int64) bool, log *slog.Logger) *Histories {
	f := &Histories{fsys: fsys, path: filepath.Join(dir, "lineage"), hasOffsetsOfEpoch: used}
	var lists []epochs.History
	data, _, err := durable.ReadChecked(fsys, f.path)
	if err == nil {
		lists, err = decodeHistories(data)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("the lineage of the offsets cannot be read, the number of their epoch is used instead",
			slog.String("file", f.path), slog.Any("error", err))
	}
	f.histories.Store(&lists)
	return f
}

// All returns the saved histories. The caller must not change them.
func (f *Histories) All() []epochs.History { return *f.histories.Load() }

// ErrConflict says that the node's offsets count in the log of another epoch with the same number.
var ErrConflict = errdefs.New(errdefs.FailedPrecondition, "EPOCH_CONFLICT",
	"this node's offsets are of another epoch with the master's number").
	WithRemedy("promote the node whose log is to be kept, after demoting it if it accepts writes, " +
		"or start this one on an empty folder")

// SaveUnlessConflict is Save for the history of another node. It fails with ErrConflict, and saves nothing, where that
// would make the local offsets pass for offsets of that node's log.
func (f *Histories) SaveUnlessConflict(l epochs.History) error {
	if epoch := l.Last().Epoch; l.HasConflictingEpoch(epoch, f.All()) && f.hasOffsetsOfEpoch(epoch) {
		return ErrConflict.With("epoch", epoch)
	}
	return f.Save(l)
}

// Save returns nil once the tail of l is saved. It drops the other histories that are not used.
func (f *Histories) Save(l epochs.History) error {
	f.saveMu.Lock()
	defer f.saveMu.Unlock()
	epoch := l.Last().Epoch
	if slices.Equal(epochs.HistoryEndingWith(f.All(), epoch), l.Tail()) {
		return nil
	}
	lists := slices.DeleteFunc(slices.Clone(f.All()), func(old epochs.History) bool {
		return old.Last().Epoch == epoch || !f.hasOffsetsOfEpoch(old.Last().Epoch)
	})
	lists = append(lists, l.Tail())
	data, err := encodeHistories(lists)
	if err == nil {
		err = durable.WriteChecked(f.fsys, f.path, append(data, '\n'))
	}
	if err != nil {
		return fmt.Errorf("save the lineage of epoch %d: %w", epoch, err)
	}
	f.histories.Store(&lists)
	return nil
}

// epochJSON is an epoch as the file has it.
type epochJSON struct {
	Epoch int64  `json:"epoch"`
	Start int64  `json:"start"`
	ID    uint64 `json:"id"`
}

func encodeHistories(lists []epochs.History) ([]byte, error) {
	stored := make([][]epochJSON, len(lists))
	for i, l := range lists {
		for _, e := range l {
			stored[i] = append(stored[i], epochJSON(e))
		}
	}
	return json.Marshal(stored)
}

func decodeHistories(data []byte) ([]epochs.History, error) {
	var stored [][]epochJSON
	if err := json.Unmarshal(data, &stored); err != nil {
		return nil, err
	}
	lists := make([]epochs.History, len(stored))
	for i, entries := range stored {
		for _, e := range entries {
			lists[i] = append(lists[i], epochs.Entry(e))
		}
	}
	return lists, nil
}
