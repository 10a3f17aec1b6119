package offline

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/mappedfile"
	"github.com/tandemlog/tandem/services/storage/internal/integrity/check"
)

// logFiles reads the files of a log. Missing and unreadable bytes are reported, and read as zeros.
type logFiles struct {
	fsys             vfs.FS
	dir              string
	fileSize         int64
	inferredFileSize int64 // the file size according to the files' names or the epoch history
	firstOffset, end int64
	fileCount        int

	hasShortFile bool // a file is too short, which was reported

	openFile      vfs.File // the file that was read last
	openFileStart int64

	unreadableRanges []check.Finding // pages that the disk cannot read
}

const page = 4 << 10

// openLog lists the files and reports what is wrong with their names and lengths.
func (f *folderChecker) openLog() (*logFiles, error) {
	l := &logFiles{fsys: f.fsys, dir: filepath.Join(f.root, "commitlog"), openFileStart: -1}
	infos, err := f.fsys.ReadDir(l.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("list log files: %w", err)
	}
	counts := map[int64]int{}
	var all []logFile
	for _, info := range infos {
		start, ok := mappedfile.ParseName(info.Name)
		if !ok || info.Dir {
			if err := f.reportHarmless(filepath.Join("commitlog", info.Name), "is no file of the log: it is left alone"); err != nil {
				return nil, err
			}
			continue
		}
		all = append(all, logFile{start, info.Size})
		counts[info.Size]++
	}
	shortFile := l.findFileSize(all, counts, &f.state)
	for i, file := range all {
		name := filepath.Join("commitlog", mappedfile.Name(file.start))
		switch {
		case file.size == 0 && file == all[len(all)-1]:
			err = f.reportHarmless(name, "is empty: the next start removes it")
		case file.start%max(l.fileSize, 1) != 0:
			err = f.reportDamage(name, "the name is no multiple of the file size %d", l.fileSize)
		default:
			if i == shortFile {
				err = f.reportShortFile(name, file, l.inferredFileSize)
			} else if file.size != l.fileSize {
				err = f.reportDamage(name, "has %d bytes, the others have %d", file.size, l.fileSize)
			}
			if l.fileCount > 0 && file.start != l.end {
				err = errors.Join(err, f.reportDamage(filepath.Join("commitlog", mappedfile.Name(l.end)),
					"is missing; the next file begins at %d", file.start))
			}
			if l.fileCount == 0 {
				l.firstOffset = file.start
			}
			l.fileCount++
			l.end = file.start + l.fileSize
		}
		if err != nil {
			return nil, err
		}
	}
	f.report.LogFileCount, f.report.FirstOffset, f.report.FileSize = l.fileCount, l.firstOffset, l.fileSize
	return l, nil
}

// findFileSize finds the length that all files should have, and returns the index of the one that was truncated, or -1.
func (l *logFiles) findFileSize(all []logFile, counts map[int64]int, s *savedState) (shortFile int) {
	for size, n := range counts {
		if size > 0 && (n > counts[l.fileSize] || n == counts[l.fileSize] && size > l.fileSize) {
			l.fileSize = size
		}
	}
	if n := len(all); n > 0 && all[n-1].size == 0 { // The next start removes an empty last file.
		all = all[:n-1]
	}
	shortFile, l.inferredFileSize = s.findShortFile(all)
	if l.hasShortFile = shortFile >= 0; l.hasShortFile && l.inferredFileSize > 0 {
		l.fileSize = l.inferredFileSize
	}
	return shortFile
}

// FileSize implements Log.
func (l *logFiles) FileSize() int64 { return l.fileSize }

// ReadAt implements Log.
func (l *logFiles) ReadAt(ctx context.Context, p []byte, offset int64) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	start := offset - offset%l.fileSize
	if start != l.openFileStart {
		if err := l.Close(); err != nil {
			return err
		}
		f, err := l.fsys.OpenFile(filepath.Join(l.dir, mappedfile.Name(start)), os.O_RDONLY, 0)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("open log file: %w", err)
		}
		if err == nil {
			l.openFile = f
		}
		l.openFileStart = start
	}
	if l.openFile == nil {
		clear(p)
		return nil
	}
	if readZeroPadded(l.openFile, p, offset-start) == nil {
		return nil
	}
	for len(p) > 0 {
		n := min(int64(len(p)), page-offset%page)
		if err := readZeroPadded(l.openFile, p[:n], offset-start); err != nil {
			clear(p[:n])
			l.addUnreadable(offset, offset+n, err)
		}
		p, offset = p[n:], offset+n
	}
	return nil
}

func (l *logFiles) addUnreadable(from, to int64, err error) {
	if n := len(l.unreadableRanges); n > 0 && from <= l.unreadableRanges[n-1].End && to > l.unreadableRanges[n-1].End {
		l.unreadableRanges[n-1].End = to
	} else if n == 0 || from >= l.unreadableRanges[n-1].End || to <= l.unreadableRanges[n-1].Offset {
		l.unreadableRanges = append(l.unreadableRanges, check.Finding{
			Kind: check.BadRecord, Offset: from, End: to, Detail: fmt.Sprintf("the disk does not give these bytes: %v", err),
		})
	}
}

func (l *logFiles) reportUnreadable(emit func(check.Finding) error) error {
	for _, f := range l.unreadableRanges {
		if err := emit(f); err != nil {
			return err
		}
	}
	return nil
}

// Close closes the open file.
func (l *logFiles) Close() error {
	if l.openFile == nil {
		return nil
	}
	err := l.openFile.Close()
	l.openFile = nil
	if err != nil {
		return fmt.Errorf("close log file: %w", err)
	}
	return nil
}
