package truncation

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/mappedfile"
)

// Op is one truncation or reset of a log; offsets in bytes. FORMAT.md has its file.
type Op struct {
	NewEnd     int64 `json:"to"`    // the new end
	EmptiesLog bool  `json:"reset"` // nothing before NewEnd stays either: NewEnd is a multiple of the file size
	OldEnd     int64 `json:"end"`   // the old end
	// RollbackDir is the rollback folder that takes the files from SaveFrom on; empty: they are removed.
	RollbackDir string `json:"keep,omitempty"`
	SaveFrom    int64  `json:"keep_from,omitempty"`
}

func intentFile(root string) string { return filepath.Join(root, "tandem", "cut") }

// WriteIntent saves c before it is applied. After vfs.ErrNoSpace no intent file exists; after any other error it may,
// and the next start may carry it out.
func WriteIntent(fsys vfs.FS, root string, c Op) error {
	data, err := json.Marshal(c)
	if err != nil {
		return fmt.Errorf("encode truncation: %w", err)
	}
	if err := durable.WriteNote(fsys, intentFile(root), data); err != nil {
		return fmt.Errorf("announce truncation: %w", err)
	}
	return nil
}

// RemoveIntent removes the intent file durably.
func RemoveIntent(fsys vfs.FS, root string) error { return durable.RemoveNote(fsys, intentFile(root)) }

// ReadIntent returns the truncation that a crash interrupted, nil when there is none.
func ReadIntent(fsys vfs.FS, root string) (*Op, error) {
	data, _, err := durable.ReadChecked(fsys, intentFile(root))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read note of a truncation: %w", err)
	}
	var c Op
	if err := json.Unmarshal(data, &c); err != nil {
		return nil, durable.ErrCorrupt.With("file", "tandem/cut").Wrap(err)
	}
	return &c, nil
}

// Apply carries c out. It may be repeated after a crash at any point of it, and is durable when it returns.
func Apply(fsys vfs.FS, root string, q *mappedfile.Queue, c Op) error {
	if c.RollbackDir != "" {
		if err := moveToRollback(fsys, filepath.Join(root, Dir, c.RollbackDir), q, c); err != nil {
			return err
		}
	}
	from := c.NewEnd
	if c.EmptiesLog {
		from = 0
	}
	err := q.RemoveFrom(from, nil)
	switch {
	case err != nil:
	case !c.EmptiesLog:
		err = q.Truncate(c.NewEnd)
	case c.NewEnd > 0:
		// An empty file says where the log begins.
		if _, err = q.Create(c.NewEnd); errors.Is(err, vfs.ErrNoSpace) {
			_, err = q.CreateSparse(c.NewEnd)
		}
	}
	if err != nil {
		return fmt.Errorf("truncate log at %d: %w", c.NewEnd, err)
	}
	return nil
}
