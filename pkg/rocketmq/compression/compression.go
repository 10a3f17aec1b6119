package compression

import (
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"io"

	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

// MaxPlain bounds a decompressed body, bytes.
const MaxPlain = 16 << 20

// Bits of a record's system flag.
const (
	flagCompressed = 0x1
	flagCodec      = 0x700
	codecLZ4       = 0x100
	codecZstd      = 0x200
)

// IsGzip reports whether a body was compressed with gzip, which has no bits in the system flag.
func IsGzip(body []byte, sysFlag int32) bool {
	return sysFlag&flagCompressed != 0 && bytes.HasPrefix(body, []byte{0x1f, 0x8b})
}

// Undo returns a body as it was before its producer compressed it, if it did. For one that cannot be decompressed, or
// not within MaxPlain, it returns the body as it is, and false.
func Undo(body []byte, sysFlag int32) (_ []byte, plain bool) {
	return UndoWithin(body, sysFlag, MaxPlain)
}

// UndoWithin is Undo for a body of at most limit bytes.
func UndoWithin(body []byte, sysFlag int32, limit int) (_ []byte, plain bool) {
	var r io.Reader
	var err error
	switch {
	case sysFlag&flagCompressed == 0:
		return body, true
	case IsGzip(body, sysFlag):
		r, err = gzip.NewReader(bytes.NewReader(body))
	case sysFlag&flagCodec == codecLZ4:
		r = lz4.NewReader(bytes.NewReader(body))
	case sysFlag&flagCodec == codecZstd: // with a concurrency of 1 there is nothing to close
		r, err = zstd.NewReader(bytes.NewReader(body), zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(128<<20))
	default:
		r, err = zlib.NewReader(bytes.NewReader(body))
	}
	if err != nil {
		return body, false
	}
	out, err := io.ReadAll(io.LimitReader(r, int64(limit)+1))
	if err != nil || len(out) == 0 || len(out) > limit {
		return body, false
	}
	return out, true
}
