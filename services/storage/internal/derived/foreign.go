package derived

import (
	"encoding/binary"
	"errors"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

// isFileSizeMismatch reports whether err is a filler that does not fill its file, in a log whose file size is only
// assumed.
func (d *Dispatcher) isFileSizeMismatch(err error) bool {
	if err == nil || !d.o.ForeignFiles {
		return false
	}
	var bad *record.CorruptError
	return errors.As(err, &bad) && bad.Field == "blankSize"
}

// crossesFile checks a record at the start of b, the log from pos on, whose size reaches into a later file. Records do
// not cross files, so a valid one shows that the master's files are larger. Until all of it can be read, need is above
// to, so that no valid record is called bad. need is 0 when there is no such record.
func (d *Dispatcher) crossesFile(b []byte, to int64) (need int64, err error) {
	if !d.o.ForeignFiles || len(b) < header {
		return 0, nil
	}
	size, end := int64(binary.BigEndian.Uint32(b)), d.fileEnd(d.pos)
	switch magic := binary.BigEndian.Uint32(b[4:]); {
	case magic != record.MagicV1 && magic != record.MagicV2, d.pos+size <= end, size > maxRecord:
		return 0, nil
	case len(b) >= physicalOffset+8 && !d.hasOwnOffset(b):
		return 0, nil
	case to < d.pos+size:
		return d.mayCross(b, to, end)
	}
	rec := make([]byte, 0, size)
	for at := d.pos; at < d.pos+size; at = d.pos + int64(len(rec)) {
		part, release, err := d.viewTo(at, to, d.pos+size-at)
		if err != nil {
			return 0, err
		}
		rec = append(rec, part...)
		release()
	}
	if !isValidRecord(rec, d.pos) {
		return 0, nil
	}
	return 0, ErrFileSize.With("offset", d.pos).With("record", size).With("rest_of_file", end-d.pos)
}

// mayCross is crossesFile for an incomplete record. Its size is damaged if a record follows in this file, or begins the
// next one.
func (d *Dispatcher) mayCross(b []byte, to, end int64) (need int64, err error) {
	if _, ok := record.Next(b, d.pos); ok {
		return 0, nil
	}
	if to >= end+physicalOffset+8 {
		if ok, err := d.recordAt(end); ok || err != nil {
			return 0, err
		}
	}
	return to + 1, nil
}

// tooLong reports whether a valid record of size bytes at pos leaves no room for the filler that each file of a broker
// ends with.
func (d *Dispatcher) tooLong(size int) bool {
	return d.o.ForeignFiles && d.pos+int64(size) > d.fileEnd(d.pos)-record.BlankSize
}
