package replication

import (
	"cmp"
	"context"
	"errors"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/storage/internal/replication/acks"
	"github.com/tandemlog/tandem/services/storage/internal/replication/link"
	"github.com/tandemlog/tandem/services/storage/internal/replication/wire"
)

// session is the master's side of the connection to one slave, like RocketMQ's HAConnection. It has two goroutines:
// read receives the slave's reports, and write sends frames.
type session struct {
	acks.Member
	m    *Master
	conn net.Conn
	addr string
	// legacy is true if the slave is a RocketMQ broker rather than a Tandem node.
	legacy bool
	// secure is true if the connection uses TLS.
	secure bool
	// start is the offset at which the stream begins.
	start int64
	// frame is the largest size of a frame's body, in bytes.
	frame       int
	connectedAt time.Time
	// gone is closed when the session has ended and the Master no longer lists it.
	gone chan struct{}
	// stalled is true if the slave has been logged as stalled. Master.mu guards it.
	stalled bool

	out *link.Sender
	// pacer limits the rate to this slave. It is nil if there is no quota.
	pacer *pacer
	// written is the watermark of the log's end.
	written *watermark.Mark
	gather  gatherer
	// wake interrupts the waits of the write goroutine.
	wake link.Nudge
	stop atomic.Bool
	once sync.Once
	// err is the reason why the session ended. It may be read once both goroutines have returned.
	err error
}

// attach initializes a new session after the slave's handshake was accepted, and binds it to its connection.
func (s *session) attach(m *Master, conn net.Conn) {
	s.m, s.conn, s.wake = m, conn, link.NewNudge()
	s.connectedAt = time.Now()
	s.addr = cmp.Or(s.addr, conn.RemoteAddr().String())
	s.written = m.src.Written()
	s.out = link.NewSender(conn, m.src, s.start, s.frame, m.o.Housekeeping, &m.count.Counters)
	s.out.CopyTo(link.HostOf(conn))
	s.pacer = newPacer(m.o.Quota.BytesPerSecond, s.frame)
}

// end closes the session. If it is called more than once, the first reason is kept.
func (s *session) end(reason error) {
	s.once.Do(func() {
		s.err = reason
		s.stop.Store(true)
		_ = s.conn.Close() // The session ends even if Close fails.
		s.wake.Send()
	})
}

// serve runs a session until it ends, and then removes it from the Master's list of sessions.
func (m *Master) serve(s *session) {
	peer := s.conn.RemoteAddr().String()
	m.log.Info("slave connected", "node", s.Key.Node, "peer", peer, "legacy", s.legacy, "tls", s.secure,
		"start", s.start, "frame", s.frame)
	var wg sync.WaitGroup
	wg.Go(func() { s.end(s.read()) })
	s.end(s.write())
	wg.Wait()
	// Stop counting the slave's reports and remove its session under the same lock. Otherwise the status could list the
	// slave as in sync although its reports no longer count.
	m.mu.Lock()
	m.stopCounting(s)
	delete(m.sessions, s)
	m.keepOffline(s)
	m.mu.Unlock()
	close(s.gone)
	m.log.Info("slave disconnected", "node", s.Key.Node, "peer", peer, "acked", s.Ack(), "error", s.err)
}

// read receives the slave's reports, like RocketMQ's ReadSocketService. If several reports arrive together, it
// validates all of them, and applies only the last complete one.
func (s *session) read() error {
	in := link.NewReader(s.conn, s.m.o.Housekeeping)
	var buf [512 * wire.ReportSize]byte
	have := 0
	for {
		n, err := in.Read(buf[have:])
		if err != nil {
			return err
		}
		have += n
		complete := have - have%wire.ReportSize
		if complete == 0 {
			continue
		}
		for at := 0; at < complete; at += wire.ReportSize {
			if err := s.check(buf[at:complete]); err != nil {
				return err
			}
		}
		s.m.count.Reports.Add(int64(complete / wire.ReportSize))
		s.report(wire.ParseReport(buf[complete-wire.ReportSize:]))
		have = copy(buf[:], buf[complete:have])
	}
}

// check returns an error unless b begins with a valid report: an offset that is not beyond the bytes that were sent. It
// also recognizes clients that speak another protocol to this port.
func (s *session) check(b []byte) error {
	off := wire.ParseReport(b)
	why := badBeyond
	switch wire.Classify(b) {
	case wire.Text:
		why = badText
	case wire.TLS:
		why = badTLS
	case wire.Negative, wire.Preamble:
		why = badNegative
	case wire.Report:
		if off <= s.out.Sent() {
			return nil
		}
	case wire.Controller, wire.Remoting, wire.Unknown: // These bytes belong to other protocols, and are refused too.
	}
	s.m.count.badReport[why].Add(1)
	return ErrBadReport.With("offset", off).With("sent", s.out.Sent()).With("why", badNames[why])
}

// report applies a valid report. A report is the offset up to which the slave has the log. An offset below the previous
// one is accepted too, because it means that the slave has less of the log than it had reported.
func (s *session) report(off int64) {
	if off < s.Ack() {
		s.m.count.badReport[badWentBack].Add(1)
	}
	now := time.Now()
	s.m.acks.Report(&s.Member, off, now)
	if s.gather.reported(off, now) {
		s.wake.Send()
	}
}

// write sends frames until the session ends, like RocketMQ's WriteSocketService.
func (s *session) write() error {
	for !s.stop.Load() {
		if err := s.step(); err != nil {
			return err
		}
	}
	return link.ErrBroken
}

// step sends the next bytes of the log, or waits if there is nothing to send. To avoid many small frames, s.gather may
// ask it to wait for the slave's report on the previous small frame. During that wait, step sends only full frames. The
// remaining bytes go out together once the slave has reported.
func (s *session) step() error {
	select {
	case <-s.written.Done():
		return link.ErrLogClosed.Wrap(s.written.Err())
	default:
	}
	end, frame := s.written.Load(), int64(s.frame)
	n, free := end-s.out.Pos(), !s.gather.holdsBack(s.out.Pos())
	if !free {
		n -= n % frame
	}
	if n <= 0 {
		return s.pause(free)
	}
	if s.isLimited(end) {
		return s.sendWithinQuota(n)
	}
	if n%frame != 0 {
		s.gather.sending(end, time.Now())
	}
	return s.out.Send(n)
}

// pause waits until there is something to send, and sends a heartbeat if that takes too long. If free is true, one new
// byte is enough. Otherwise small frames are being held back, and pause waits for a full frame or for the slave's
// report.
func (s *session) pause(free bool) error {
	want := s.out.Pos() + 1
	if !free {
		want = s.out.Pos() + int64(s.frame)
	}
	err := s.written.WaitUntil(s.wake, want, s.out.Last().Add(s.m.o.Heartbeat))
	switch {
	case err == nil, errors.Is(err, link.ErrNudged):
		// A slave's report wakes both this goroutine and the producers whose puts it confirms. Yield, so that these
		// producers can append their next messages first, and the messages share one frame.
		runtime.Gosched()
		return nil
	case errors.Is(err, context.DeadlineExceeded):
		return s.out.Heartbeat()
	}
	return link.ErrLogClosed.Wrap(err)
}
