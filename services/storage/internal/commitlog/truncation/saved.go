package truncation

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/mappedfile"
)

const (
	// Dir is the folder of saved ranges within the store's folder.
	Dir       = "rollback"
	copyPiece = 1 << 20
)

// SavedRange is a truncated range of a log, saved in rollback/<Name> in files that are named by their first offset. If
// the same epoch truncates the same range again, the name gets the suffix -2, then -3.
type SavedRange struct {
	Name            string
	From            int64
	To              int64
	TruncatingEpoch int64 // the epoch of the master that caused the truncation
	Bytes           int64 // the size on disk
	// Complete says that all bytes are saved. A crash before the truncation leaves only a part, and the log intact.
	Complete bool

	hasPartialCopy bool  // its folder exists, with the beginning of the copy
	copiedBytes    int64 // the bytes of that beginning
}

// NewSavedRange chooses an unused name for the range [from, to), because an old copy of a disk can bring back a range
// that was truncated before. It reuses the folder that an interrupted truncation of this range has left.
func NewSavedRange(fsys vfs.FS, root string, q *mappedfile.Queue, from, to, epoch int64) (SavedRange, error) {
	k := SavedRange{From: from, To: to, TruncatingEpoch: epoch, Bytes: to - from, Complete: true}
	base := fmt.Sprintf("%d-%d-%d", from, to, epoch)
	for try := 1; from < to; try++ {
		k.Name = base
		if try > 1 {
			k.Name = fmt.Sprintf("%s-%d", base, try)
		}
		info, err := fsys.Stat(k.dir(root))
		if errors.Is(err, fs.ErrNotExist) {
			return k, nil
		}
		if err == nil && info.Dir {
			k.hasPartialCopy, err = k.canResumeCopy(fsys, root, q)
		}
		if err != nil {
			return SavedRange{}, fmt.Errorf("name kept range: %w", err)
		}
		if k.hasPartialCopy {
			return k, nil
		}
	}
	return k, nil // there is nothing to keep
}

func (k *SavedRange) dir(root string) string { return filepath.Join(root, Dir, k.Name) }

// partToCopy returns the file of q whose beginning stays, and the range of it that must be copied; nil: none.
func (k *SavedRange) partToCopy(q *mappedfile.Queue) (f *mappedfile.File, from, to int64) {
	if f = q.Find(k.From); f == nil || f.Start() == k.From {
		return nil, 0, 0
	}
	return f, k.From - f.Start(), min(k.To, f.End()) - f.Start()
}

// canResumeCopy reports whether k's folder has only the beginning of SavePartialFile's copy, and sets k.copiedBytes.
func (k *SavedRange) canResumeCopy(fsys vfs.FS, root string, q *mappedfile.Queue) (bool, error) {
	infos, err := fsys.ReadDir(k.dir(root))
	if err != nil || len(infos) == 0 {
		return err == nil, err
	}
	f, from, to := k.partToCopy(q)
	if f == nil || len(infos) > 1 || infos[0].Name != mappedfile.Name(k.From) || infos[0].Size > to-from {
		return false, nil
	}
	in, err := fsys.OpenFile(filepath.Join(k.dir(root), infos[0].Name), os.O_RDONLY, 0)
	if err != nil {
		return false, err
	}
	same, err := sameBytes(in, f, from, infos[0].Size)
	if same {
		k.copiedBytes = infos[0].Size
	}
	return same, errors.Join(err, in.Close())
}

// sameBytes reports whether the first n bytes of in equal f's bytes at from.
func sameBytes(in io.ReaderAt, f *mappedfile.File, from, n int64) (bool, error) {
	a, b := make([]byte, min(copyPiece, n)), make([]byte, min(copyPiece, n))
	for pos := int64(0); pos < n; {
		m := min(int64(len(a)), n-pos)
		if got, err := in.ReadAt(a[:m], pos); int64(got) < m {
			return false, err
		}
		if got, err := f.ReadAt(b[:m], from+pos); int64(got) < m {
			return false, err
		}
		if !bytes.Equal(a[:m], b[:m]) {
			return false, nil
		}
		pos += m
	}
	return true, nil
}

// ErrFull says that the bytes to be saved exceed the limit of the rollback folder. Nothing was truncated.
var ErrFull = errdefs.New(errdefs.ResourceExhausted, "ROLLBACK_FULL", "the bytes to be truncated do not fit into the rollback folder").
	WithRemedy("look at the kept ranges and remove old ones, or raise ha.rollbackKeep")

// CheckRollbackLimit returns ErrFull if k and all other saved ranges together take more than limit bytes.
func CheckRollbackLimit(fsys vfs.FS, root string, k SavedRange, limit int64) error {
	all, err := List(fsys, root)
	if err != nil {
		return err
	}
	have := int64(0)
	for _, old := range all {
		if old.Name != k.Name {
			have += old.Bytes
		}
	}
	if have+k.Bytes > limit {
		return ErrFull.With("need", k.Bytes).With("kept", have).With("limit", limit)
	}
	return nil
}

