package newfolder

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/archive/object"
)

// The folders of a node.
const (
	OwnDir    = "tandem"
	TablesDir = "config"
	LogDir    = "commitlog"
)

// Tables are the files in [TablesDir].
var Tables = []string{"topics.json", "subscriptionGroup.json", "consumerOffset.json", "delayOffset.json"}

// ErrNotEmpty is a folder whose content a restore would mix with its own.
var ErrNotEmpty = errdefs.New(errdefs.FailedPrecondition, "FOLDER_NOT_EMPTY", "the folder is not empty").
	WithRemedy("name a new or empty folder")

// CheckEmpty returns [ErrNotEmpty] if dir exists, and has other names than lost+found and the given ones.
func CheckEmpty(fsys vfs.FS, dir string, except ...string) error {
	entries, err := fsys.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, e := range entries {
		if e.Name != "lost+found" && !slices.Contains(except, e.Name) {
			return ErrNotEmpty.With("folder", dir).With("has", e.Name)
		}
	}
	return nil
}

// LogFile returns the name, below the node's folder, of the log's file that begins at an offset.
func LogFile(offset int64) string { return fmt.Sprintf("%s/%020d", LogDir, offset) }

// tableEpoch matches the epoch in the version of a table, which is the first field of its file.
var tableEpoch = regexp.MustCompile(`(?s)^(.*?"dataVersion":\s*\{[^{}]*"stateVersion":\s*)\d+`)

// Table returns an exported table for the new group. That begins with epoch 1, and config sync does not lead with a
// table of a later one.
func Table(data []byte) []byte { return tableEpoch.ReplaceAll(data, []byte("${1}0")) }

// WriteStarts writes tandem/starts for a log that begins at first. A queue of which retention has left nothing would
// begin at 0 without it, below the offsets of its consumers.
func WriteStarts(fsys vfs.FS, dir string, first int64, starts []object.Start) error {
	if first == 0 {
		return nil
	}
	b := fmt.Appendf(nil, "queues 1\nfilesize 0\ndispatched %d\n", first)
	for _, s := range starts {
		b = fmt.Appendf(b, "%d %d %d %s\n", s.Offset, s.Offset, s.Queue, s.Topic)
	}
	return durable.WriteChecked(fsys, filepath.Join(dir, OwnDir, "starts"), b)
}
