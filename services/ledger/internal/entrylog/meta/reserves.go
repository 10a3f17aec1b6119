package meta

import (
	"path"
	"path/filepath"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/vfs"
)

// reserveOf returns the reserve of one of the small files.
func reserveOf(fsys vfs.FS, root, name string) durable.Reserve {
	return durable.Reserve{FS: fsys, Path: filepath.Join(root, Dir, path.Base(name)+".reserve")}
}

// KeepReserves creates the reserves that are missing. Without them, a full disk could neither vote, nor note the purge
// or the truncation that would make room.
func KeepReserves(fsys vfs.FS, root string) error {
	// A folder of format 7 has one reserve for all files. Its space goes to the new ones.
	shared := filepath.Join(root, Dir, "reserve")
	if _, err := fsys.Stat(shared); err == nil {
		if err := fsys.Remove(shared); err != nil {
			return err
		}
	}
	for _, name := range []string{LogFile, hardFile, TermFile, startsFile, groupFile} {
		if err := reserveOf(fsys, root, name).Keep(); err != nil {
			return err
		}
	}
	return nil
}
