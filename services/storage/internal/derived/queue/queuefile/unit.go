package queuefile

import (
	"encoding/binary"
	"math"
)

// UnitSize is the bytes of a unit in a file.
const UnitSize = 20

// Unit is one entry of a queue.
type Unit struct {
	LogOffset int64 // the record's log offset
	Size      int32 // the record's size in bytes
	TagsCode  int64 // hash of the tags, or when a delayed message is due, ms
}

// BlankUnit returns the unit that fills the place of a message that is not in the log (RocketMQ: fillPreBlank).
func BlankUnit() Unit { return Unit{Size: math.MaxInt32} }

// Blank reports whether there is no message in the unit's place: readers pass it over.
func (u Unit) Blank() bool { return u.LogOffset == 0 && u.Size == math.MaxInt32 }

// End returns the log offset after the record.
func (u Unit) End() int64 { return u.LogOffset + int64(u.Size) }

// Valid is RocketMQ's test of a unit; what was never written fails it.
func (u Unit) Valid() bool { return u.LogOffset >= 0 && u.Size > 0 }

// HasExtAddress reports whether the tags code is an address in RocketMQ's ConsumeQueueExt (isExtAddr), and no hash.
func (u Unit) HasExtAddress() bool { return u.TagsCode < math.MinInt32 }

// EqualIgnoringExt reports whether u equals w, or differs only by a ConsumeQueueExt address as its tags code.
func (u Unit) EqualIgnoringExt(w Unit) bool {
	return u.LogOffset == w.LogOffset && u.Size == w.Size && (u.TagsCode == w.TagsCode || u.HasExtAddress())
}

// AppendUnit appends the unit's bytes.
func AppendUnit(dst []byte, u Unit) []byte {
	dst = binary.BigEndian.AppendUint64(dst, uint64(u.LogOffset))
	dst = binary.BigEndian.AppendUint32(dst, uint32(u.Size))
	return binary.BigEndian.AppendUint64(dst, uint64(u.TagsCode))
}

// DecodeUnit decodes the first UnitSize bytes of b.
func DecodeUnit(b []byte) Unit {
	return Unit{
		LogOffset: int64(binary.BigEndian.Uint64(b)),
		Size:      int32(binary.BigEndian.Uint32(b[8:])),
		TagsCode:  int64(binary.BigEndian.Uint64(b[12:])),
	}
}
