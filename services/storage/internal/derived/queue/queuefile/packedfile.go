package queuefile

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"

	"github.com/tandemlog/tandem/pkg/vfs"
)

// PackedFileName is the path of the PackedFile in a store's folder.
const PackedFileName = "tandem/shelf"

const (
	packedMagic      = 0x54534831 // TSH1
	packedHeaderSize = 29         // bytes, without the topic
	packChunkSize    = 4096 * UnitSize
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// ErrPackedSync says that the disk has failed to make the packed file durable.
var ErrPackedSync = errors.New("sync shelf")

// Key names a queue.
type Key struct {
	Topic string
	ID    int32
}

// UnitRange is the units [From, To) of a queue.
type UnitRange struct {
	Key
	From, To int64
}

// PackedSize returns the bytes that the extent takes in the file.
func (e UnitRange) PackedSize() int64 {
	return packedHeaderSize + int64(len(e.Topic)) + (e.To-e.From)*UnitSize
}

func (e UnitRange) packedHeader() []byte {
	b := binary.BigEndian.AppendUint32(nil, packedMagic)
	b = binary.BigEndian.AppendUint32(b, 0)
	b = binary.BigEndian.AppendUint64(b, uint64(e.From))
	b = binary.BigEndian.AppendUint64(b, uint64(e.To))
	b = binary.BigEndian.AppendUint32(b, uint32(e.ID))
	b = append(append(b, byte(len(e.Topic))), e.Topic...)
	binary.BigEndian.PutUint32(b[4:], crc32.Checksum(b[8:], castagnoli))
	return b
}

// parseHeader reads the header that b begins with; false when there is none.
func parseHeader(b []byte) (UnitRange, bool) {
	if len(b) < packedHeaderSize || len(b) < packedHeaderSize+int(b[packedHeaderSize-1]) ||
		binary.BigEndian.Uint32(b) != packedMagic {
		return UnitRange{}, false
	}
	b = b[:packedHeaderSize+int(b[packedHeaderSize-1])]
	e := UnitRange{
		Key:  Key{Topic: string(b[packedHeaderSize:]), ID: int32(binary.BigEndian.Uint32(b[24:]))},
		From: int64(binary.BigEndian.Uint64(b[8:])), To: int64(binary.BigEndian.Uint64(b[16:])),
	}
	sound := crc32.Checksum(b[8:], castagnoli) == binary.BigEndian.Uint32(b[4:])
	return e, sound && e.From >= 0 && e.From < e.To && e.To <= math.MaxInt64/(2*UnitSize)
}

// PackedQueue is an extent in the file.
type PackedQueue struct {
	UnitRange

	file    vfs.File
	filePos int64 // the position of its first unit in the file
}

// ReadAt reads whole units from byte pos of the queue on. They are blank before the extent and zeros after it. It
// fails after the Rewrite that has replaced the entry.
func (e *PackedQueue) ReadAt(b []byte, pos int64) error {
	for ; len(b) > 0 && pos < e.From*UnitSize; b, pos = b[UnitSize:], pos+UnitSize {
		AppendUnit(b[:0], BlankUnit())
	}
	n := max(0, min(int64(len(b)), e.To*UnitSize-pos))
	clear(b[n:])
	if n == 0 {
		return nil
	}
	if _, err := e.file.ReadAt(b[:n], e.filePos+pos-e.From*UnitSize); err != nil {
		return fmt.Errorf("read shelf: %w", err)
	}
	return nil
}

// QueueToPack is an extent to be written, and the function that reads its units by their byte position in the queue.
type QueueToPack struct {
	UnitRange
	Read func(b []byte, pos int64) error
}

// PackedFile keeps the units of many queues in one file, so that an idle queue needs no files and folders of its own.
//
// Entries are appended and never changed; a later entry replaces an earlier one of its queue. Rewrite leaves out the
// entries that are no longer needed. The file can be rebuilt from the log, so unreadable entries are skipped.
//
// One owner calls its methods. Any goroutine may read a PackedQueue.
type PackedFile struct {
	fsys vfs.FS
	name string
	file vfs.File // is nil while no file exists
	end  int64    // the position after the last entry
}

// OpenPackedFile opens the packed file of a store's folder, which need not have one, with os.O_RDONLY or os.O_RDWR. It
// returns the last entry of each queue.
func OpenPackedFile(fsys vfs.FS, root string, flag int) (*PackedFile, map[Key]*PackedQueue, error) {
	s := &PackedFile{fsys: fsys, name: filepath.Join(root, PackedFileName)}
	f, err := fsys.OpenFile(s.name, flag, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil, nil
	}
	if err != nil {
		return nil, nil, fmt.Errorf("open shelf: %w", err)
	}
	s.file = f
	entries, err := s.scan()
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("read shelf: %w", err), f.Close())
	}
	return s, entries, nil
}

