package dedup

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/packed"
)

// Dir is the folder of the files, within the storage's folder.
const Dir = "tandem/dedup"

const (
	format = 2
	// oldFormat is version 0.4.0's. Its hashes are of other identities, so only its list of windows is of use.
	oldFormat = 1
	// A file is written after so many entries, or so many bytes of the log. A start after a crash reads them again.
	saveEntries, saveBytes = 1 << 18, 128 << 20
	// maxFile bounds what is read into memory, bytes.
	maxFile = 1 << 30
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// recordFingerprint distinguishes a record from one that another master has stored at the same offset.
type recordFingerprint struct {
	offset, storeTime int64
	bodyCRC           uint32
}

func recordFingerprintOf(v *record.View) recordFingerprint {
	return recordFingerprint{v.PhysicalOffset, v.StoreTimestamp, v.BodyCRC}
}

// fileHeader describes the window that a file and the files before it hold together.
type fileHeader struct {
	hashSeed           uint64
	scannedTo          int64
	lastRecord         recordFingerprint
	evictedBelowOffset int64
	indexedWindows     map[string]time.Duration
	latestExpiry       int64 // the latest second in which an entry of this file expires
	oldestNeededFile   int64 // the number of the oldest file that is still needed
	isOldFormat        bool  // the file has the oldFormat
}

func (s fileHeader) appendTo(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(append(b, format), s.hashSeed)
	for _, n := range []int64{
		s.scannedTo, s.lastRecord.offset, s.lastRecord.storeTime, int64(s.lastRecord.bodyCRC),
		s.evictedBelowOffset, s.latestExpiry, s.oldestNeededFile,
	} {
		b = binary.AppendVarint(b, n)
	}
	b = binary.AppendUvarint(b, uint64(len(s.indexedWindows)))
	for _, topic := range slices.Sorted(maps.Keys(s.indexedWindows)) {
		b = binary.AppendUvarint(packed.AppendText(b, topic), uint64(s.indexedWindows[topic]))
	}
	return b
}

// encode returns the parts of a file.
func encode(s fileHeader, entries []byte) [][]byte {
	head := s.appendTo(nil)
	return [][]byte{head, entries, checksum(head, entries)}
}

func checksum(head, entries []byte) []byte {
	return binary.BigEndian.AppendUint32(nil, crc32.Update(crc32.Checksum(head, castagnoli), castagnoli, entries))
}

// decode undoes encode.
func decode(b []byte) (s fileHeader, entries []byte, ok bool) {
	n := len(b) - crc32.Size
	if n < 9 || b[0] != format && b[0] != oldFormat || !bytes.Equal(checksum(b[:n], nil), b[n:]) {
		return fileHeader{}, nil, false
	}
	r := packed.NewReader(b[9:n], false)
	s = fileHeader{
		hashSeed: binary.BigEndian.Uint64(b[1:]), scannedTo: r.Varint(),
		lastRecord:         recordFingerprint{r.Varint(), r.Varint(), uint32(r.Varint())},
		evictedBelowOffset: r.Varint(), latestExpiry: r.Varint(), oldestNeededFile: r.Varint(),
		indexedWindows: map[string]time.Duration{},
		isOldFormat:    b[0] == oldFormat,
	}
	for left := r.Count(); left > 0 && r.Err() == nil; left-- {
		topic := r.Text()
		s.indexedWindows[topic] = time.Duration(r.Uvarint(uint64(rocketmq.MaxDedupWindow)))
	}
	return s, b[n-r.Left() : n], r.Err() == nil && r.Left()%entrySize == 0
}

// windowFiles keeps the entries of a window in numbered files, each with those that came since the one before. A file
// that is missing, damaged or of another log ends the sequence, and the log is read from there. The window's lock
// guards the fields.
type windowFiles struct {
	fs  vfs.FS
	dir string

	writeMu             sync.Mutex // is held while a file is written; the window's lock is free then
	onDisk              []savedFile
	lastHeader          fileHeader // the header of the last file
	unsavedEntries      []byte
	latestUnsavedExpiry int64 // the latest expiry among the pending entries
}

type savedFile struct{ number, scannedTo, expiry int64 }

func (f *windowFiles) pathOf(number int64) string {
	return filepath.Join(f.dir, fmt.Sprintf("%020d", number))
}

// list returns the numbers of the files, ascending, and how many entries each has at most.
func (f *windowFiles) list() (numbers, entries []int64) {
	infos, _ := f.fs.ReadDir(f.dir) // Without the files, the window is read from the log.
	for _, info := range infos {
		if n, err := strconv.ParseInt(info.Name, 10, 64); err == nil && !info.Dir {
			numbers, entries = append(numbers, n), append(entries, info.Size/entrySize)
		}
	}
	return numbers, entries
}

// read reads a file into a buffer, which entries is a part of. A new one for each file would grow the heap.
func (f *windowFiles) read(number int64, buffer *[]byte) (s fileHeader, entries []byte, ok bool) {
	file, err := f.fs.OpenFile(f.pathOf(number), os.O_RDONLY|vfs.Brief, 0)
	if err != nil {
		return fileHeader{}, nil, false
	}
	defer file.Close() //nolint:errcheck // nothing was written
	size, err := file.Size()
	if err != nil || size > maxFile {
		return fileHeader{}, nil, false
	}
	*buffer = slices.Grow((*buffer)[:0], int(size))[:size]
	if n, _ := file.ReadAt(*buffer, 0); n < len(*buffer) {
		return fileHeader{}, nil, false
	}
	return decode(*buffer)
}

// newestHeader returns the header of the newest valid file.
func (f *windowFiles) newestHeader(buffer *[]byte) (fileHeader, bool) {
	numbers, _ := f.list()
	for _, n := range slices.Backward(numbers) {
		if s, _, ok := f.read(n, buffer); ok {
			return s, true
		}
	}
	return fileHeader{}, false
}

// load fills an empty table from the files that fit the log, removes the others, and returns the last header.
func (f *windowFiles) load(t *table, now int64, fits func(fileHeader) bool) (_ fileHeader, ok bool) {
	f.writeMu.Lock()
	defer f.writeMu.Unlock()
	numbers, entries := f.list()
	f.onDisk, f.lastHeader, f.latestUnsavedExpiry = nil, fileHeader{}, 0
	total, first := int64(0), len(numbers) // The files before first do not fit into the table.
	for ; first > 0 && total < t.guaranteedCapacity(); first-- {
		total += entries[first-1]
	}
	buffer := new([]byte)
	newest, _ := f.newestHeader(buffer)
	t.bulkLoad(total, now, func(add func(entry)) {
		for i, n := range numbers {
			s, b, ok := f.read(n, buffer)
			follows := i == 0 && n <= newest.oldestNeededFile ||
				i > 0 && n == numbers[i-1]+1 && s.hashSeed == f.lastHeader.hashSeed
			if !ok || s.isOldFormat || !follows || !fits(s) {
				return
			}
			f.onDisk, f.lastHeader = append(f.onDisk, savedFile{n, s.scannedTo, s.latestExpiry}), s
			if i < first && s.latestExpiry >= now {
				t.evictedBelowOffset = max(t.evictedBelowOffset, s.lastRecord.offset)
			}
			for ; i >= first && s.latestExpiry >= now && len(b) > 0; b = b[entrySize:] {
				add(decodeEntry(b))
			}
		}
	})
	for _, n := range slices.Backward(numbers[len(f.onDisk):]) {
		_ = f.fs.Remove(f.pathOf(n)) // A file that stays is ignored at the next start too.
	}
	return f.lastHeader, len(f.onDisk) > 0
}

// removeAll removes the folder.
func (f *windowFiles) removeAll() {
	f.writeMu.Lock()
	defer f.writeMu.Unlock()
	f.onDisk, f.lastHeader = nil, fileHeader{}
	if _, err := f.fs.Stat(f.dir); err == nil {
		// Files that stay have the right entries, and their windows hold only until the topic table is known.
		_, _ = f.fs.RemoveAll(f.dir), f.fs.SyncDir(filepath.Dir(f.dir))
	}
}

// addEntry adds an entry to the next file.
func (f *windowFiles) addEntry(e entry, expiry int64) {
	f.unsavedEntries, f.latestUnsavedExpiry = e.appendTo(f.unsavedEntries), max(f.latestUnsavedExpiry, expiry)
}

// isSaveDue reports whether enough has gathered for a file when the log is read up to head.
func (f *windowFiles) isSaveDue(head int64) bool {
	return len(f.unsavedEntries) >= saveEntries*entrySize || head-f.lastHeader.scannedTo >= saveBytes
}

// prepareWrite encodes the next file. The caller must call the result, which writes it and removes expired files.
func (f *windowFiles) prepareWrite(s fileHeader, now int64) (write func() error) {
	number := int64(1)
	if len(f.onDisk) > 0 {
		number = f.onDisk[len(f.onDisk)-1].number + 1
	}
	f.onDisk = append(f.onDisk, savedFile{number, s.scannedTo, f.latestUnsavedExpiry})
	n := slices.IndexFunc(f.onDisk, func(k savedFile) bool {
		return k.number == number || k.expiry >= now && k.scannedTo > s.evictedBelowOffset
	})
	old := f.onDisk[:n]
	f.onDisk = f.onDisk[n:]
	s.latestExpiry, s.oldestNeededFile = f.latestUnsavedExpiry, f.onDisk[0].number
	parts := encode(s, f.unsavedEntries)
	f.lastHeader, f.unsavedEntries, f.latestUnsavedExpiry = s,
		make([]byte, 0, len(f.unsavedEntries)+len(f.unsavedEntries)/8), 0
	f.writeMu.Lock()
	return func() error {
		defer f.writeMu.Unlock()
		err := f.write(f.pathOf(number), parts)
		for _, k := range old {
			_ = f.fs.Remove(f.pathOf(k.number)) // its write may have failed
		}
		return err
	}
}

// write syncs the file, as the log cannot tell a start without the topic table which topics have a window.
func (f *windowFiles) write(name string, parts [][]byte) error {
	if err := durable.MkdirAll(f.fs, f.dir); err != nil {
		return err
	}
	file, err := f.fs.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_TRUNC|vfs.Brief, vfs.FileMode)
	if err != nil {
		return err
	}
	_, err = file.WritevAt(parts, 0)
	return errors.Join(err, file.Sync(), file.Close(), f.fs.SyncDir(f.dir))
}
