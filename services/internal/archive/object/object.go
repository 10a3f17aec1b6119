package object

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"

	"github.com/zeebo/xxh3"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/internal/packed"
)

// ErrDamaged is an object that is not what was written.
var ErrDamaged = errdefs.New(errdefs.DataLoss, "ARCHIVE_DAMAGED", "an object of the archive is damaged").
	WithRemedy("put the original object back, or restore to the last good time")

// Object is the bytes for a bucket, and their name with its sum.
type Object struct {
	Name archive.Name
	Data []byte
}

func header(n archive.Name) []byte {
	return fmt.Appendf(nil, "tandem-archive 1 %s %d %d %d %016x %d\n",
		n.Kind, n.From, n.To, n.Epoch.Number, n.Epoch.ID, n.Time)
}

// sumOf finds damage. A cryptographic hash would protect no better, as whoever can change an object can also rename
// it, and SHA-256 can take two fifths of the CPU of an upload.
func sumOf(data []byte) [16]byte { return xxh3.Hash128(data).Bytes() }

// Body checks an object against its name, and returns what [Buffers.Seal] was given.
func (o Object) Body() ([]byte, error) {
	body, ok := bytes.CutPrefix(o.Data, header(o.Name))
	if !ok || sumOf(o.Data) != o.Name.Sum ||
		o.Name.Kind == archive.KindTail && int64(len(body)) != o.Name.To-o.Name.From {
		return nil, ErrDamaged.With("object", o.Name)
	}
	return body, nil
}

// EncodeHistory returns the body of an epoch object.
func EncodeHistory(h epochs.History) []byte {
	b := AppendNumbers(nil, int64(len(h)))
	for _, e := range h {
		b = AppendNumbers(binary.BigEndian.AppendUint64(b, e.ID), e.Epoch, e.Start)
	}
	return b
}

// ParseHistory is the inverse of [EncodeHistory].
func ParseHistory(body []byte) (epochs.History, error) {
	r := packed.NewReader(body, false)
	var h epochs.History
	for n := r.Count(); n > 0 && r.Err() == nil; n-- {
		var e epochs.Entry
		e.ID, e.Epoch, e.Start = binary.BigEndian.Uint64(fixed(r, 8)), number(r), number(r)
		if !e.MayFollow(h.Last()) {
			r.Failf("the epochs are not in order")
		}
		h = append(h, e)
	}
	return h, finish(r)
}

// EncodeMark returns the body of a mark.
func EncodeMark(names []archive.Name) []byte {
	var b []byte
	for _, n := range names {
		b = append(append(b, n.String()...), '\n')
	}
	return b
}

// ParseMark is the inverse of [EncodeMark].
func ParseMark(body []byte) ([]archive.Name, error) {
	var names []archive.Name
	for line := range bytes.Lines(body) {
		key, ended := bytes.CutSuffix(line, []byte("\n"))
		n, err := archive.Parse(string(key))
		if err != nil || !ended {
			return nil, ErrDamaged.With("line", len(names)+1)
		}
		names = append(names, n)
	}
	return names, nil
}

// AppendNumbers appends each number as an unsigned varint.
func AppendNumbers(b []byte, numbers ...int64) []byte {
	for _, n := range numbers {
		b = binary.AppendUvarint(b, uint64(n))
	}
	return b
}

func number(r *packed.Reader) int64 { return int64(r.Uvarint(math.MaxInt64)) }
func signed(r *packed.Reader) int64 { return int64(r.Uvarint(math.MaxUint64)) }

// appendBytes appends data after its length. Unlike a text, it need not be UTF-8.
func appendBytes[T string | []byte](b []byte, data T) []byte {
	return append(AppendNumbers(b, int64(len(data))), data...)
}

func takeBytes(r *packed.Reader) []byte { return r.Take(r.Count()) }

// fixed returns n bytes, which are zeros after an error.
func fixed(r *packed.Reader, n int) []byte {
	if b := r.Take(n); len(b) == n {
		return b
	}
	return make([]byte, n)
}

func finish(r *packed.Reader) error {
	if r.Err() == nil && r.Left() > 0 {
		r.Failf("bytes follow the end")
	}
	if err := r.Err(); err != nil {
		return ErrDamaged.Wrap(err)
	}
	return nil
}
