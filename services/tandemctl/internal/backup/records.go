package backup

import (
	"bytes"
	"errors"
	"io"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

const (
	// maxRecord bounds the memory that a damaged length can take, in bytes.
	maxRecord = 128 << 20
	// recordHead is enough of a record to recognize it, in bytes.
	recordHead = 64
)

// errBadRecord stops a recordChecker at a damaged record.
var errBadRecord = errors.New("the record is damaged")

// recordChecker takes the bytes of one file of the log, and passes them on once it has checked their records.
type recordChecker struct {
	out io.Writer
	// accept says whether the damage that begins at an offset is passed on. If not, Write returns errBadRecord.
	accept func(offset int64) bool
	// at is the log offset of the next byte for out. The bytes end at end, and the file at fileEnd.
	at, end, fileEnd int64

	pending   []byte // the beginning of the record at the offset at
	searching bool   // for the next record, within accepted damage
	inFiller  bool   // the rest of the file has no records
	outErr    error
}

func (m *Manifest) checker(file int64, out io.Writer, accept func(offset int64) bool) *recordChecker {
	return &recordChecker{out: out, accept: accept, at: file, end: min(file+m.FileSize, m.End), fileEnd: file + m.FileSize}
}

func (c *recordChecker) Write(data []byte) (_ int, err error) {
	c.pending = append(c.pending, data...)
	checked := 0
	for size := 1; size > 0 && checked < len(c.pending); {
		size, err = c.next(c.pending[checked:])
		checked, c.at = checked+size, c.at+int64(size)
	}
	if checked > 0 {
		_, c.outErr = c.out.Write(c.pending[:checked])
		c.pending = append(c.pending[:0], c.pending[checked:]...)
	}
	return len(data), errors.Join(c.outErr, err)
}

// next returns how many of the bytes at the offset c.at can be passed on. It returns 0 if it needs more of them.
func (c *recordChecker) next(b []byte) (int, error) {
	has, left, claims := int64(len(b)), c.end-c.at, int64(record.Claims(b))
	if c.inFiller = c.inFiller || c.beginsFiller(b); c.inFiller {
		return len(b), nil
	}
	begins := record.Begins(b, c.at)
	if has < min(recordHead, left) || begins && has < claims && claims <= min(left, maxRecord) {
		return 0, nil
	}
	size := 0
	if begins {
		n, kind, err := record.Check(b, c.at, record.CheckOptions{CRC: true, Offset: true, OnePass: true})
		if kind == record.Record && err == nil {
			c.searching = false
			return n, nil
		}
		if kind == record.Record && !c.searching {
			size = n
		}
	}
	if !c.searching && !c.accept(c.at) {
		return 0, errBadRecord
	}
	c.searching = size == 0
	return max(size, 1), nil
}

func (c *recordChecker) beginsFiller(b []byte) bool {
	rest := c.fileEnd - c.at
	return rest < record.BlankSize ||
		int64(record.Claims(b)) == rest && bytes.HasPrefix(b, record.AppendBlank(nil, int32(rest)))
}
