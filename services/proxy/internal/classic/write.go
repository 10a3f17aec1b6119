package classic

import (
	"runtime"
	"slices"

	"google.golang.org/grpc/mem"

	"github.com/tandemlog/tandem/pkg/rocketmq/remoting"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

// These are sizes in bytes.
const (
	// headerRoom is enough for the header of a usual answer, and of any answer with records.
	headerRoom = 384
	// largeBody is the size from which a write of its own costs less than a copy.
	largeBody = 16 << 10
	// fullWrite is how much of the answers to pulls may gather for one write.
	fullWrite = 200 << 10
)

// flushRounds bounds the writes of one flush, so that the answers of others cannot keep its caller for long.
const flushRounds = 4

// chunksPerWrite bounds the chunks of a write that does not wait.
const chunksPerWrite = 16

// writeChunk holds encoded frames, and the pooled buffer in which they lie.
type writeChunk struct {
	frames []byte
	buffer *[]byte
}

// growBuffer returns a buffer with the bytes of b, which may be nil, and room for n more. Buffers come from gRPC's
// pool: allocating them would be most of what a pull costs.
func growBuffer(b *[]byte, n int) *[]byte {
	var have []byte
	if b != nil {
		have = *b
	}
	if b != nil && cap(have)-len(have) >= n {
		return b
	}
	larger := mem.DefaultBufferPool().Get(max(len(have)+n, 2*len(have)))
	*larger = append((*larger)[:0], have...)
	releaseBuffer(b)
	return larger
}

// releaseBuffer returns a buffer, which may be nil, to the pool.
func releaseBuffer(b *[]byte) {
	if b != nil {
		mem.DefaultBufferPool().Put(b)
	}
}

// queueAnswer queues the answer to a request, and reports whether the caller must start write.
func (c *conn) queueAnswer(r *Request, a Answer) (mustWrite bool) {
	if r.OneWay() || a.Code == noAnswer {
		return false
	}
	if r.answerBuffer != nil && len(a.Body) >= max(largeBody, cap(*r.answerBuffer)/4) { // only the body is budgeted
		return c.queueAnswerWithoutCopy(r, a)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if a.isPull {
		return c.queuePullAnswer(r, a)
	}
	header := &frame.Command{
		Encoding: r.Encoding, Code: int32(a.Code), Opaque: r.Opaque, Flag: frame.FlagResponse,
		Remark: a.Remark, Fields: a.Fields,
	}
	if r.isSend() || r.Code == replyWithLongNames || r.Code == replyWithShortNames {
		header.List = sendAnswerFields
	}
	return c.queueFrame(header, a.Body)
}

// queueAnswerWithoutCopy queues an answer whose body lies behind headerRoom in the request's buffer, without copying
// it. The writer takes the buffer over.
func (c *conn) queueAnswerWithoutCopy(r *Request, a Answer) (mustWrite bool) {
	all := (*r.answerBuffer)[:headerRoom+len(a.Body)]
	header := r.pull.appendAnswerHeader(all[:0:headerRoom], a)
	frames := all[headerRoom-len(header):]
	copy(frames, header)
	c.mu.Lock()
	defer c.mu.Unlock()
	if syncx.IsClosed(c.closed) || c.drainState.writesClosed {
		return false
	}
	c.sealOpenChunk()
	c.queuedChunks, r.answerBuffer = append(c.queuedChunks, writeChunk{frames, r.answerBuffer}), nil
	return c.addUnsentBytes(len(frames))
}

// pushRequest sends a request to the client, unless the client has stopped reading. If to is nil, it is one-way.
func (c *conn) pushRequest(
	code int32, fields map[string]string, body []byte, to chan relayedFrame,
) (opaque int32, sent bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.unsentBytes >= maxUnsent || syncx.IsClosed(c.closed) {
		return 0, false
	}
	c.lastOpaque++
	header := &frame.Command{
		Encoding: c.headerEncoding, Code: code, Opaque: c.lastOpaque, Fields: fields, Flag: frame.FlagOneWay,
	}
	if to != nil {
		header.Flag = 0
		if c.awaitedClientAnswers == nil {
			c.awaitedClientAnswers = map[int32]chan relayedFrame{}
		}
		c.awaitedClientAnswers[c.lastOpaque] = to
	}
	if c.queueFrame(header, body) {
		go c.write()
	}
	return c.lastOpaque, true
}

// queueFrame queues a frame for writing. It needs the lock, and reports whether the caller must start write.
func (c *conn) queueFrame(header *frame.Command, body []byte) (mustWrite bool) {
	if syncx.IsClosed(c.closed) || c.drainState.writesClosed {
		return false
	}
	header.Language, header.Version = frame.Java, remoting.Version // clients judge a broker's abilities by it
	c.chunkBeingFilled = growBuffer(c.chunkBeingFilled, headerRoom+len(body))
	before := len(*c.chunkBeingFilled)
	*c.chunkBeingFilled = append(frame.Append(*c.chunkBeingFilled, header, len(body)), body...)
	return c.addUnsentBytes(len(*c.chunkBeingFilled) - before)
}

// queuePullAnswer is queueFrame for the answer to a pull.
func (c *conn) queuePullAnswer(r *Request, a Answer) (mustWrite bool) {
	if syncx.IsClosed(c.closed) || c.drainState.writesClosed {
		return false
	}
	c.chunkBeingFilled = growBuffer(c.chunkBeingFilled, headerRoom+len(a.Body))
	before := len(*c.chunkBeingFilled)
	*c.chunkBeingFilled = append(r.pull.appendAnswerHeader(*c.chunkBeingFilled, a), a.Body...)
	return c.addUnsentBytes(len(*c.chunkBeingFilled) - before)
}

// addUnsentBytes counts the bytes of a frame. It needs the lock, and reports whether the caller must start write.
func (c *conn) addUnsentBytes(n int) (mustWrite bool) {
	c.unsentBytes += n
	c.forceChargeMemory(n)
	mustWrite, c.writing = !c.writing, true
	return mustWrite
}

// sealOpenChunk lets no further frame join the ones in chunkBeingFilled. It needs the lock.
func (c *conn) sealOpenChunk() {
	if c.chunkBeingFilled != nil {
		c.queuedChunks, c.chunkBeingFilled = append(c.queuedChunks,
			writeChunk{*c.chunkBeingFilled, c.chunkBeingFilled}), nil
	}
}

// nextChunk takes the oldest frames that are queued, if any. It needs the lock.
func (c *conn) nextChunk() (next writeChunk) {
	if len(c.queuedChunks) == 0 {
		c.sealOpenChunk()
	}
	if len(c.queuedChunks) > 0 {
		next = c.queuedChunks[0]
		c.queuedChunks = slices.Delete(c.queuedChunks, 0, 1)
	}
	return next
}

// yieldForAnswers lets requests that are ready to run queue their answers first. One report of a slave confirms many
// sends, and a write for each would cost more than the send.
func (c *conn) yieldForAnswers() {
	c.mu.Lock()
	others := c.runningRequests > 0 && c.unsentBytes < headerRoom
	c.mu.Unlock()
	if others {
		runtime.Gosched()
	}
}

// maybeYieldAndWrite writes an answer that the reader has queued. A refusal yields first, to share a write with further
// ones.
func (c *conn) maybeYieldAndWrite(refusal bool) {
	if refusal {
		runtime.Gosched()
	}
	c.write()
}

// flushNonBlocking is write for a caller that must never block. It writes what the socket takes at once, and leaves the
// rest to a goroutine. The caller does not hold the lock.
func (c *conn) flushNonBlocking() {
	if c.socket == nil {
		go c.write()
		return
	}
	out := c.advanceWrite(0)
	for round := 1; len(out) > 0; round++ {
		var room [chunksPerWrite][]byte
		n := c.socket.TryWrite(c.appendUnsent(room[:0])...) // The ordinary write of the rest meets a lasting error again.
		full := n < len(out)
		if out = c.advanceWrite(n); len(out) > 0 && (full || round == flushRounds) {
			go c.write()
			return
		}
	}
}

// appendUnsent fills a list with the next frames to write, as far as it has room. Only the writer calls it.
func (c *conn) appendUnsent(list [][]byte) [][]byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	list = append(list, c.chunkBeingWritten.frames)
	for _, chunk := range c.queuedChunks[:min(len(c.queuedChunks), cap(list)-len(list))] {
		list = append(list, chunk.frames)
	}
	return list
}

// hasFullWrite reports whether further answers would not make the next write cheaper.
func (c *conn) hasFullWrite() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.unsentBytes >= fullWrite
}

