package replication

import (
	"cmp"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/storage/internal/replication/link"
	"github.com/tandemlog/tandem/services/storage/internal/replication/wire"
)

// maxBodies is the most frame bodies that are written to the log in one append.
const maxBodies = 1024

// upstream is a slave's connection to the node that it follows. The goroutine of receive reads the frames and appends
// them to the log, and out reports to that node how much of the log this slave has.
type upstream struct {
	s    *Slave
	conn net.Conn
	in   link.Reader
	out  *link.Reporter
	// limit is the largest frame body that is accepted, in bytes.
	limit int

	buf []byte
	// have is the number of bytes at the start of buf that belong to an incomplete header.
	have int
	// pos is the offset of the next expected byte: the end of the local log, plus the bytes in bodies.
	pos int64
	// left is the number of bytes that are still missing from the current frame's body.
	left int
	// bodies holds the received bytes that are not appended yet. Its slices point into buf.
	bodies [][]byte
	// queued is the total size of bodies.
	queued int64
	// lead is true if the slave must write byte 0 of the log itself before the first body. A RocketMQ master answers
	// the offset 0 with its newest file only, so an empty slave that wants the whole log asks for offset 1. The missing
	// byte is always 0. See StreamArgs.EmptyReport.
	lead bool

	// heldBack is called with the time that the slave has waited after an empty frame. The master sends such a frame
	// when its rate limit holds data back, or when it has nothing to send. heldBack may be nil.
	heldBack func(time.Duration)
	// paused is true if the last frame was empty.
	paused bool

	// ended interrupts the wait for the disk when the connection ends.
	ended link.Nudge
	// flushing has a value while receive flushes the log. If run takes that value, receive does nothing more.
	flushing chan struct{}
	once     sync.Once
	// err is the reason why the connection ended. It may be read once over is closed.
	err  error
	over chan struct{}
}

func newUpstream(s *Slave, conn net.Conn, mark *watermark.Mark, end int64, a StreamArgs) *upstream {
	u := &upstream{
		s: s, conn: conn, pos: end, limit: s.o.MaxFrame, heldBack: a.HeldBack, ended: link.NewNudge(),
		in:     link.NewReader(conn, s.o.Housekeeping),
		buf:    make([]byte, s.o.ReadBuffer),
		bodies: make([][]byte, 0, 64), flushing: make(chan struct{}, 1), over: make(chan struct{}),
	}
	if a.Frame > 0 {
		u.limit = min(a.Frame, wire.MaxBody)
	}
	if end == 0 && a.Token == nil && a.EmptyReport == 1 {
		u.lead, u.pos = true, 1
	}
	u.out = link.NewReporter(conn, mark, u.pos, s.o.Heartbeat, s.o.Housekeeping, &s.count)
	return u
}

// end closes the connection. If it is called more than once, the first reason is kept.
func (u *upstream) end(reason error) {
	u.once.Do(func() {
		u.err = reason
		_ = u.conn.Close() // The connection is given up even if Close fails.
		u.out.Stop()
		u.ended.Send()
		close(u.over)
	})
}

// run returns why the connection has ended, once nothing more can be appended. It does not wait for a flush, so that a
// disk that hangs keeps the node from no change of its role.
func (u *upstream) run() error {
	received := make(chan struct{})
	go func() {
		defer close(received)
		u.end(u.receive())
	}()
	u.confirm()
	<-u.over
	select {
	case <-received:
	case <-u.flushing:
	}
	return u.err
}

// receive reads frames until the connection fails. After each read, it appends all body bytes that have arrived in one
// write, even if the last frame is incomplete, and then flushes and reports the new end of the log.
func (u *upstream) receive() error {
	for {
		if err := u.awaitDisk(); err != nil {
			return err
		}
		n, err := u.read()
		if err != nil {
			return err // All bytes that were received are in the log, even those of an incomplete frame.
		}
		u.s.lastReceive.Store(u.in.Last().UnixNano())
		u.s.sink.DeferFlush()
		err = u.take(u.have + n)
		if reportErr := u.flushAndReport(); err != nil || reportErr != nil {
			return cmp.Or(err, reportErr)
		}
	}
}

