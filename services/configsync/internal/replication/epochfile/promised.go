package epochfile

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"
	"sync"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/vfs"
)

// promisedFileName is the stored name of the file, so it never changes.
const promisedFileName = "reign"

// ErrBroken says that the file cannot be read: a node that does not know what it has promised must not run.
var ErrBroken = errdefs.New(errdefs.DataLoss, "REIGN_BROKEN", "the file with the highest epoch that a peer reported cannot be read").
	WithRemedy("while this node's peers run: remove it and its .bak and start, the master reports its epoch again; else restore it")

// PromisedEpoch keeps the highest epoch that a peer has reported. All methods may be called concurrently.
type PromisedEpoch struct {
	fsys vfs.FS
	path string

	mu    sync.Mutex // guards the file and epoch
	epoch int64      // the saved epoch
}

// OpenPromisedEpoch reads the file in dir, which exists and is locked by this process. Without a file, no peer has
// reported an epoch.
func OpenPromisedEpoch(fsys vfs.FS, dir string) (*PromisedEpoch, error) {
	f := &PromisedEpoch{fsys: fsys, path: filepath.Join(dir, promisedFileName)}
	data, source, err := durable.ReadChecked(fsys, f.path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return f, nil
	case err == nil && source == durable.Backup:
		err = errors.New("there is only an older copy, from before the last reported epoch")
	case errdefs.As(err) != nil && errors.Is(err, durable.ErrCorrupt):
		err = errdefs.As(err).WithRemedy("") // the remedy for this file is added below
	case err == nil:
		text, complete := strings.CutSuffix(string(data), "\n")
		f.epoch, err = strconv.ParseInt(text, 10, 64)
		if err == nil && (!complete || f.epoch < 0) {
			err = fmt.Errorf("it says %q", data)
		}
	}
	if err != nil {
		return nil, ErrBroken.With("file", f.path).Wrap(err)
	}
	return f, nil
}

// Epoch returns the highest epoch that is saved, or 0.
func (f *PromisedEpoch) Epoch() int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.epoch
}

// Save returns nil once this epoch or a higher one is saved. After an error the file holds the old or the new one.
func (f *PromisedEpoch) Save(epoch int64) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if epoch <= f.epoch {
		return nil
	}
	if err := durable.WriteChecked(f.fsys, f.path, fmt.Appendf(nil, "%d\n", epoch)); err != nil {
		return fmt.Errorf("save the epoch that a peer reported: %w", err)
	}
	f.epoch = epoch
	return nil
}
