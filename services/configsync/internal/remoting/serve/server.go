package serve

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"
	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// frameTimeout is the longest time that a frame may take to come, or an answer to go.
const frameTimeout = 30 * time.Second

// Tables are the local tables.
type Tables interface {
	Snapshot(k entry.Kind) *table.Table
	// CheckComplete returns nil unless both copies of the table are broken.
	CheckComplete(k entry.Kind) error
}

// Role says whether the node leads: LeadingEpoch returns an error where it does not.
type Role interface {
	LeadingEpoch() (epoch int64, over <-chan struct{}, err error)
}

// Options of a Server. Zero values get the defaults that are named.
type Options struct {
	BrokerAddr, HAServerAddr string // where slaves reach this service and the storage's raw port
	// FlushedOffset returns the end of the storage's log that is on its disk. It may be nil.
	FlushedOffset func(ctx context.Context) (int64, error)

	Idle     time.Duration // longest silence between two frames (120 s)
	MaxConns int           // the most connections at a time (256)
	MaxFrame int           // largest frame either way, bytes (16 MiB)
	Log      *slog.Logger
	Meter    metric.Meter
}

// Server answers on any number of listeners.
type Server struct {
	o       Options
	tables  Tables
	role    Role
	bodies  bodyCache
	metrics *metrics

	conns chan struct{} // one element for each connection
}

// New makes a server.
func New(o Options, t Tables, r Role) (*Server, error) {
	o.Idle = cmp.Or(o.Idle, 120*time.Second)
	o.MaxConns = cmp.Or(o.MaxConns, 256)
	o.MaxFrame = cmp.Or(o.MaxFrame, frame.DefaultMaxFrame)
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	s := &Server{o: o, tables: t, role: r, conns: make(chan struct{}, o.MaxConns)}
	var err error
	s.metrics, err = newMetrics(o.Meter, s)
	return s, err
}

var errListener = errdefs.New(errdefs.Unavailable, "REMOTING_LISTENER", "the listener was closed")

// Serve answers on the listeners until ctx ends; it closes them, and all connections.
func (s *Server) Serve(ctx context.Context, lns ...net.Listener) error {
	var conns sync.WaitGroup
	defer conns.Wait()
	listeners, ctx := errgroup.WithContext(ctx)
	for _, ln := range lns {
		context.AfterFunc(ctx, func() { _ = ln.Close() })
		listeners.Go(func() error { return s.accept(ctx, ln, &conns) })
	}
	return listeners.Wait()
}

// accept accepts connections, and goes on after temporary errors such as too many open files.
func (s *Server) accept(ctx context.Context, ln net.Listener, all *sync.WaitGroup) error {
	pause := backoff.Backoff{Min: 5 * time.Millisecond, Max: time.Second}
	warning := rate.Sometimes{Interval: time.Minute}
	for {
		conn, err := ln.Accept()
		switch {
		case err == nil:
			pause.Reset()
			select {
			case s.conns <- struct{}{}:
				all.Go(func() {
					s.serve(ctx, conn)
					<-s.conns
				})
			default:
				s.metrics.countClose(reasonTooMany)
				_ = conn.Close() // Nothing was written.
			}
			continue
		case ctx.Err() != nil:
			return nil //nolint:nilerr // the end was asked for
		case errors.Is(err, net.ErrClosed):
			return errListener.Wrap(err)
		}
		warning.Do(func() { s.o.Log.WarnContext(ctx, "accept failed", slog.Any("error", err)) })
		pause.Wait(ctx)
	}
}

// Connections is the number of connections now.
func (s *Server) Connections() int { return len(s.conns) }

// serve answers on one connection until it ends.
func (s *Server) serve(ctx context.Context, conn net.Conn) {
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()
	defer func() { _ = conn.Close() }()
	in := bufio.NewReaderSize(conn, 1024)
	for {
		err := s.serveFrame(ctx, conn, in)
		if err == nil {
			continue
		}
		why := errdefs.ReasonOf(err)
		if ctx.Err() != nil || why == "" { // its peer has closed it, between two frames
			return
		}
		s.metrics.countClose(why)
		s.o.Log.DebugContext(ctx, "remoting connection closed", slog.String("peer", conn.RemoteAddr().String()), slog.Any("error", err))
		return
	}
}

var (
	errIdle           = errdefs.New(errdefs.DeadlineExceeded, "IDLE", "nothing came for a while")
	errStall          = errdefs.New(errdefs.DeadlineExceeded, "STALLED", "a frame did not come to its end, or an answer was not taken")
	errTruncatedFrame = errdefs.New(errdefs.Unavailable, "CUT", "the connection ended in the middle of a frame")
)

// serveFrame reads a frame and answers it.
func (s *Server) serveFrame(ctx context.Context, conn net.Conn, in *bufio.Reader) error {
	if err := conn.SetDeadline(time.Now().Add(s.o.Idle)); err != nil {
		return err
	}
	if _, err := in.Peek(1); err != nil {
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return errIdle
		}
		return err
	}
	if err := conn.SetDeadline(time.Now().Add(frameTimeout)); err != nil {
		return err
	}
	req, size, err := remoting.ReadHeader(in, s.o.MaxFrame)
	if err == nil {
		_, err = io.CopyN(io.Discard, in, int64(size))
	}
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return errStall
	case errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF):
		return errTruncatedFrame
	case err != nil:
		return err
	}
	s.metrics.countRequest(req)
	if req.Response() || req.OneWay() {
		return nil
	}
	resp, body := s.answer(ctx, req)
	s.metrics.countAnswer(req, resp)
	if err := conn.SetDeadline(time.Now().Add(frameTimeout)); err != nil {
		return err
	}
	head := frame.Append(nil, resp, len(body))
	_, err = (&net.Buffers{head, body}).WriteTo(conn)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return errStall
	}
	return err
}
