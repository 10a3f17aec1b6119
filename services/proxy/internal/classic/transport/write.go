package transport

import (
	"runtime"
	"slices"

	"github.com/tandemlog/tandem/pkg/rocketmq/remoting"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
)

// These are sizes in bytes.
const (
	// HeaderRoom is enough for the header of a usual answer, and of any answer with records.
	HeaderRoom = 384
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

// outbox has the frames that a connection has not written yet. The connection's lock guards it.
type outbox struct {
	chunkBeingWritten writeChunk   // frames that the writer has taken and not written yet
	queuedChunks      []writeChunk // frames that are written before the frames in chunkBeingFilled
	chunkBeingFilled  *[]byte      // frames that the writer has not taken yet
	writing           bool         // a goroutine is the connection's writer
}

// The methods that queue a frame report whether the caller must start the write, by one of WriteAfterYield,
// WriteInBackground, FlushNonBlocking and Reader.WriteLater. They drop the frame if the connection writes no more.

// QueueFrame queues a frame for writing.
func (c *Conn) QueueFrame(header *frame.Command, body []byte) (mustWrite bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.queueFrameLocked(header, body)
}

// QueueEncoded queues a frame that appendFrame encodes, under the connection's lock. size is about the frame's size.
func (c *Conn) QueueEncoded(size int, appendFrame func(to []byte) []byte) (mustWrite bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.queueLocked(size, appendFrame)
}

// QueueWithoutCopy queues a frame that lies in a buffer of GrowBuffer. The connection takes the buffer over.
func (c *Conn) QueueWithoutCopy(encoded []byte, buffer *[]byte) (mustWrite bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.takesFrames() {
		ReleaseBuffer(buffer)
		return false
	}
	c.sealOpenChunk()
	c.queuedChunks = append(c.queuedChunks, writeChunk{encoded, buffer})
	return c.addUnsentBytes(len(encoded))
}

// takesFrames needs the lock.
func (c *Conn) takesFrames() bool { return !c.IsClosed() && !c.drainState.writesClosed }

func (c *Conn) queueFrameLocked(header *frame.Command, body []byte) (mustWrite bool) {
	header.Language, header.Version = frame.Java, remoting.Version // clients judge a broker's abilities by it
	return c.queueLocked(HeaderRoom+len(body), func(to []byte) []byte {
		return append(frame.Append(to, header, len(body)), body...)
	})
}

func (c *Conn) queueLocked(size int, appendFrame func(to []byte) []byte) (mustWrite bool) {
	if !c.takesFrames() {
		return false
	}
	c.chunkBeingFilled = GrowBuffer(c.chunkBeingFilled, size)
	before := len(*c.chunkBeingFilled)
	*c.chunkBeingFilled = appendFrame(*c.chunkBeingFilled)
	return c.addUnsentBytes(len(*c.chunkBeingFilled) - before)
}

// addUnsentBytes counts the bytes of a frame. It needs the lock, and reports whether the caller must start the write.
func (c *Conn) addUnsentBytes(n int) (mustWrite bool) {
	c.Answers.Queued(int64(n))
	mustWrite, c.writing = !c.writing, true
	return mustWrite
}

// sealOpenChunk lets no further frame join the ones in chunkBeingFilled. It needs the lock.
func (c *Conn) sealOpenChunk() {
	if c.chunkBeingFilled != nil {
		c.queuedChunks, c.chunkBeingFilled = append(c.queuedChunks,
			writeChunk{*c.chunkBeingFilled, c.chunkBeingFilled}), nil
	}
}

// nextChunk takes the oldest frames that are queued, if any. It needs the lock.
func (c *Conn) nextChunk() (next writeChunk) {
	if len(c.queuedChunks) == 0 {
		c.sealOpenChunk()
	}
	if len(c.queuedChunks) > 0 {
		next = c.queuedChunks[0]
		c.queuedChunks = slices.Delete(c.queuedChunks, 0, 1)
	}
	return next
}

// WriteAfterYield writes what is queued, and may block. Requests that are ready to run queue their answers first: one
// report of a slave confirms many sends, and a write for each would cost more than the send.
func (c *Conn) WriteAfterYield() {
	c.mu.Lock()
	others := c.runningRequests > 0 && c.Answers.Unwritten() < HeaderRoom
	c.mu.Unlock()
	if others {
		runtime.Gosched()
	}
	c.write()
}

// WriteInBackground has a goroutine write an answer that the reader has queued. A refusal yields first, to share a
// write with further ones.
func (c *Conn) WriteInBackground(refusal bool) {
	go func() {
		if refusal {
			runtime.Gosched()
		}
		c.write()
	}()
}

// FlushNonBlocking is write for a caller that must never block. It writes what the socket takes at once, and leaves the
// rest to a goroutine. The caller does not hold the lock.
func (c *Conn) FlushNonBlocking() {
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
func (c *Conn) appendUnsent(list [][]byte) [][]byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	list = append(list, c.chunkBeingWritten.frames)
	for _, chunk := range c.queuedChunks[:min(len(c.queuedChunks), cap(list)-len(list))] {
		list = append(list, chunk.frames)
	}
	return list
}

// hasFullWrite reports whether further answers would not make the next write cheaper.
func (c *Conn) hasFullWrite() bool { return c.Answers.Unwritten() >= fullWrite }

// write sends what is queued, until there is no more.
func (c *Conn) write() {
	for out := c.advanceWrite(0); len(out) > 0; out = c.advanceWrite(len(out)) {
		c.writeStallTimer.Reset(IdleTimeout)
		if _, err := c.netConn.Write(out); err != nil && !c.mayHaveUnreadOneWaySends() {
			c.close()
		}
		c.writeStallTimer.Stop()
	}
}

// mayHaveUnreadOneWaySends reports whether the connection must be read to its end although its client has gone. A
// client that sends one-way may end at once, while its sends still wait in the socket.
func (c *Conn) mayHaveUnreadOneWaySends() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.drainState.mayHaveOneWaySends
}

// advanceWrite records that n bytes were written, and returns the next piece to write. If that is empty, the caller is
// no longer the connection's writer.
func (c *Conn) advanceWrite(n int) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	if n > 0 {
		c.writtenBytes.Add(uint64(n))
		c.Answers.Written(int64(n))
	}
	for n > len(c.chunkBeingWritten.frames) {
		n -= len(c.chunkBeingWritten.frames)
		ReleaseBuffer(c.chunkBeingWritten.buffer)
		c.chunkBeingWritten = c.nextChunk()
	}
	if c.chunkBeingWritten.frames = c.chunkBeingWritten.frames[n:]; len(c.chunkBeingWritten.frames) == 0 {
		ReleaseBuffer(c.chunkBeingWritten.buffer)
		c.chunkBeingWritten = c.nextChunk()
	}
	c.writing = len(c.chunkBeingWritten.frames) > 0
	c.stateChanged.Fire()
	return c.chunkBeingWritten.frames[:min(len(c.chunkBeingWritten.frames), ChunkSize)]
}

// takesMoreAnswers reports whether frames may be queued for which no memory was reserved.
func (c *Conn) takesMoreAnswers() bool {
	return c.Answers.Unwritten() < maxUnsent && !c.Answers.IsOverdrawn()
}
