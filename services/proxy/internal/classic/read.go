package classic

import (
	"bufio"
	"io"
	"slices"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
)

// This file reads frames. A request that is too large, or for which there is no memory, is skipped and refused: the
// client's producers and consumers share the connection, and must not lose it.

// maxSkippedFrame is the size of the largest frame that is skipped. A greater length is the start of TLS or of a text.
const maxSkippedFrame = 256 << 20

// readFrame reads a frame into r, and returns how much memory it has taken.
func (c *conn) readFrame(in *bufio.Reader, r *Request) (cost int, _ error) {
	maxFrame := max(frame.DefaultMaxFrame, 2*c.server.opts.MaxBody)
	first, err := in.Peek(frame.PrefixSize)
	if err != nil {
		return 0, err
	}
	p, err := frame.ParsePrefix(first, max(maxFrame, maxSkippedFrame))
	if err != nil {
		return 0, err
	}
	switch size := frame.PrefixSize + p.Header; {
	case p.Header > frame.MaxHeader:
		r.earlyRefusal = errdefs.Invalid("header", "has %d bytes, more than the %d allowed", p.Header, frame.MaxHeader).
			WithRemedy("shorten the filter, or the message's properties, which may have %d bytes", record.MaxProperties)
	case p.Header+p.Body > maxFrame:
		r.earlyRefusal = c.server.errBodySize(p.Body)
	case size <= readBuffer:
		var start []byte
		if start, err = in.Peek(size); err == nil {
			r.Command, err = c.parseHeader(r, p.Encoding, start[frame.PrefixSize:])
			_, _ = in.Discard(size) // they are in the buffer
		}
	case c.tryChargeMemory(2 * p.Header):
		r.Command, _, err = remoting.ReadHeader(in, max(maxFrame, maxSkippedFrame))
		c.tryChargeMemory(-2 * p.Header)
	default:
		r.earlyRefusal = errBusy
	}
	if r.earlyRefusal != nil {
		r.Command, err = frame.Skim(in, p)
		return 0, err
	}
	if err != nil {
		return 0, err
	}
	if r.isSend() && !r.Response() {
		if r.earlyRefusal = c.admitSend(r, p.Body); r.earlyRefusal != nil {
			return 0, c.skipBody(in, p.Body)
		}
	}
	defer r.bodyReservation.bodyArrived()
	return c.readBody(in, r, p.Body)
}

func (s *Server) errBodySize(size int) error {
	return errdefs.Invalid("body", "has %d bytes, more than the %d allowed", size, s.opts.MaxBody).
		WithRemedy("split or compress it, or raise maxMessageSize")
}

// parseHeader gives a usual send or pull its fields as a list. Others get a map, whose strings may be kept one by one.
func (c *conn) parseHeader(r *Request, e frame.Encoding, text []byte) (*frame.Command, error) {
	if len(text) > smallHeader {
		return frame.Parse(e, text)
	}
	var header frame.Command
	if err := c.parser.Parse(e, text, &header); err != nil {
		return nil, err
	}
	switch {
	case isSend(header.Code) && !header.Response():
		r.send = newPendingSend()
		r.send.header = header
		r.send.header.List = c.parser.ListIn(r.send.headerFieldsBuf[:0])
		return &r.send.header, nil
	case isPull(header.Code) && !header.Response():
		header.List = c.parser.List()
	default:
		header.Fields = c.parser.Map()
	}
	return new(header), nil
}

// readBody takes memory as the bytes arrive, and returns how much. Where there is none, the request is refused.
func (c *conn) readBody(in *bufio.Reader, r *Request, size int) (cost int, err error) {
	need := requestCost + len(r.Remark)
	for name, value := range r.Fields {
		need += fieldCost + len(name) + len(value)
	}
	for _, f := range r.List {
		need += fieldCost + len(f.Name) + len(f.Value)
	}
	for {
		n := min(size-len(r.Body), max(ioChunkSize, len(r.Body)))
		if r.bodyReservation != nil && len(r.Body) > 0 { // growing step by step would copy the body twice
			n = size - len(r.Body)
		}
		need += n
		if !c.tryChargeMemory(need) {
			err = c.skipBody(in, size-len(r.Body))
			r.Body, r.earlyRefusal = nil, errBusy
			if r.isSend() {
				c.server.core.Limits.Reach(core.LimitSendMemory)
			}
			return cost, err
		}
		if r.isSend() && !r.Response() && 0 < size && size <= maxInlineBody {
			r.pooledBody = takeBodyBuffer(size)
			r.Body = (*r.pooledBody)[:0:size]
		}
		at := len(r.Body)
		cost, need, r.Body = cost+need, 0, slices.Grow(r.Body, n)[:at+n]
		if _, err = io.ReadFull(in, r.Body[at:]); err != nil || len(r.Body) == size {
			return cost, err
		}
	}
}

// skipBody passes over the body of a request that is refused.
func (c *conn) skipBody(in *bufio.Reader, size int) error {
	if size <= 2*readBuffer {
		_, err := in.Discard(size)
		return err
	}
	buffer := growBuffer(nil, ioChunkSize) // the reader's own buffer would take a system call for each 8 KiB
	defer releaseBuffer(buffer)
	// The first read of the connection is an ordinary one, as the PROXY protocol's parser has a buffer too.
	for emptied := false; size > 0; {
		read, reaches := in.Read, in.Buffered()+len(c.socketReader.readAhead) == 0
		if emptied && reaches && c.socket != nil {
			read = c.socket.discardInput
		}
		emptied = reaches
		n, err := read((*buffer)[:min(size, ioChunkSize)])
		if size -= n; size > 0 && err != nil {
			return err
		}
	}
	return nil
}
