package sendgroup

import (
	"encoding/binary"
	"math"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

func appendVarints(b []byte, numbers ...int64) []byte {
	for _, n := range numbers {
		b = binary.AppendVarint(b, n)
	}
	return b
}

func appendBytes[T string | []byte](b []byte, value T) []byte {
	return append(binary.AppendVarint(b, int64(len(value))), value...)
}

func boolToInt(set bool) int64 {
	if set {
		return 1
	}
	return 0
}

// fieldReader reads numbers and byte strings. After the first fault, kept in err, it returns the lowest allowed values.
type fieldReader struct {
	data   []byte
	offset int
	err    error
}

func (r *fieldReader) more() bool { return r.err == nil && r.offset < len(r.data) }

func (r *fieldReader) fail(field string) {
	if r.err == nil {
		r.err = errdefs.Invalid(field, "is malformed or out of range at byte %d", r.offset).
			WithRemedy("use MessageService; only Tandem's proxy speaks this format")
	}
	r.offset = len(r.data)
}

func (r *fieldReader) varintInRange(field string, least, most int64) int64 {
	n, size := binary.Varint(r.data[r.offset:])
	if size <= 0 || n < least || n > most {
		r.fail(field)
		return least
	}
	r.offset += size
	return n
}

func (r *fieldReader) int32(field string) int32 {
	return int32(r.varintInRange(field, math.MinInt32, math.MaxInt32))
}

func (r *fieldReader) int64(field string) int64 {
	return r.varintInRange(field, math.MinInt64, math.MaxInt64)
}

func (r *fieldReader) bytes(field string) []byte {
	size := int(r.varintInRange(field, 0, math.MaxInt32))
	if size > len(r.data)-r.offset {
		r.fail(field)
		return nil
	}
	r.offset += size
	return r.data[r.offset-size : r.offset : r.offset]
}
