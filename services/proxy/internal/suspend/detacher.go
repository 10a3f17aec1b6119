package suspend

import (
	"context"
	"runtime"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// streamsPerRound is how many streams are resumed in each round of the scheduler's queue.
const streamsPerRound = 16

// Detacher implements grpcx.Detacher.
//
// gRPC has no call by which a handler could return and leave its stream open. But it ends a stream only by writing the
// status after the handler's return. So a suspended call leaves gRPC's goroutine by runtime.Goexit, which runs gRPC's
// deferred bookkeeping, and writes the status itself later. Where gRPC does not look as expected, the call keeps its
// goroutine, and TestSuspendedCallsHaveNoGoroutines fails.
type Detacher struct{ woken Queue[func()] }

// NewDetacher returns the Detacher for one server.
func NewDetacher() *Detacher {
	return &Detacher{Queue[func()]{Resume: resumeStream, Pause: runtime.Gosched, Round: streamsPerRound}}
}

func resumeStream(carryOn func(), last bool) int {
	if last {
		carryOn()
	} else {
		go carryOn()
	}
	return 1
}

// Resume implements grpcx.Detacher.
func (d *Detacher) Resume(carryOn func()) { d.woken.Add(carryOn) }

// statusWriter is the stream of gRPC's HTTP/2 transport.
type statusWriter interface{ WriteStatus(*status.Status) error }

// Detach implements grpcx.Detacher.
func (*Detacher) Detach(ctx context.Context, takeOver func(end func(error))) {
	stream, ok := grpc.ServerTransportStreamFromContext(ctx).(statusWriter)
	if !ok || !servesOneCall() {
		return
	}
	takeOver(func(err error) {
		result := status.New(codes.OK, "")
		if err != nil {
			result = status.Convert(err)
		}
		_ = stream.WriteStatus(result) // It fails only if the client has gone.
	})
	runtime.Goexit()
}

// servesOneCall reports whether gRPC has started this goroutine for the present call. It does not replace one of its
// workers that exits.
func servesOneCall() bool {
	var callers [16]uintptr
	n := runtime.Callers(3, callers[:])
	if n < 2 || n == len(callers) {
		return false
	}
	first := runtime.FuncForPC(callers[n-2] - 1) // the last one is runtime.goexit
	return strings.Contains(first.Name(), "(*Server).serveStreams.")
}
