package statefile

import (
	"cmp"
	"os"
	"path/filepath"
	"time"

	"github.com/tandemlog/tandem/pkg/vfs"
)

// ProbeInterval is the time between two probes of a folder.
const ProbeInterval = 2 * time.Second

// ProbeWritable creates, writes and removes the file "probe" in dir. Calls for the same folder must not overlap.
// Voters write only during an election, so they would otherwise notice a read-only or missing folder too late.
// A probe syncs nothing, so that it does not hold up the log on the same disk. It does not find a failing sync.
func ProbeWritable(fsys vfs.FS, dir string) error {
	name := filepath.Join(dir, "probe")
	f, err := fsys.OpenFile(name, os.O_RDWR|os.O_CREATE|vfs.Brief, vfs.FileMode)
	if err != nil {
		return err
	}
	_, err = f.WriteAt([]byte{'\n'}, 0)
	return cmp.Or(err, f.Close(), fsys.Remove(name))
}