// write sends what is queued, until there is no more.
func (c *conn) write() {
	for out := c.advanceWrite(0); len(out) > 0; out = c.advanceWrite(len(out)) {
		c.writeStallTimer.Reset(IdleTimeout)
		if _, err := c.netConn.Write(out); err != nil {
			c.close()
		}
		c.writeStallTimer.Stop()
	}
}

// advanceWrite records that n bytes were written, and returns the next piece to write. If that is empty, the caller is
// no longer the connection's writer.
func (c *conn) advanceWrite(n int) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.forceChargeMemory(-n)
	c.unsentBytes -= n
	for n > len(c.chunkBeingWritten.frames) {
		n -= len(c.chunkBeingWritten.frames)
		releaseBuffer(c.chunkBeingWritten.buffer)
		c.chunkBeingWritten = c.nextChunk()
	}
	if c.chunkBeingWritten.frames = c.chunkBeingWritten.frames[n:]; len(c.chunkBeingWritten.frames) == 0 {
		releaseBuffer(c.chunkBeingWritten.buffer)
		c.chunkBeingWritten = c.nextChunk()
	}
	c.writing = len(c.chunkBeingWritten.frames) > 0
	c.stateChanged.Fire()
	return c.chunkBeingWritten.frames[:min(len(c.chunkBeingWritten.frames), ioChunkSize)]
}
