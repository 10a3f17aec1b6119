package tablechunk

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"math"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/fastjson"
	"github.com/tandemlog/tandem/services/internal/packed"
)

// Errors.
var (
	// ErrBroken says that bytes are no chunk.
	ErrBroken = errdefs.New(errdefs.DataLoss, "BROKEN_CHUNK", "not a chunk of a table")
	// ErrNewer says that a chunk has a format, a kind or a flag that a newer version may have made.
	ErrNewer = fastjson.ErrShape.WithRemedy("both nodes should run the same version")
	// ErrIncomplete says that a part of a sequence is missing, or is out of order.
	ErrIncomplete = errdefs.New(errdefs.DataLoss, "TABLE_NOT_WHOLE", "the table is not complete")
)

// EntryReceiver receives the entries and deletions of a sequence. Its methods report bytes that they cannot read by
// failing the reader.
type EntryReceiver interface {
	// Begin gets the head of each chunk before anything else, and may refuse it.
	Begin(h Head) error
	// ReadUnknown reads the top-level JSON fields of the table that Tandem does not know.
	ReadUnknown(r *packed.Reader)
	// Delete takes a deletion; see AppendDeletion.
	Delete(key string, change int64)
	// ReadEntry reads an entry's key and value; see AppendEntryStart.
	ReadEntry(r *packed.Reader, change int64, absent uint32) error
}

// SequenceReader reads the chunks of one change in order. The zero value waits for the first chunk.
type SequenceReader struct {
	// ShareStringMemory lets the short texts of a complete table share their memory. It is for a caller that keeps all
	// entries of such a table or none; see packed.NewReader.
	ShareStringMemory bool

	head                       Head
	chunksRead                 int
	entriesRead, deletionsRead int // These count what has been read so far.
	done                       bool
}

// Add takes the next chunk, and gives what it holds to c. After an error, the sequence and what c has got must be
// thrown away.
func (s *SequenceReader) Add(data []byte, c EntryReceiver) error {
	r, err := s.verifyChunk(data)
	if err != nil {
		return err
	}
	h, number, last, err := readHead(r)
	if err != nil {
		return err
	}
	if err := c.Begin(h); err != nil {
		return err
	}
	if err := s.checkOrder(h, number); err != nil {
		return err
	}
	if h.HasUnknownFields(number) {
		c.ReadUnknown(r)
	}
	if err := s.readBody(r, c); err != nil {
		return err
	}
	s.head, s.chunksRead, s.done = h, s.chunksRead+1, last
	return s.checkCounts()
}

// Done reports whether the last chunk has come.
func (s *SequenceReader) Done() bool { return s.done }

// CheckDone returns ErrIncomplete unless the last chunk has come.
func (s *SequenceReader) CheckDone() error {
	if !s.done {
		return ErrIncomplete.With("chunks", s.chunksRead).WithMsg("the last chunk is missing")
	}
	return nil
}

// verifyChunk checks the size and the checksum of a chunk, and returns a reader of the rest.
func (s *SequenceReader) verifyChunk(data []byte) (*packed.Reader, error) {
	if len(data) < checksumSize || len(data) > MaxBytes {
		return nil, ErrBroken.WithMsg("a chunk of %d bytes", len(data))
	}
	body, sum := data[:len(data)-checksumSize], data[len(data)-checksumSize:]
	if crc32.Checksum(body, castagnoli) != binary.BigEndian.Uint32(sum) {
		return nil, ErrBroken.WithMsg("the checksum of a chunk is wrong")
	}
	full := len(body) > flagsIndex && body[flagsIndex]&flagFull != 0
	return packed.NewReader(body, s.ShareStringMemory && full), nil
}

func readHead(r *packed.Reader) (h Head, number int, last bool, _ error) {
	if got := r.Byte(); got != format && r.Err() == nil {
		return h, 0, false, ErrNewer.WithMsg("a chunk of format %d, want %d", got, format)
	}
	kind, flags := TableKind(r.Byte()), r.Byte()
	known := kind >= Topics && kind <= Groups && flags&^(flagFull|flagLast|flagSameUnknown) == 0
	if !known && r.Err() == nil {
		return h, 0, false, ErrNewer.WithMsg("a chunk of kind %d, with the flags %#x", kind, flags)
	}
	h.Kind, h.Full, h.UnknownFieldsUnchanged = kind, flags&flagFull != 0, flags&flagSameUnknown != 0
	number = int(r.Uvarint(math.MaxInt32))
	h.From, h.To = readVersion(r), readVersion(r)
	if sum := r.Take(8); sum != nil {
		h.TableHash = binary.BigEndian.Uint64(sum)
	}
	h.TotalEntries, h.TotalDeletions = int(r.Uvarint(math.MaxInt32)), int(r.Uvarint(math.MaxInt32))
	return h, number, flags&flagLast != 0, readerError(r)
}

func readVersion(r *packed.Reader) Version {
	return Version{Epoch: r.Varint(), Counter: r.Varint(), Timestamp: r.Varint()}
}

// checkOrder refuses a chunk that is not the next one of this sequence.
func (s *SequenceReader) checkOrder(h Head, number int) error {
	if s.done || number != s.chunksRead {
		return ErrIncomplete.With("chunk", number).With("want", s.chunksRead)
	}
	h.UnknownFieldsUnchanged = s.head.UnknownFieldsUnchanged // it counts only in the first chunk
	if number > 0 && h != s.head {
		return ErrIncomplete.With("chunk", number).WithMsg("a chunk of another table in between")
	}
	return nil
}

// readBody reads the deletions and the entries of a chunk.
func (s *SequenceReader) readBody(r *packed.Reader, c EntryReceiver) error {
	for n := r.Uvarint(MaxEntries); n > 0 && r.Err() == nil; n-- {
		c.Delete(r.Text(), r.Varint())
		s.deletionsRead++
	}
	for next := r.Byte(); next != entriesEnd; next = r.Byte() { // a reader that has failed returns 0
		if next != entryFollows {
			r.Failf("the byte %d before an entry", next)
			break
		}
		change, absent := r.Varint(), uint32(r.Uvarint(math.MaxUint32))
		if err := c.ReadEntry(r, change, absent); err != nil {
			return err
		}
		s.entriesRead++
	}
	if r.Left() > 0 {
		r.Failf("%d bytes behind the end of a chunk", r.Left())
	}
	return readerError(r)
}

// checkCounts compares the entries and deletions that have come with the numbers in the head.
func (s *SequenceReader) checkCounts() error {
	h := s.head
	tooMany := s.entriesRead > h.TotalEntries || s.deletionsRead > h.TotalDeletions
	tooFew := s.done && (s.entriesRead < h.TotalEntries || s.deletionsRead < h.TotalDeletions)
	if tooMany || tooFew {
		return ErrIncomplete.With("entries", s.entriesRead).With("want", h.TotalEntries).
			With("deleted", s.deletionsRead).With("want_deleted", h.TotalDeletions)
	}
	return nil
}

// readerError returns the error of a reader as ErrBroken, unless an EntryReceiver has found a flag of a newer version
// in a value.
func readerError(r *packed.Reader) error {
	err := r.Err()
	if err == nil || errors.Is(err, ErrNewer) {
		return err
	}
	return ErrBroken.Wrap(err)
}
