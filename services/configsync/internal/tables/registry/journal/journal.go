package journal

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/vfs"
)

// ErrFault says that what is on the disk is not known any more: a sync failed, or a failed write could not be undone.
var ErrFault = errdefs.New(errdefs.DataLoss, "JOURNAL_FAULT", "the journal's state on the disk is not known").
	WithRemedy("restart: the disk has everything that was acknowledged")

const (
	magic       = "TANDEMJ1"
	recordMagic = 0x54_4A_52_31 // "TJR1"
	headSize    = 12            // a record's magic word, length and checksum
	suffix      = ".journal"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// ErrFormat says that a segment is of a version that is not known here.
var ErrFormat = errdefs.New(errdefs.FailedPrecondition, "JOURNAL_FORMAT", "the journal is of a format that is not known").
	WithRemedy("start the version that wrote it, and stop it cleanly")

// Segment is what Open found in one file.
type Segment struct {
	Number      int64
	BaseRecord  []byte   // nil if a crash came before it was durable; there are no records then
	Records     [][]byte // in the order of the Appends
	HasTornTail bool     // an unfinished record was left out
	Damaged     bool     // records after a broken one were left out
}

// Journal is open for writing.
type Journal struct {
	fsys       vfs.FS
	dir        string
	filePrefix string

	segmentNumbers     []int64 // the numbers of the segments on the disk, ascending
	nextSegmentNumber  int64
	openFile           vfs.File // the current segment, or nil
	currentSegmentSize int64
	fault              error
}

// Open reads the segments of the journal called name in dir, which exists. The next Rotate begins a new one.
func Open(fsys vfs.FS, dir, name string) (*Journal, []Segment, error) {
	j := &Journal{fsys: fsys, dir: dir, filePrefix: name, nextSegmentNumber: 1}
	infos, err := fsys.ReadDir(dir)
	if err != nil {
		return nil, nil, fmt.Errorf("open journal: %w", err)
	}
	for _, info := range infos {
		if n, ok := j.parseFileName(info.Name); ok {
			j.segmentNumbers = append(j.segmentNumbers, n)
		}
	}
	slices.Sort(j.segmentNumbers)
	segments := make([]Segment, 0, len(j.segmentNumbers))
	for _, n := range j.segmentNumbers {
		data, err := readAll(fsys, j.path(n))
		if err != nil {
			return nil, nil, fmt.Errorf("open journal: %w", err)
		}
		if len(data) >= len(magic) && strings.HasPrefix(string(data), magic[:7]) && string(data[:len(magic)]) != magic && data[7] != 0 {
			return nil, nil, ErrFormat.With("file", j.path(n))
		}
		segments = append(segments, parseSegment(n, data))
		j.nextSegmentNumber = n + 1
	}
	return j, segments, nil
}

// RewriteAndSync makes what Open has read durable. The process before may have ended over a failed sync: the pages
// count as written since then, though they are not on the disk, and another sync alone would leave them so.
func (j *Journal) RewriteAndSync() error {
	for _, n := range j.segmentNumbers {
		if err := rewriteAndSync(j.fsys, j.path(n)); err != nil {
			return fmt.Errorf("renew segment: %w", err)
		}
	}
	return nil
}

func rewriteAndSync(fsys vfs.FS, name string) error {
	data, err := readAll(fsys, name)
	if err != nil {
		return err
	}
	return durable.WriteAt(fsys, name, data, 0)
}

// SegmentFileName returns the file name of a segment of the journal called name.
func SegmentFileName(name string, number int64) string {
	return fmt.Sprintf("%s.%d%s", name, number, suffix)
}

func (j *Journal) path(n int64) string { return filepath.Join(j.dir, SegmentFileName(j.filePrefix, n)) }

func (j *Journal) parseFileName(name string) (int64, bool) {
	rest, ok := strings.CutPrefix(name, j.filePrefix+".")
	digits, ok2 := strings.CutSuffix(rest, suffix)
	n, err := strconv.ParseInt(digits, 10, 64)
	return n, ok && ok2 && err == nil && n > 0 && strconv.FormatInt(n, 10) == digits
}

func readAll(fsys vfs.FS, name string) (data []byte, err error) {
	f, err := fsys.OpenFile(name, os.O_RDONLY|vfs.Brief, 0)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	size, err := f.Size()
	if err != nil || size == 0 {
		return nil, err
	}
	data = make([]byte, size)
	_, err = f.ReadAt(data, 0)
	return data, err
}

// parseSegment reads a segment as far as it is complete.
func parseSegment(number int64, data []byte) Segment {
	s := Segment{Number: number}
	at := len(magic)
	if len(data) < at || string(data[:at]) != magic {
		s.HasTornTail = true
		s.Damaged = containsRecord(data)
		return s
	}
	for at < len(data) {
		payload, size := parseRecord(data[at:])
		if size == 0 {
			s.HasTornTail = true
			s.Damaged = containsRecord(data[at+1:])
			return s
		}
		if s.BaseRecord == nil {
			s.BaseRecord = payload
		} else {
			s.Records = append(s.Records, payload)
		}
		at += size
	}
	return s
}

// parseRecord returns the record at the beginning of data and its size, 0 if there is no complete one.
func parseRecord(data []byte) ([]byte, int) {
	if len(data) < headSize || binary.BigEndian.Uint32(data) != recordMagic {
		return nil, 0
	}
	n := int64(binary.BigEndian.Uint32(data[4:]))
	if n > int64(len(data)-headSize) {
		return nil, 0
	}
	payload := data[headSize : headSize+n]
	if checksum(payload) != binary.BigEndian.Uint32(data[8:]) {
		return nil, 0
	}
	return payload, headSize + int(n)
}

// checksum covers the length too, as an empty payload would otherwise have no checksum.
func checksum(payload []byte) uint32 {
	return crc32.Update(crc32.Checksum(binary.BigEndian.AppendUint32(nil, uint32(len(payload))), castagnoli), castagnoli, payload)
}

// containsRecord reports whether a complete record lies somewhere in data.
func containsRecord(data []byte) bool {
	word := binary.BigEndian.AppendUint32(nil, recordMagic)
	for {
		at := bytes.Index(data, word)
		if at < 0 {
			return false
		}
		if _, size := parseRecord(data[at:]); size > 0 {
			return true
		}
		data = data[at+1:]
	}
}

// SegmentNumbers returns the segments on the disk, ascending.
func (j *Journal) SegmentNumbers() []int64 { return slices.Clone(j.segmentNumbers) }

// CurrentSegmentSize returns the bytes of the segment that is written.
func (j *Journal) CurrentSegmentSize() int64 { return j.currentSegmentSize }

// Rotate begins the next segment and returns its number; it is durable with its base on return. At most one record is
// ever unsynced, so a crash cannot leave a broken record before a complete one.
func (j *Journal) Rotate(base []byte) (int64, error) {
	if j.fault != nil {
		return 0, j.fault
	}
	data := appendRecord([]byte(magic), base)
	number := j.nextSegmentNumber
	j.nextSegmentNumber++ // A failed attempt may leave a file with this number.
	f, err := j.fsys.OpenFile(j.path(number), os.O_RDWR|os.O_CREATE|os.O_EXCL|vfs.Brief, vfs.FileMode)
	if err != nil {
		return 0, fmt.Errorf("begin segment: %w", err)
	}
	if _, err := f.WriteAt(data, 0); err != nil {
		return 0, j.failUnlessUndone(fmt.Errorf("begin segment: %w", err),
			errors.Join(f.Close(), j.removeSegment(number)))
	}
	if err := f.Sync(); err != nil {
		return 0, j.fail(errors.Join(err, f.Close()))
	}
	if err := j.fsys.SyncDir(j.dir); err != nil {
		return 0, j.fail(errors.Join(err, f.Close()))
	}
	if j.openFile != nil {
		if err := j.openFile.Close(); err != nil {
			return 0, j.fail(errors.Join(err, f.Close()))
		}
	}
	j.openFile, j.currentSegmentSize = f, int64(len(data))
	j.segmentNumbers = append(j.segmentNumbers, number)
	return number, nil
}

// HasOpenSegment reports whether a segment is open for Append; else a Rotate has to begin one.
func (j *Journal) HasOpenSegment() bool { return j.openFile != nil }

// Append makes a record durable.
func (j *Journal) Append(payload []byte) error {
	if j.fault != nil {
		return j.fault
	}
	data := appendRecord(make([]byte, 0, len(payload)+headSize), payload)
	if _, err := j.openFile.WriteAt(data, j.currentSegmentSize); err != nil {
		return j.failUnlessUndone(fmt.Errorf("append to journal: %w", err), j.openFile.Truncate(j.currentSegmentSize))
	}
	if err := j.openFile.Sync(); err != nil {
		return j.fail(err)
	}
	j.currentSegmentSize += int64(len(data))
	return nil
}

func appendRecord(b, payload []byte) []byte {
	b = binary.BigEndian.AppendUint32(b, recordMagic)
	b = binary.BigEndian.AppendUint32(b, uint32(len(payload)))
	b = binary.BigEndian.AppendUint32(b, checksum(payload))
	return append(b, payload...)
}

// failUnlessUndone returns err, or a fault when what failed could not be taken back.
func (j *Journal) failUnlessUndone(err, undone error) error {
	if undone != nil {
		return j.fail(errors.Join(err, undone))
	}
	return err
}

func (j *Journal) fail(err error) error {
	j.fault = ErrFault.With("journal", j.filePrefix).Wrap(err)
	return j.fault
}

func (j *Journal) removeSegment(number int64) error {
	if err := j.fsys.Remove(j.path(number)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove segment: %w", err)
	}
	return nil
}

// RemoveSegmentsBelow removes the segments below number. One that stays after an error goes with the next call.
func (j *Journal) RemoveSegmentsBelow(number int64) error {
	for len(j.segmentNumbers) > 0 && j.segmentNumbers[0] < number {
		if err := j.removeSegment(j.segmentNumbers[0]); err != nil {
			return err
		}
		j.segmentNumbers = j.segmentNumbers[1:]
	}
	return nil
}

// SetSegmentsAside renames the segments that Open found, so that they are kept and not read again.
func (j *Journal) SetSegmentsAside() error {
	for _, n := range j.segmentNumbers {
		if err := j.fsys.Rename(j.path(n), j.path(n)+".aside"); err != nil {
			return fmt.Errorf("set segment aside: %w", err)
		}
	}
	j.segmentNumbers = nil
	return nil
}

// Close ends the journal.
func (j *Journal) Close() error {
	if j.openFile == nil {
		return nil
	}
	f := j.openFile
	j.openFile = nil
	if err := f.Close(); err != nil {
		return fmt.Errorf("close journal: %w", err)
	}
	return nil
}
