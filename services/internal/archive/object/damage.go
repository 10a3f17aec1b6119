package object

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/internal/archive"
)

// Stretch is the bytes of a log from an offset on. It divides no sound record.
type Stretch struct {
	From int64
	Data []byte
}

// Mender is a log that knows other copies of its bytes.
type Mender interface {
	// Mend replaces the damage in a stretch, as far as a sound copy can be found.
	Mend(s Stretch) error
}

// Range returns the offsets of the stretch.
func (s Stretch) Range() archive.Range {
	return archive.Range{From: s.From, To: s.From + int64(len(s.Data))}
}

func (s Stretch) bytesOf(r archive.Range) []byte { return s.Data[r.From-s.From : r.To-s.From] }

// Within returns the part of the stretch that lies in a range, which must overlap it. The two share their bytes.
func (s Stretch) Within(r archive.Range) Stretch {
	r = r.Intersect(s.Range())
	return Stretch{r.From, s.bytesOf(r)}
}

// FillerHead is how many bytes [IsFiller] needs.
const FillerHead = record.BlankSize

// IsFiller reports whether a range of the log with a size and with these first bytes is the end of a file, which had no
// room for the next record.
func IsFiller(head []byte, size int64) bool {
	if size < FillerHead {
		return len(bytes.Trim(head, "\x00")) == 0
	}
	return int64(binary.BigEndian.Uint32(head)) == size && binary.BigEndian.Uint32(head[4:]) == record.MagicBlank
}

// isPlainFiller reports by the checksum whether a block is a filler that has only zeros after its head. RocketMQ
// may leave other bytes there.
func (b Block) isPlainFiller() bool {
	var sum uint32
	left := b.Size
	if left >= FillerHead {
		sum, left = crc32.Checksum(record.AppendBlank(nil, int32(left)), castagnoli), left-FillerHead
	}
	const step = 4096
	for zeros := make([]byte, step); left > 0; left -= step {
		sum = crc32.Update(sum, castagnoli, zeros[:min(left, step)])
	}
	return sum == b.CRC
}

// each calls f for each record, filler and damaged range.
func (s Stretch) each(f func(r archive.Range, damaged bool)) {
	var v record.View
	for at, rest := s.From, s.Data; len(rest) > 0; {
		size, sound := Next(rest, at, &v)
		if size == 0 {
			size = skip(rest, at)
		}
		f(archive.Range{From: at, To: at + int64(size)}, !sound && !IsFiller(rest[:size], int64(size)))
		at, rest = at+int64(size), rest[size:]
	}
}

// Damage returns the ranges that are neither a sound record nor the filler of a file.
func (s Stretch) Damage() (all []archive.Range) {
	s.each(func(r archive.Range, damaged bool) {
		if damaged {
			all = append(all, r)
		}
	})
	return all
}

// Take replaces the given ranges, which are sorted and lie within the stretch, by what is sound in another copy of the
// same log. It reports whether that has changed a byte.
func (s Stretch) Take(other Stretch, ranges ...archive.Range) (changed bool) {
	other.each(func(r archive.Range, damaged bool) {
		for len(ranges) > 0 && ranges[0].To <= r.From {
			ranges = ranges[1:]
		}
		if !damaged && len(ranges) > 0 && r.Overlaps(ranges[0]) {
			r = r.Intersect(ranges[0])
			changed = changed || !bytes.Equal(s.bytesOf(r), other.bytesOf(r))
			copy(s.bytesOf(r), other.bytesOf(r))
		}
	})
	return changed
}