// SavePartialFile copies, durably, what Apply cannot move into the range's folder: the part of a file whose beginning
// stays. When it fails it removes the folder that it made.
func SavePartialFile(fsys vfs.FS, root string, q *mappedfile.Queue, k SavedRange) error {
	err := k.copyPart(fsys, root, q)
	if err == nil {
		return nil
	}
	if !k.hasPartialCopy {
		err = errors.Join(err, fsys.RemoveAll(k.dir(root)))
	}
	return fmt.Errorf("keep [%d, %d): %w", k.From, k.To, err)
}

func (k *SavedRange) copyPart(fsys vfs.FS, root string, q *mappedfile.Queue) error {
	dir := k.dir(root)
	if err := durable.MkdirAll(fsys, dir); err != nil {
		return err
	}
	f, from, to := k.partToCopy(q)
	if f == nil {
		return nil
	}
	out, err := fsys.OpenFile(filepath.Join(dir, mappedfile.Name(k.From)), os.O_RDWR|os.O_CREATE, vfs.FileMode)
	if err != nil {
		return err
	}
	err = copyRange(out, k.copiedBytes, f, from+k.copiedBytes, to)
	if err == nil {
		err = out.Sync()
	}
	if err = errors.Join(err, out.Close()); err != nil {
		return err
	}
	return fsys.SyncDir(dir)
}

// copyRange copies [from, to) of f to out at offset at.
func copyRange(out vfs.File, at int64, f *mappedfile.File, from, to int64) error {
	buf := make([]byte, min(copyPiece, to-from))
	for pos := from; pos < to; {
		part := buf[:min(int64(len(buf)), to-pos)]
		n, err := f.ReadAt(part, pos)
		if n < len(part) {
			return err
		}
		if _, err := out.WriteAt(part, at+pos-from); err != nil {
			return err
		}
		pos += int64(n)
	}
	return nil
}

// moveToRollback moves the wholly truncated files into the rollback folder, the last one first. Once no crash can bring
// the last file back into the log, it is shortened to its used bytes.
func moveToRollback(fsys vfs.FS, dir string, q *mappedfile.Queue, c Op) error {
	if err := q.RemoveFrom(c.OldEnd, nil); err != nil { // These files were preallocated, and are empty.
		return err
	}
	err := q.RemoveFrom(c.SaveFrom, func(_ *mappedfile.File, path string) error {
		if err := fsys.Rename(path, filepath.Join(dir, filepath.Base(path))); err != nil {
			return err
		}
		if err := fsys.SyncDir(dir); err != nil {
			return err
		}
		// A crash may have left both names to one file; a rename between them does nothing.
		if err := fsys.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	})
	if err != nil {
		return err
	}
	last := c.OldEnd - 1
	last -= last % q.FileSize()
	if last < c.SaveFrom {
		return nil // The file is a copied part, which has its exact length.
	}
	if err := shortenFile(fsys, filepath.Join(dir, mappedfile.Name(last)), c.OldEnd-last); err != nil {
		return fmt.Errorf("truncate kept file: %w", err)
	}
	return nil
}

func shortenFile(fsys vfs.FS, name string, size int64) error {
	f, err := fsys.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	err = f.Truncate(size)
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// List returns the saved ranges in the folder of a storage, sorted by name.
func List(fsys vfs.FS, root string) ([]SavedRange, error) {
	infos, err := fsys.ReadDir(filepath.Join(root, Dir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list rollbacks: %w", err)
	}
	var all []SavedRange
	for _, info := range infos {
		k, ok := parseRangeName(info.Name)
		if !ok || !info.Dir {
			continue
		}
		if err := k.measure(fsys, root); err != nil {
			return nil, err
		}
		all = append(all, k)
	}
	return all, nil
}

func parseRangeName(name string) (SavedRange, bool) {
	parts := strings.Split(name, "-")
	if len(parts) != 3 && len(parts) != 4 {
		return SavedRange{}, false
	}
	n := [4]int64{3: 2} // from, to, epoch, and the suffix
	for i, p := range parts {
		v, err := strconv.ParseInt(p, 10, 64)
		if err != nil {
			return SavedRange{}, false
		}
		n[i] = v
	}
	return SavedRange{Name: name, From: n[0], To: n[1], TruncatingEpoch: n[2]}, n[0] < n[1] && n[3] > 1
}

// measure counts the bytes on disk, and finds out whether the files cover the whole range.
func (k *SavedRange) measure(fsys vfs.FS, root string) error {
	infos, err := fsys.ReadDir(filepath.Join(root, Dir, k.Name))
	if err != nil {
		return fmt.Errorf("list rollback: %w", err)
	}
	at := k.From
	for _, info := range infos {
		k.Bytes += info.Size
		if start, ok := mappedfile.ParseName(info.Name); ok && start <= at {
			at = max(at, start+info.Size)
		}
	}
	k.Complete = at >= k.To
	return nil
}
