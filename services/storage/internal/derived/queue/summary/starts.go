package summary

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/tandemlog/tandem/pkg/vfs"
)

// StartsFile has the summary of the queues at the first offset of the log. It cannot be built from the log.
const StartsFile = "tandem/starts"

// LoadStarts is Load for StartsFile.
func LoadStarts(fsys vfs.FS, root string) (*Summary, error) {
	return load(fsys, filepath.Join(root, StartsFile))
}

// SaveStarts is Save for StartsFile.
func (s *Summary) SaveStarts(fsys vfs.FS, root string) error {
	return s.save(fsys, filepath.Join(root, StartsFile))
}

// RemoveStarts removes StartsFile and its backup durably.
func RemoveStarts(fsys vfs.FS, root string) error {
	file := filepath.Join(root, StartsFile)
	for _, name := range []string{file + ".bak", file} {
		if err := fsys.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove starts of queues: %w", err)
		}
	}
	return fsys.SyncDir(filepath.Dir(file))
}
