package transport

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
	"github.com/tandemlog/tandem/services/proxy/internal/overload"
)

// RequestTimeout bounds the work on a request. Clients wait 3 s, and the Java client then closes its connection.
const RequestTimeout = 2500 * time.Millisecond

// Errors with which the transport refuses a request.
var (
	ErrBusy = errdefs.New(errdefs.ResourceExhausted, "PROXY_FULL", "classic clients hold the memory of this proxy").
		WithRemedy("try again; add proxies, or raise their memory limit")
	ErrStopping = grpcx.ErrDraining
	ErrGoAway   = errors.New("the proxy is stopping; connect again")
)

// Options are the settings of a Server.
type Options struct {
	MaxBody   int   // the most bytes in the body of a send
	MaxMemory int64 // bytes that all connections may hold beside their answers
	Answers   *overload.Answers
	// MaxReadDelay is how long a frame may wait to be read. The caller refuses one that has waited longer.
	MaxReadDelay time.Duration
	// Limits learns when the memory is used up.
	Limits *overload.Limits
}

// Server has what all connections share. Its methods may be called concurrently.
type Server struct {
	opts              Options
	usedMemory        atomic.Int64 // the bytes that all connections hold
	workers           workerPool
	cpuPacer          grpcx.Pacer
	acceptedConnCount atomic.Uint32
	stopping          chan struct{}
}

// NewServer makes a server without connections.
func NewServer(o Options) *Server { return &Server{opts: o, stopping: make(chan struct{})} }

// Options returns the settings of the server.
func (s *Server) Options() Options { return s.opts }

// BeginStop makes the connections refuse what a stopping proxy does not serve. It may be called once.
func (s *Server) BeginStop() { close(s.stopping) }

// Stopping returns a channel that BeginStop closes.
func (s *Server) Stopping() <-chan struct{} { return s.stopping }

// IsStopping reports whether BeginStop was called.
func (s *Server) IsStopping() bool { return syncx.IsClosed(s.stopping) }

// RunOnWorker runs f at once, on an idle or a new goroutine.
func (s *Server) RunOnWorker(f func()) { s.workers.run(f) }

// StopWorkers has each worker end when it has no work.
func (s *Server) StopWorkers() { s.workers.stop() }

// BodySizeError returns the refusal of a body that is larger than Options.MaxBody.
func (s *Server) BodySizeError(size int) error {
	return errdefs.Invalid("body", "has %d bytes, more than the %d allowed", size, s.opts.MaxBody).
		WithRemedy("split or compress it, or raise maxMessageSize")
}
