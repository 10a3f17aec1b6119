package grpcx

import "encoding/binary"

// Of HTTP/2, RFC 9113.
const (
	prefaceSize     = 24
	frameHeaderSize = 9
	resetSize       = 4
	frameHeaders    = 1
	frameReset      = 3
	frameGoAway     = 7
	flagEndStream   = 1
)

// frame is the beginning of an HTTP/2 frame.
type frame struct {
	kind, flags byte
	stream      uint32
	code        uint32 // of a reset; 0: no error
}

// frameScanner follows the frames of one direction of a connection.
type frameScanner struct {
	skip   int // bytes up to the next header
	head   [frameHeaderSize + resetSize]byte
	filled int
}

// scan takes the next bytes, and calls found for each frame.
func (s *frameScanner) scan(b []byte, found func(frame)) {
	for len(b) > 0 {
		skipped := min(s.skip, len(b))
		copied := copy(s.head[s.filled:s.headSize()], b[skipped:])
		b, s.skip, s.filled = b[skipped+copied:], s.skip-skipped, s.filled+copied
		if s.filled < s.headSize() {
			continue
		}
		f := frame{kind: s.head[3], flags: s.head[4], stream: binary.BigEndian.Uint32(s.head[5:]) &^ (1 << 31)}
		if f.kind == frameReset {
			f.code = binary.BigEndian.Uint32(s.head[frameHeaderSize:])
		} else {
			s.skip = int(binary.BigEndian.Uint32(s.head[:]) >> 8)
		}
		s.filled = 0
		found(f)
	}
}

// headSize returns how many bytes of the current frame are needed. gRPC ends a connection whose reset has another size.
func (s *frameScanner) headSize() int {
	if s.filled >= frameHeaderSize && s.head[3] == frameReset {
		return len(s.head)
	}
	return frameHeaderSize
}