func (s *PackedFile) scan() (map[Key]*PackedQueue, error) {
	size, err := s.file.Size()
	if err != nil {
		return nil, err
	}
	entries, b := map[Key]*PackedQueue{}, make([]byte, packedHeaderSize+math.MaxUint8)
	for {
		n, err := s.file.ReadAt(b, s.end)
		if err != nil && !errors.Is(err, io.EOF) {
			return nil, err
		}
		e, ok := parseHeader(b[:n])
		if !ok || e.PackedSize() > size-s.end {
			return entries, nil
		}
		entries[e.Key] = newPackedQueue(s.file, s.end, e)
		s.end += e.PackedSize()
	}
}

func newPackedQueue(f vfs.File, at int64, e UnitRange) *PackedQueue {
	return &PackedQueue{UnitRange: e, file: f, filePos: at + packedHeaderSize + int64(len(e.Topic))}
}

// Size returns the bytes of all entries, also the replaced ones.
func (s *PackedFile) Size() int64 { return s.end }

// Add appends the items durably, and returns their entries.
func (s *PackedFile) Add(items []QueueToPack) ([]*PackedQueue, error) {
	if s.file == nil {
		f, err := s.fsys.OpenFile(s.name, os.O_RDWR|os.O_CREATE, vfs.FileMode)
		if err != nil {
			return nil, fmt.Errorf("make shelf: %w", err)
		}
		s.file = f
	}
	entries, end, err := writePacked(s.file, s.end, items)
	if err == nil {
		err = s.syncDir()
	}
	if err != nil {
		return nil, errors.Join(err, s.file.Truncate(s.end)) // a full disk gets its last space back
	}
	s.end = end
	return entries, nil
}

// writePacked makes the items the end of f from at on, durably.
func writePacked(f vfs.File, at int64, items []QueueToPack) (entries []*PackedQueue, end int64, err error) {
	if err := f.Truncate(at); err != nil { // a write that has failed may have left entries there
		return nil, 0, fmt.Errorf("write shelf: %w", err)
	}
	w, buf := bufio.NewWriterSize(io.NewOffsetWriter(f, at), packChunkSize), make([]byte, packChunkSize)
	for _, item := range items {
		_, err = w.Write(item.packedHeader())
		for pos := item.From * UnitSize; pos < item.To*UnitSize && err == nil; pos += packChunkSize {
			b := buf[:min(packChunkSize, item.To*UnitSize-pos)]
			if err = item.Read(b, pos); err == nil {
				_, err = w.Write(b)
			}
		}
		if err != nil {
			break
		}
		entries, at = append(entries, newPackedQueue(f, at, item.UnitRange)), at+item.PackedSize()
	}
	if err == nil {
		err = w.Flush()
	}
	if err != nil {
		return nil, 0, fmt.Errorf("write shelf: %w", err)
	}
	if err := f.Sync(); err != nil {
		return nil, 0, fmt.Errorf("%w: %w", ErrPackedSync, err)
	}
	return entries, at, nil
}

// Rewrite replaces the file by one that has just the items, or by none. It calls moved with each new entry while the
// old ones can still be read.
func (s *PackedFile) Rewrite(items []QueueToPack, moved func(i int, e *PackedQueue)) error {
	temp := s.name + ".tmp"
	f, err := s.fsys.OpenFile(temp, os.O_RDWR|os.O_CREATE, vfs.FileMode)
	if err != nil {
		return fmt.Errorf("make shelf: %w", err)
	}
	entries, end, err := writePacked(f, 0, items)
	if err == nil {
		err = s.fsys.Rename(temp, s.name)
	}
	if err != nil {
		return errors.Join(err, f.Close(), s.fsys.Remove(temp))
	}
	for i, e := range entries {
		moved(i, e)
	}
	err = s.Close()
	s.file, s.end = f, end
	if end == 0 {
		err = errors.Join(err, s.Close(), s.fsys.Remove(s.name))
	}
	return errors.Join(err, s.syncDir())
}

func (s *PackedFile) syncDir() error {
	err := s.fsys.SyncDir(filepath.Dir(s.name))
	if err != nil && !errors.Is(err, vfs.ErrNoDescriptor) {
		return fmt.Errorf("%w: %w", ErrPackedSync, err)
	}
	return err
}

// Close closes the file.
func (s *PackedFile) Close() error {
	f := s.file
	if s.file = nil; f == nil {
		return nil
	}
	return f.Close()
}
