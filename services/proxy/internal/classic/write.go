package classic

import (
	"runtime"
	"slices"

	"google.golang.org/grpc/mem"

	"github.com/tandemlog/tandem/pkg/rocketmq/remoting"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

// Sizes, bytes.
const (
	// headerRoom is enough for the header of a usual answer, and of any answer with records.
	headerRoom = 384
	// largeBody is the size from which a write of its own costs less than a copy.
	largeBody = 16 << 10
)

// flushRounds bounds the writes of one flush, so that the answers of others cannot keep its caller for long.
const flushRounds = 4

// chunk is frames, and the pooled buffer in which they lie.
type chunk struct {
	frames []byte
	buffer *[]byte
}

// grown returns a buffer with the bytes of b, which may be nil, and room for n more. Buffers come from gRPC's pool:
// allocating them would be most of what a pull costs.
func grown(b *[]byte, n int) *[]byte {
	var have []byte
	if b != nil {
		have = *b
	}
	if b != nil && cap(have)-len(have) >= n {
		return b
	}
	larger := mem.DefaultBufferPool().Get(max(len(have)+n, 2*len(have)))
	*larger = append((*larger)[:0], have...)
	release(b)
	return larger
}

// release returns a buffer, which may be nil, to the pool.
func release(b *[]byte) {
	if b != nil {
		mem.DefaultBufferPool().Put(b)
	}
}

// answer queues the answer to a request, and reports whether the caller must see that write runs.
func (c *conn) answer(r *Request, a Answer) (mustWrite bool) {
	if r.OneWay() || a.Code == silence {
		return false
	}
	if r.buffer != nil && len(a.Body) >= max(largeBody, cap(*r.buffer)/4) { // the budget counts only the body
		return c.answerInPlace(r, a)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if a.pulled {
		return c.queuePulled(r, a)
	}
	return c.queue(&frame.Command{
		Encoding: r.Encoding, Code: int32(a.Code), Opaque: r.Opaque, Flag: frame.FlagResponse,
		Remark: a.Remark, Fields: a.Fields,
	}, a.Body)
}

// answerInPlace is answer for a body that lies behind headerRoom in the request's buffer. The writer takes the buffer
// over.
func (c *conn) answerInPlace(r *Request, a Answer) (mustWrite bool) {
	all := (*r.buffer)[:headerRoom+len(a.Body)]
	header := r.pull.appendHeader(all[:0:headerRoom], a)
	frames := all[headerRoom-len(header):]
	copy(frames, header)
	c.mu.Lock()
	defer c.mu.Unlock()
	if syncx.IsClosed(c.closed) || c.leaving.mute {
		return false
	}
	c.closeChunk()
	c.before, r.buffer = append(c.before, chunk{frames, r.buffer}), nil
	return c.queued(len(frames))
}

// push sends a request to the client, unless that is not reading. The answer goes to the channel; nil: none is wanted.
func (c *conn) push(code int32, fields map[string]string, body []byte, to chan parcel) (opaque int32, sent bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.unsent >= maxBacklog || syncx.IsClosed(c.closed) {
		return 0, false
	}
	c.opaque++
	header := &frame.Command{Encoding: c.encoding, Code: code, Opaque: c.opaque, Fields: fields, Flag: frame.FlagOneWay}
	if to != nil {
		header.Flag = 0
		if c.awaited == nil {
			c.awaited = map[int32]chan parcel{}
		}
		c.awaited[c.opaque] = to
	}
	if c.queue(header, body) {
		go c.write()
	}
	return c.opaque, true
}

// queue needs the lock, and reports whether the caller must see that write runs.
func (c *conn) queue(header *frame.Command, body []byte) (mustWrite bool) {
	if syncx.IsClosed(c.closed) || c.leaving.mute {
		return false
	}
	header.Language, header.Version = frame.Java, remoting.Version // clients judge a broker's abilities by it
	c.out = grown(c.out, headerRoom+len(body))
	before := len(*c.out)
	*c.out = append(frame.Append(*c.out, header, len(body)), body...)
	return c.queued(len(*c.out) - before)
}

// queuePulled is queue for the answer to a pull.
func (c *conn) queuePulled(r *Request, a Answer) (mustWrite bool) {
	if syncx.IsClosed(c.closed) || c.leaving.mute {
		return false
	}
	c.out = grown(c.out, headerRoom+len(a.Body))
	before := len(*c.out)
	*c.out = append(r.pull.appendHeader(*c.out, a), a.Body...)
	return c.queued(len(*c.out) - before)
}

// queued counts the bytes of a frame. It needs the lock, and reports whether the caller must see that write runs.
func (c *conn) queued(n int) (mustWrite bool) {
	c.unsent += n
	c.count(n)
	mustWrite, c.writing = !c.writing, true
	return mustWrite
}

// closeChunk lets no further frame join the ones in out. It needs the lock.
func (c *conn) closeChunk() {
	if c.out != nil {
		c.before, c.out = append(c.before, chunk{*c.out, c.out}), nil
	}
}

// nextChunk takes the oldest frames that are queued, if any. It needs the lock.
func (c *conn) nextChunk() (next chunk) {
	if len(c.before) == 0 {
		c.closeChunk()
	}
	if len(c.before) > 0 {
		next = c.before[0]
		c.before = slices.Delete(c.before, 0, 1)
	}
	return next
}

// gather lets requests that are ready to run queue their answers first. One report of a slave confirms many sends, and
// a write for each would cost more than the send.
func (c *conn) gather() {
	c.mu.Lock()
	others := c.running > 0 && c.unsent < headerRoom
	c.mu.Unlock()
	if others {
		runtime.Gosched()
	}
}

// writeSoon is write for an answer that the reader has queued. Refusals come in rows, and so wait for each other.
func (c *conn) writeSoon(refusal bool) {
	if refusal {
		runtime.Gosched()
	}
	c.write()
}

// flush is write for a caller that must never block. It writes what the socket takes at once, and leaves the rest to a
// goroutine. The caller does not hold the lock.
func (c *conn) flush() {
	if c.socket == nil {
		go c.write()
		return
	}
	out := c.advance(0)
	for round := 1; len(out) > 0; round++ {
		n := c.socket.tryWrite(out)
		full := n < len(out)
		if out = c.advance(n); len(out) > 0 && (full || round == flushRounds) {
			go c.write()
			return
		}
	}
}

// write sends what is queued, until there is no more.
func (c *conn) write() {
	for out := c.advance(0); len(out) > 0; out = c.advance(len(out)) {
		c.stalled.Reset(stallTime)
		if _, err := c.nc.Write(out); err != nil {
			c.close()
		}
		c.stalled.Stop()
	}
}

// advance notes that n bytes have left, and returns the next piece to write. If that is empty, the caller is no longer
// the connection's writer.
func (c *conn) advance(n int) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.count(-n)
	c.unsent -= n
	if c.taken.frames = c.taken.frames[n:]; len(c.taken.frames) == 0 {
		release(c.taken.buffer)
		c.taken = c.nextChunk()
	}
	c.writing = len(c.taken.frames) > 0
	c.progress.Fire()
	return c.taken.frames[:min(len(c.taken.frames), piece)]
}
