package sendgroup

import (
	"sync"
	"time"

	"google.golang.org/grpc/encoding"
	protocodec "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

const (
	// groupTag begins the field SendGroupsRequest.group.
	groupTag = 1<<3 | byte(protowire.BytesType)
	// headSize is the size of that tag and of the length, which is padded so that it can be written last.
	headSize = 6
	// maxPooled bounds the buffers that are used again, in bytes.
	maxPooled = 8 << 20
)

// Frame has the bytes of a SendGroupsRequest in a pooled buffer. Protobuf would copy each body once more on each side.
type Frame struct{ buffer *[]byte }

// framePool is a mem.BufferPool that does not clear its buffers.
type framePool struct{ free sync.Pool }

var frames framePool

func (p *framePool) Get(size int) *[]byte {
	b, _ := p.free.Get().(*[]byte)
	if b == nil || cap(*b) < size {
		b = new(make([]byte, size+size/4))
	}
	*b = (*b)[:size]
	return b
}

func (p *framePool) Put(b *[]byte) {
	if b != nil && cap(*b) <= maxPooled {
		p.free.Put(b)
	}
}

// NewFrame encodes a group that takes about that many bytes. Sending the frame with Codec releases it.
func NewFrame(group []*Send, expectedSize int) Frame {
	buffer := frames.Get(headSize + expectedSize)
	b := AppendGroup((*buffer)[:headSize], group, time.Now())
	b[0] = groupTag
	for i, size := 1, len(b)-headSize; i < headSize; i, size = i+1, size>>7 {
		b[i] = byte(size) | 0x80
	}
	b[headSize-1] &^= 0x80
	*buffer = b
	return Frame{buffer}
}

// Size returns the bytes of the request.
func (f *Frame) Size() int { return len(*f.buffer) }

// UnmarshalBuffers takes a received request. The codec of a grpcx.Server calls it.
func (f *Frame) UnmarshalBuffers(data mem.BufferSlice) error {
	f.buffer = frames.Get(data.Len())
	data.CopyTo(*f.buffer)
	return nil
}

// EncodedGroup returns the encoded group of a request. Fields behind it are ignored, as a later release may add some.
func (f *Frame) EncodedGroup() ([]byte, error) {
	if b := *f.buffer; len(b) > 0 && b[0] == groupTag {
		if group, size := protowire.ConsumeBytes(b[1:]); size > 0 {
			return group, nil
		}
	}
	return nil, errdefs.Invalid("group", "is missing, or is not the first field of the request")
}

// Release gives the buffer back.
func (f *Frame) Release() {
	frames.Put(f.buffer)
	f.buffer = nil
}

// Codec returns gRPC's codec for a client that also sends values of Frame.
func Codec() encoding.CodecV2 { return frameCodec{encoding.GetCodecV2(protocodec.Name)} }

type frameCodec struct{ encoding.CodecV2 }

func (c frameCodec) Marshal(v any) (mem.BufferSlice, error) {
	if f, ok := v.(Frame); ok {
		return mem.BufferSlice{mem.NewBuffer(f.buffer, &frames)}, nil
	}
	return c.CodecV2.Marshal(v)
}
