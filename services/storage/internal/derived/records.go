package derived

import (
	"fmt"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

// Viewer is the part of Log that Records reads.
type Viewer interface {
	View(offset int64, limit int) (b []byte, release func(), err error)
	FirstOffset() int64
	FileSize() int64
}

// Records reads the log for an index. It checks the lengths and the offset of a record, not its checksums.
// The functions that it calls must keep nothing of the view and do no I/O.
type Records struct {
	Viewer
	// End returns the log offset up to which the log is read.
	End func() int64
	// NoRecord, which may be nil, is called where Scan finds no record: at damage, or at the end of a file.
	NoRecord func(offset int64)
}

// At calls f with the record that begins at the log offset, if one does.
func (r Records) At(offset int64, f func(*record.View)) error {
	if offset < r.FirstOffset() || offset >= r.End() {
		return nil
	}
	_, err := r.scan(offset, header, func(v *record.View) {
		if v.PhysicalOffset == offset {
			f(v)
		}
	})
	return err
}

// Scan calls f with the records in about 1 MiB of the log from the offset on, and returns where to continue. That is
// from itself when no complete record follows.
func (r Records) Scan(from int64, f func(*record.View)) (next int64, err error) {
	found := false
	next, err = r.scan(from, window, func(v *record.View) {
		found = true
		f(v)
	})
	if err == nil && !found && from < r.End() && r.NoRecord != nil {
		r.NoRecord(from)
	}
	return next, err
}

func (r Records) scan(from, limit int64, f func(*record.View)) (int64, error) {
	fileEnd := from - from%r.FileSize() + r.FileSize()
	to := min(r.End(), fileEnd)
	for ; from < to; limit *= 4 { // a record, or damage, is larger than the limit
		n := min(limit, to-from)
		b, release, err := r.View(from, int(n))
		if err != nil {
			return from, fmt.Errorf("read log at %d: %w", from, err)
		}
		claims := int64(record.Claims(b))
		partial := n < claims && claims <= to-from
		done := eachRecord(b, from, !partial, f)
		release()
		switch {
		case done > 0:
			return from + int64(done), nil
		case int64(len(b)) < n:
			return from, errTruncated.With("offset", from)
		case from+n == fileEnd:
			return fileEnd, nil
		case from+n == to:
			return from, nil
		}
	}
	return from, nil
}

// eachRecord calls f with the records at the start of b, which is at the log offset at, and returns their length. With
// search, where b begins with no record, it returns the distance to the next valid one.
func eachRecord(b []byte, at int64, search bool, f func(*record.View)) (done int) {
	var v record.View
	for done < len(b) {
		size, kind, err := record.CheckView(b[done:], at+int64(done), withoutCRC, &v)
		if err != nil || kind != record.Record {
			break
		}
		f(&v)
		done += size
	}
	if done == 0 && search {
		if skip, ok := record.Next(b, at); ok {
			return skip
		}
	}
	return done
}
