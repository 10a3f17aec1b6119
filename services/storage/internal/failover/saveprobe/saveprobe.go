package saveprobe

import (
	"cmp"
	"os"
	"path/filepath"
	"time"

	"github.com/tandemlog/tandem/pkg/vfs"
)

// Every is the time between two probes of a folder.
const Every = 2 * time.Second

// Try creates, writes and removes the file "probe" in dir. Calls for the same folder must not overlap.
func Try(fsys vfs.FS, dir string) error {
	name := filepath.Join(dir, "probe")
	f, err := fsys.OpenFile(name, os.O_RDWR|os.O_CREATE|vfs.Brief, 0o644)
	if err != nil {
		return err
	}
	_, err = f.WriteAt([]byte{'\n'}, 0)
	return cmp.Or(err, f.Close(), fsys.Remove(name))
}
