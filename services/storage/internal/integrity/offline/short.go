package offline

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/mappedfile"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog/checkpoint"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

// logFile has the offset in a log file's name, and the file's length in bytes.
type logFile struct{ start, size int64 }

// fileSizeAlignment divides the length of a log file, unless it was truncated or the config names an odd size.
const fileSizeAlignment = 4 << 10

// CheckLogFileSizes refuses a truncated log file, whose length a start would otherwise take for the size of all files.
func CheckLogFileSizes(fsys vfs.FS, root string) error {
	// What cannot be read is ignored here; the start reports it.
	f := folderChecker{fsys: fsys, root: root}
	if data, _, err := durable.ReadChecked(fsys, filepath.Join(root, filepath.FromSlash(lineageFile))); err == nil {
		var l epoch.Lineage
		if l.UnmarshalText(data) == nil {
			f.state.lineage = &l
		}
	}
	if c, err := checkpoint.Load(fsys, filepath.Join(root, checkpointFile)); err == nil {
		f.state.flushedEnd, f.state.writtenByTandem = c.Flushed()
	}
	infos, err := fsys.ReadDir(filepath.Join(root, "commitlog"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("list log files: %w", err)
	}
	var files []logFile
	for _, info := range infos {
		if start, ok := mappedfile.ParseName(info.Name); ok && !info.Dir && info.Size > 0 {
			files = append(files, logFile{start, info.Size})
		}
	}
	i, want := f.state.findShortFile(files)
	if i < 0 {
		return nil
	}
	e := mappedfile.ErrSize.WithMsg("a file of the log was truncated").With("file", mappedfile.Name(files[i].start)).With("size", files[i].size)
	if want > 0 {
		e = e.With("want", want)
	}
	return e.WithRemedy("bring the file back; or start this node in an empty folder, as a slave of a node that has the log")
}

// durableEnd returns an offset that the log is known to have reached on the disk.
func (s *savedState) durableEnd() (end int64) {
	if s.writtenByTandem {
		end = s.flushedEnd
	}
	if s.lineage != nil {
		end = max(end, s.lineage.DurableEnd)
	}
	return end
}

// findShortFile returns the index of the first file that is too short, or -1, and the right length if that is known.
func (s *savedState) findShortFile(files []logFile) (i int, want int64) {
	if len(files) == 0 {
		return -1, 0
	}
	if s.lineage != nil {
		want = s.lineage.FileSize
	}
	if len(files) > 1 { // The names of two files show the length, if some file has it.
		for _, f := range files {
			if f.size == files[1].start-files[0].start {
				want = f.size
			}
		}
	}
	for i, f := range files {
		if f.size < want {
			return i, want
		}
	}
	if f := files[0]; want == 0 && len(files) == 1 && f.size%fileSizeAlignment != 0 && s.durableEnd() > f.start+f.size {
		return 0, 0
	}
	return -1, want
}

// reportShortFile reports a log file that is too short.
func (f *folderChecker) reportShortFile(name string, file logFile, want int64) error {
	if want == 0 {
		return f.reportDamage(name, "was truncated: it has %d bytes, and the log was held up to %d",
			file.size, f.state.durableEnd())
	}
	return f.reportDamage(name, "was truncated: it has %d bytes and must have %d", file.size, want)
}

// reportUnitsBeyondEnd reports the units that point into what a truncated file has lost.
func (f *folderChecker) reportUnitsBeyondEnd() error {
	if f.unitsBeyondEnd == 0 {
		return nil
	}
	return f.reportDamage("consumequeue", "%d units point behind the end of the log, into what the short file has lost",
		f.unitsBeyondEnd)
}
