package truncation

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/mappedfile"
)

// ErrNoRange says that no saved range has that name.
var ErrNoRange = errdefs.New(errdefs.NotFound, "NO_SUCH_ROLLBACK", "no range of this name is kept").
	WithRemedy("list the kept ranges for their names")

// Reader reads the ranges below rollback/, as raw bytes or record by record, so that an operator can send their
// messages again. All methods may be called concurrently.
//
// A range may begin within a record, where checksums showed the logs to differ, and end within one, where a stream had
// stopped. Reading starts at the next valid record and reports the gaps.
type Reader struct {
	fs   vfs.FS
	root string
}

// NewReader makes a Reader for the folder of a storage.
func NewReader(fsys vfs.FS, root string) *Reader { return &Reader{fs: fsys, root: root} }

// List returns the saved ranges, sorted by name.
func (r *Reader) List() ([]SavedRange, error) {
	return List(r.fs, r.root)
}

// Visitor takes what is in a range, in the order of the log. Bytes and views are valid until it returns.
type Visitor interface {
	Record(offset int64, v *record.View) error
	// Gap gets a range [from, to) without a complete record.
	Gap(from, to int64, reason string) error
}

// WalkRecords walks the records of a range.
func (r *Reader) WalkRecords(ctx context.Context, name string, to Visitor) error {
	return r.readRange(name, func(start int64, b []byte) error { return visitRecords(ctx, start, b, to) })
}

// WalkBytes walks the bytes of a range in pieces of at most that size.
func (r *Reader) WalkBytes(ctx context.Context, name string, piece int, to func(offset int64, b []byte) error) error {
	return r.readRange(name, func(start int64, b []byte) error {
		for part := range slices.Chunk(b, piece) {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			if err := to(start, part); err != nil {
				return err
			}
			start += int64(len(part))
		}
		return nil
	})
}

// readRange calls f with the bytes of each file of a range, cut to the range.
func (r *Reader) readRange(name string, f func(start int64, b []byte) error) error {
	all, err := r.List()
	if err != nil {
		return err
	}
	for _, k := range all {
		if k.Name == name {
			return r.readFiles(k, f)
		}
	}
	return ErrNoRange.With("name", name)
}

func (r *Reader) readFiles(k SavedRange, f func(start int64, b []byte) error) error {
	dir := filepath.Join(r.root, Dir, k.Name)
	infos, err := r.fs.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("read kept range: %w", err)
	}
	for _, info := range infos { // by name, which is the offset
		start, ok := mappedfile.ParseName(info.Name)
		if !ok || info.Size == 0 || start >= k.To {
			continue
		}
		err := r.readFile(filepath.Join(dir, info.Name), min(info.Size, k.To-start), func(b []byte) error {
			return f(start, b)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *Reader) readFile(name string, size int64, f func(b []byte) error) error {
	if err := mappedfile.Read(r.fs, name, size, f); err != nil {
		return fmt.Errorf("read kept file: %w", err)
	}
	return nil
}

// visitRecords walks b, which lies at offset start of the log.
func visitRecords(ctx context.Context, start int64, b []byte, to Visitor) error {
	var v record.View
	for done := 0; done < len(b); {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		at := start + int64(done)
		size, kind, bad := record.CheckView(b[done:], at, record.CheckOptions{CRC: true, Offset: true}, &v)
		switch {
		case bad == nil && kind == record.Record:
			if err := to.Record(at, &v); err != nil {
				return err
			}
		case bad == nil && kind == record.Blank:
		default:
			skip, ok := record.Next(b[done:], at)
			if !ok {
				skip = len(b) - done
			}
			size = skip
			if bad == nil && !ok {
				return nil // nothing but zeros was written behind here
			}
			if err := to.Gap(at, at+int64(skip), gapReason(bad)); err != nil {
				return err
			}
		}
		done += size
	}
	return nil
}

func gapReason(bad error) string {
	if bad == nil {
		return "no record begins here"
	}
	return bad.Error()
}
