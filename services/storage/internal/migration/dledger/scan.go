package dledger

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"os"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/vfs"
)

const (
	headerSize = 48
	// The magic numbers of an entry, of one that DLedger writes for itself, and of the unused end of a file.
	magicEntry, magicNoOp, magicBlank = 1, 2, 1<<32 - 1
	// chunkSize is how much is read or written at a time. It fits into a core's cache.
	chunkSize = 256 << 10
)

// EntryPosition names an entry. Both numbers are -1 before the first one.
type EntryPosition struct{ Term, Index int64 }

// entryHeader precedes the body of a DLedger entry.
type entryHeader struct {
	EntryPosition
	size int64 // includes the body
}

// parseHeader reads the header that b begins with, at a log offset. It reports false for anything else.
func parseHeader(b []byte, at int64) (entryHeader, bool) {
	if len(b) < headerSize {
		return entryHeader{}, false
	}
	small := func(at int) int64 { return int64(binary.BigEndian.Uint32(b[at:])) }
	large := func(at int) int64 { return int64(binary.BigEndian.Uint64(b[at:])) }
	h := entryHeader{EntryPosition{Term: large(16), Index: large(8)}, small(4)}
	return h, (small(0) == magicEntry || small(0) == magicNoOp) && h.size == headerSize+small(44) && large(24) == at &&
		h.Index >= 0
}

// logFile is a file of the old log.
type logFile struct {
	path        string
	start, size int64
	firstIndex  int64 // the index of the file's first entry; -1 if it has plain records
}

func (f logFile) end() int64 { return f.start + f.size }

// read returns up to n bytes from a log offset on.
func (f logFile) read(fsys vfs.FS, at, n int64) ([]byte, error) {
	file, err := fsys.OpenFile(f.path, os.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	defer file.Close() //nolint:errcheck // nothing was written
	return io.ReadAll(io.NewSectionReader(file, at-f.start, n))
}

// scanner reads the files of a log in their order, by the rules of DLedger's own recovery. It also checks each record.
type scanner struct {
	fsys      vfs.FS
	lastEntry EntryPosition
	offset    int64  // the log offset after what was read
	defect    string // why the last file ended before its blank; empty: only zeros follow

	in         *bufio.Reader
	recordView record.View
}

func newScanner(fsys vfs.FS) *scanner {
	return &scanner{fsys: fsys, lastEntry: EntryPosition{-1, -1}, in: bufio.NewReaderSize(nil, chunkSize)}
}

// recordVisitor gets a record and its log offset. It may change the bytes, which are valid until it returns.
type recordVisitor func(rec []byte, v *record.View, at int64) error

// scan visits the records of a file, and reports whether a blank closes it.
func (s *scanner) scan(f logFile, visit recordVisitor) (closed bool, err error) {
	file, err := s.fsys.OpenFile(f.path, os.O_RDONLY, 0)
	if err != nil {
		return false, err
	}
	defer file.Close() //nolint:errcheck // nothing was written
	s.in.Reset(io.NewSectionReader(file, 0, f.size))
	for s.offset, s.defect = f.start, ""; f.end()-s.offset >= record.BlankSize; {
		head, err := s.in.Peek(int(min(headerSize, f.end()-s.offset)))
		if err != nil {
			return false, fmt.Errorf("read %s: %w", f.path, err)
		}
		h, skip, closed := s.parseNextHeader(f, head)
		if h.size == 0 {
			return closed, nil
		}
		if int(h.size) > s.in.Size() {
			s.in = bufio.NewReaderSize(io.NewSectionReader(file, s.offset-f.start, f.end()-s.offset), int(h.size+h.size/8))
		}
		whole, err := s.in.Peek(int(h.size))
		if err != nil {
			return false, fmt.Errorf("read %s: %w", f.path, err)
		}
		if rec := whole[skip:]; len(rec) > 0 {
			if s.defect = s.defectOfRecord(rec, s.offset+skip); s.defect != "" {
				return false, nil
			}
			if err := visit(rec, &s.recordView, s.offset+skip); err != nil {
				return false, err
			}
		}
		_, _ = s.in.Discard(len(whole)) // cannot fail after Peek
		s.offset, s.lastEntry = s.offset+h.size, h.EntryPosition
	}
	return true, nil
}

// parseNextHeader parses the next entry's start. h.size is 0 if there is none. The record begins after skip bytes.
func (s *scanner) parseNextHeader(f logFile, head []byte) (h entryHeader, skip int64, closed bool) {
	first, second := binary.BigEndian.Uint32(head), binary.BigEndian.Uint32(head[4:])
	h, isEntry := parseHeader(head, s.offset)
	switch plain := f.firstIndex < 0; {
	case plain && second == record.MagicBlank, !plain && first == magicBlank:
		return entryHeader{}, 0, true
	case first == 0 && second == 0:
		return entryHeader{}, 0, false
	case plain && first > 0:
		h = entryHeader{s.lastEntry, int64(first)}
	case plain || !isEntry:
		s.defect = "neither an entry nor a record begins there"
	case s.lastEntry.Index >= 0 && (h.Index != s.lastEntry.Index+1 || h.Term < s.lastEntry.Term):
		s.defect = fmt.Sprintf("entry %d of term %d follows entry %d of term %d", h.Index, h.Term, s.lastEntry.Index, s.lastEntry.Term)
	default:
		skip = headerSize
	}
	if s.defect == "" && h.size > min(f.end()-s.offset-record.BlankSize, largestEntry) {
		s.defect = fmt.Sprintf("a length of %d bytes does not fit", h.size)
	}
	if s.defect != "" {
		return entryHeader{}, 0, false
	}
	return h, skip, false
}

// largestEntry bounds the memory that a damaged length can take. DLedger's own buffer has 4 MiB.
const largestEntry = 128 << 20

// defectOfRecord returns what is wrong with a record, or "".
func (s *scanner) defectOfRecord(rec []byte, at int64) string {
	switch size, kind, err := record.CheckView(rec, at, record.CheckOptions{CRC: true, Offset: true}, &s.recordView); {
	case err != nil:
		return err.Error()
	case kind != record.Record || size != len(rec):
		return "the entry holds no record of its length"
	}
	return ""
}
