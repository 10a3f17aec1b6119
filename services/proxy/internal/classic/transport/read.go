package transport

import (
	"io"
	"slices"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
)

// This file reads frames. A request that is too large, or for which there is no memory, is skipped and refused: the
// client's producers and consumers share the connection, and must not lose it.

// maxSkippedFrame is the size of the largest frame that is skipped. A greater length is the start of TLS or of a text.
const maxSkippedFrame = 256 << 20

// Frame is a request or an answer.
type Frame struct {
	*frame.Command
	Body []byte
	// Refusal says why a request is not carried out.
	Refusal error

	unreadBytes int     // the size of the body, until that is read
	cost        int     // what the frame has taken of the memory budget
	pooledBody  *[]byte // holds Body; nil: that has memory of its own
	isSend      bool    // is from its Traits
}

// BodySize returns the size of the body that ReadBody is going to read.
func (f *Frame) BodySize() int { return f.unreadBytes }

// RecycleBody lets another frame use the memory of a pooled body. It may be called once.
func (f *Frame) RecycleBody() { releaseBodyBuffer(f.pooledBody) }

// ReadHeader reads a frame up to its body, and ReadBody must follow. parse gets each header that fits into the reader's
// buffer, and must not keep the text.
func (r *Reader) ReadHeader(parse func(frame.Encoding, []byte) (*frame.Command, error)) (f Frame, _ error) {
	c, in := r.conn, r.in
	maxFrame := max(frame.DefaultMaxFrame, 2*c.server.opts.MaxBody)
	first, err := in.Peek(frame.PrefixSize)
	if err != nil {
		return f, err
	}
	p, err := frame.ParsePrefix(first, max(maxFrame, maxSkippedFrame))
	if err != nil {
		return f, err
	}
	switch size := frame.PrefixSize + p.Header; {
	case p.Header > frame.MaxHeader:
		f.Refusal = errdefs.Invalid("header", "has %d bytes, more than the %d allowed", p.Header, frame.MaxHeader).
			WithRemedy("shorten the filter, or the message's properties, which may have %d bytes", record.MaxProperties)
	case p.Header+p.Body > maxFrame:
		f.Refusal = c.server.BodySizeError(p.Body)
	case size <= readBuffer:
		var start []byte
		if start, err = in.Peek(size); err == nil {
			f.Command, err = parse(p.Encoding, start[frame.PrefixSize:])
			_, _ = in.Discard(size) // they are in the buffer
		}
	case c.TryChargeMemory(2 * p.Header):
		f.Command, _, err = remoting.ReadHeader(in, max(maxFrame, maxSkippedFrame))
		c.TryChargeMemory(-2 * p.Header)
	default:
		f.Refusal = ErrBusy
	}
	if f.Refusal != nil {
		f.Command, err = frame.Skim(in, p)
		return f, err
	}
	f.unreadBytes = p.Body
	return f, err
}

// BodyOptions say how a body gets its memory.
type BodyOptions struct {
	// Pooled takes a body of at most MaxPooledBody bytes from a pool, to which Frame.RecycleBody returns it.
	Pooled bool
	// Reserved says that the caller bounds such bodies itself, so all the rest is taken when the first part has come.
	Reserved bool
}

// ReadBody takes memory as the bytes arrive. Where there is none, it sets the frame's Refusal. It passes over the body
// of a frame that is refused.
func (r *Reader) ReadBody(f *Frame, o BodyOptions) error {
	size := f.unreadBytes
	if f.Refusal != nil {
		return r.skipBody(size)
	}
	need := RequestCost + len(f.Remark)
	for name, value := range f.Fields {
		need += fieldCost + len(name) + len(value)
	}
	for _, field := range f.List {
		need += fieldCost + len(field.Name) + len(field.Value)
	}
	for {
		n := min(size-len(f.Body), max(ChunkSize, len(f.Body)))
		if o.Reserved && len(f.Body) > 0 { // growing step by step would copy the body twice
			n = size - len(f.Body)
		}
		need += n
		if !r.conn.TryChargeMemory(need) {
			err := r.skipBody(size - len(f.Body))
			f.Body, f.Refusal = nil, ErrBusy
			return err
		}
		if o.Pooled && 0 < size && size <= MaxPooledBody {
			f.pooledBody = takeBodyBuffer(size)
			f.Body = (*f.pooledBody)[:0:size]
		}
		at := len(f.Body)
		f.cost, need, f.Body = f.cost+need, 0, slices.Grow(f.Body, n)[:at+n]
		if _, err := io.ReadFull(r.in, f.Body[at:]); err != nil || len(f.Body) == size {
			return err
		}
	}
}

// skipBody passes over the body of a request that is refused.
func (r *Reader) skipBody(size int) error {
	c, in := r.conn, r.in
	if size <= 2*readBuffer {
		_, err := in.Discard(size)
		return err
	}
	buffer := GrowBuffer(nil, ChunkSize) // the reader's own buffer would take a system call for each 8 KiB
	defer ReleaseBuffer(buffer)
	// The first read of the connection is an ordinary one, as the PROXY protocol's parser has a buffer too.
	for emptied := false; size > 0; {
		read, reaches := in.Read, in.Buffered()+len(r.socketReader.readAhead) == 0
		if emptied && reaches && c.socket != nil {
			read = c.socket.discardInput
		}
		emptied = reaches
		n, err := read((*buffer)[:min(size, ChunkSize)])
		if size -= n; size > 0 && err != nil {
			return err
		}
	}
	return nil
}
