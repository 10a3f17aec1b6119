package tablechunk

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/tandemlog/tandem/services/internal/packed"
)

const (
	// MaxEntries bounds the entries and deletions of a chunk.
	MaxEntries = 1024
	// SoftBytes is the size from which a chunk takes no further entry.
	SoftBytes = 1 << 20
	// MaxBytes bounds a chunk: SoftBytes, a megabyte for its last entry, one for the unknown fields, and the rest.
	MaxBytes = SoftBytes + 2<<20 + 64<<10

	format       = 2
	flagsIndex   = 2 // the index of the flags in a chunk
	checksumSize = 4
)

const (
	flagFull byte = 1 << iota
	flagLast
	flagSameUnknown
)

// The byte before an entry, and the byte after the last one.
const (
	entryFollows = 1
	entriesEnd   = 0
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// TableKind says which table a sequence of chunks belongs to.
type TableKind uint8

// The tables.
const (
	Topics TableKind = 1 + iota
	ConsumerOffsets
	DelayOffsets
	Groups
)

// Version is a table's version, RocketMQ's DataVersion.
type Version struct {
	Epoch     int64 // the epoch of the master that made it
	Timestamp int64 // ms since 1970
	Counter   int64 // one more with each change
}

// Head describes a sequence. Each of its chunks repeats it.
type Head struct {
	Kind TableKind
	// Full says that the sequence has the complete table. From means nothing then.
	Full bool
	// UnknownFieldsUnchanged says that the table's top-level JSON fields, which Tandem does not know, have not changed.
	UnknownFieldsUnchanged       bool
	From, To                     Version
	TableHash                    uint64 // the hash of the table at To
	TotalEntries, TotalDeletions int    // of all chunks together
}

// HasUnknownFields reports whether the chunk with a number has the table's unknown top-level fields.
func (h Head) HasUnknownFields(number int) bool { return number == 0 && !h.UnknownFieldsUnchanged }

// AppendHead begins the chunk with a number in b, which must be empty. The caller then appends, in this order:
//
//   - the unknown fields, if the head HasUnknownFields for this number;
//   - AppendDeletionCount, and as many AppendDeletion;
//   - for each entry AppendEntryStart, and then its key and value;
//   - AppendEnd.
func AppendHead(b []byte, h Head, number int) []byte {
	var flags byte
	if h.Full {
		flags |= flagFull
	}
	if h.UnknownFieldsUnchanged {
		flags |= flagSameUnknown
	}
	b = append(b, format, byte(h.Kind), flags)
	b = binary.AppendUvarint(b, uint64(number))
	b = appendVersion(b, h.From)
	b = appendVersion(b, h.To)
	b = binary.BigEndian.AppendUint64(b, h.TableHash)
	b = binary.AppendUvarint(b, uint64(h.TotalEntries))
	return binary.AppendUvarint(b, uint64(h.TotalDeletions))
}

func appendVersion(b []byte, v Version) []byte {
	b = binary.AppendVarint(b, v.Epoch)
	b = binary.AppendVarint(b, v.Counter)
	return binary.AppendVarint(b, v.Timestamp)
}

// AppendDeletionCount appends how many deletions this chunk has.
func AppendDeletionCount(b []byte, n int) []byte { return binary.AppendUvarint(b, uint64(n)) }

// AppendDeletion appends a deletion. change is the counter of the version that made it.
func AppendDeletion(b []byte, key string, change int64) []byte {
	return binary.AppendVarint(packed.AppendText(b, key), change)
}

// AppendEntryStart appends what precedes an entry's key. change is the counter of the version that made the entry, and
// absent has a bit for each field that the entry's JSON lacked.
func AppendEntryStart(b []byte, change int64, absent uint32) []byte {
	b = binary.AppendVarint(append(b, entryFollows), change)
	return binary.AppendUvarint(b, uint64(absent))
}

// AppendEnd completes a chunk. last says that it ends its sequence.
func AppendEnd(b []byte, last bool) []byte {
	if last {
		b[flagsIndex] |= flagLast
	}
	b = append(b, entriesEnd)
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// IsLast reports whether a chunk that AppendEnd has completed is the last one of its sequence.
func IsLast(chunk []byte) bool { return chunk[flagsIndex]&flagLast != 0 }
