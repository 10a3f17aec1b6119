package grpcx

import "encoding/binary"

// Of HTTP/2, RFC 9113.
const (
	prefaceSize     = 24
	frameHeaderSize = 9
	resetSize       = 4
	frameData       = 0
	frameHeaders    = 1
	frameReset      = 3
	frameGoAway     = 7
	flagEndStream   = 1
	flagPadded      = 8
)

// messagePrefixSize is the size of what precedes a message of gRPC: whether it is compressed, and its length.
const messagePrefixSize = 5

// UnknownSize stands for the size of a request that shows only when it is decoded.
const UnknownSize = -1

// frame is the beginning of an HTTP/2 frame.
type frame struct {
	kind, flags byte
	stream      uint32
	code        uint32 // of a reset; 0: no error
	// messageSize is what a DATA frame announces, if it is the first of its stream. It may be UnknownSize.
	messageSize int64
}

// frameScanner follows the frames of one direction of a connection.
type frameScanner struct {
	skip   int // bytes up to the next header
	head   [frameHeaderSize + messagePrefixSize]byte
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
		switch payload := s.head[frameHeaderSize:s.filled]; {
		case f.kind == frameReset:
			f.code = binary.BigEndian.Uint32(payload)
		case len(payload) == messagePrefixSize && payload[0] == 0:
			f.messageSize = int64(binary.BigEndian.Uint32(payload[1:]))
		default:
			f.messageSize = UnknownSize
		}
		s.skip = max(s.payloadSize()-(s.filled-frameHeaderSize), 0)
		s.filled = 0
		found(f)
	}
}

func (s *frameScanner) payloadSize() int { return int(binary.BigEndian.Uint32(s.head[:]) >> 8) }

// headSize returns how many bytes of the current frame are needed. gRPC ends a connection whose reset has another size.
func (s *frameScanner) headSize() int {
	switch kind, flags := s.head[3], s.head[4]; {
	case s.filled < frameHeaderSize:
	case kind == frameReset:
		return frameHeaderSize + resetSize
	case kind == frameData && flags&flagPadded == 0 && s.payloadSize() >= messagePrefixSize:
		return frameHeaderSize + messagePrefixSize
	}
	return frameHeaderSize
}