// flushAndReport passes the log's end to the reporter. After a small flush, that end can be confirmed at once.
func (u *upstream) flushAndReport() error {
	u.flushing <- struct{}{}
	u.s.sink.FlushDeferred()
	select {
	case <-u.flushing:
	default:
		return link.ErrBroken // The connection has already ended, and keeps its first reason.
	}
	if err := u.out.Appended(u.s.sink.End()); !errors.Is(err, link.ErrPeerClosed) {
		return err
	}
	// If the peer has closed the connection, frames may still be waiting to be read. The next reads find the end.
	return nil
}

// awaitDisk waits while the log is as far ahead of its disk as it may be. Nothing is read meanwhile, so TCP holds the
// master back, while the reports go on.
func (u *upstream) awaitDisk() error {
	for sink := u.s.sink; u.pos >= sink.FlushLimit(); {
		mark := sink.Flushed()
		if flushed := mark.Load(); u.pos >= sink.FlushLimit() { // A flush may have ended since the first look.
			if err := mark.Wait(u.ended, flushed+1); err != nil {
				return link.ErrLogClosed.Wrap(err)
			}
		}
	}
	return nil
}

// read waits for more bytes and reads them into buf. If the last frame was empty, the master may be holding data back
// for its rate limit, so read passes the waiting time to heldBack.
func (u *upstream) read() (int, error) {
	if u.paused && u.heldBack != nil {
		began := time.Now()
		defer func() { u.heldBack(time.Since(began)) }()
	}
	return u.in.Read(u.buf[u.have:])
}

// take parses the first n bytes of buf, and appends the frame bodies to the log. It leaves at most an incomplete header
// in buf.
func (u *upstream) take(n int) error {
	b := u.buf[:n]
	for len(b) > 0 {
		if u.left > 0 {
			k := min(u.left, len(b))
			u.bodies = append(u.bodies, b[:k])
			u.left, u.pos, u.queued, b = u.left-k, u.pos+int64(k), u.queued+int64(k), b[k:]
			if len(u.bodies) < maxBodies {
				continue
			}
			if err := u.append(); err != nil {
				return err
			}
			continue
		}
		if len(b) < wire.HeaderSize {
			break
		}
		if err := u.header(wire.ParseHeader(b)); err != nil {
			if failed := u.append(); failed != nil {
				return failed
			}
			return err
		}
		b = b[wire.HeaderSize:]
	}
	if err := u.append(); err != nil {
		return err
	}
	u.have = copy(u.buf, b)
	return nil
}

func (u *upstream) header(h wire.Header) error {
	switch h.Check(u.pos, u.limit) {
	case wire.NegativeSize, wire.TooLarge:
		return ErrFrameSize.With("size", h.Size).With("limit", u.limit).With("offset", h.Offset)
	case wire.WrongOffset:
		return ErrFrameOffset.With("offset", h.Offset).With("end", u.pos)
	case wire.OK:
	}
	u.paused = h.Size == 0
	if u.paused {
		u.s.count.Heartbeats.Add(1)
		return nil
	}
	u.s.count.Frames.Add(1)
	u.left = int(h.Size)
	return nil
}

// append writes the collected bodies to the log.
func (u *upstream) append() error {
	if u.queued == 0 {
		return nil
	}
	if u.lead {
		if _, err := u.s.sink.AppendRaw(0, [][]byte{{0}}); err != nil {
			return appendError(err, 0)
		}
		u.lead = false
	}
	at := u.pos - u.queued
	if _, err := u.s.sink.AppendRaw(at, u.bodies); err != nil {
		return appendError(err, at)
	}
	u.s.count.Bytes.Add(u.queued)
	clear(u.bodies)
	u.bodies, u.queued = u.bodies[:0], 0
	return nil
}

// confirm reports to the followed node how much of the log this slave has, until the connection ends.
func (u *upstream) confirm() {
	if err := u.out.Run(); !errors.Is(err, link.ErrPeerClosed) {
		u.end(err)
	}
}

func appendError(err error, offset int64) error {
	return ErrAppend.With("offset", offset).Wrap(err)
}
