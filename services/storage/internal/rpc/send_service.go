package rpc

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"math"
	"time"

	"go.opentelemetry.io/otel/trace"
	"golang.org/x/sync/semaphore"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/internal/datapath/lane"
	"github.com/tandemlog/tandem/services/internal/datapath/sendgroup"
)

// closingTime is how long the sends of a stream may go on waiting after its proxy has left or the server has begun to
// stop. The server cannot stop before they have ended.
const closingTime = 2 * time.Second

// SendOptions are the settings of Sends.
type SendOptions struct {
	// Lanes grants the lanes of the streams.
	Lanes *lane.Server
	// MaxRequest is the size of the largest request that the server takes, bytes.
	MaxRequest int
	// AutoFailover says that slaves that have just left may be electing another master. A send that is in the log
	// then waits for them or for the end of the epoch, as its client would take SLAVE_NOT_AVAILABLE for stored.
	AutoFailover bool
	// Tracer makes the spans of recorded sends; nil: there are none.
	Tracer trace.TracerProvider
	// Log gets the stack of a panic; nil: the default logger does.
	Log *slog.Logger
}

// Sends takes the sends of proxies: it implements SendService, and sendgroup.SessionOpener for the proxy of this
// process. A proxy is a node, with all rights and no quota, as it checks its clients itself.
type Sends struct {
	storagev1.UnimplementedSendServiceServer

	o       SendOptions
	service *MessageServer
	// Each send counts as a call of one of these methods.
	put, putBatch *grpcx.Entry
	appending     *semaphore.Weighted // Each append holds 1, and Run takes all at its end.
	parked        *semaphore.Weighted // See parkedMemory.
	readAhead     *semaphore.Weighted // See readAheadMemory.
}

// NewSends makes the service.
func NewSends(service *MessageServer, server *grpcx.Server, o SendOptions) *Sends {
	o.Log = cmp.Or(o.Log, slog.Default())
	return &Sends{
		o: o, service: service,
		put:       server.Entry(storagev1.MessageService_Put_FullMethodName),
		putBatch:  server.Entry(storagev1.MessageService_PutBatch_FullMethodName),
		appending: semaphore.NewWeighted(math.MaxInt64), parked: semaphore.NewWeighted(parkedMemory),
		readAhead: semaphore.NewWeighted(readAheadMemory),
	}
}

// Run returns when ctx has ended and no append runs, so that the log can be closed. Later sends are refused.
func (s *Sends) Run(ctx context.Context) error {
	<-ctx.Done()
	return s.appending.Acquire(context.WithoutCancel(ctx), math.MaxInt64)
}

// OpenSession implements sendgroup.SessionOpener.
func (s *Sends) OpenSession(ctx context.Context, answer func([]sendgroup.Outcome)) sendgroup.AppendSession {
	return s.newSession(ctx, answer)
}

func (s *Sends) newSession(ctx context.Context, answer func([]sendgroup.Outcome)) *sendSession {
	return &sendSession{Sends: s, ctx: tracing.Untraced(ctx), answer: answer, room: semaphore.NewWeighted(sessionRoom)}
}

// SendGroups implements SendService. That the server stops does not end the stream at once, as the outcomes of the
// sends that are under way would then be unknown.
func (s *Sends) SendGroups(stream storagev1.SendService_SendGroupsServer) error {
	ctx, cancel := context.WithCancel(context.WithoutCancel(stream.Context()))
	defer cancel()
	call, err := s.o.Lanes.OfferSends(ctx, stream, s.o.MaxRequest)
	if err != nil {
		return err
	}
	writer := semaphore.NewWeighted(1)
	respond := func(resp *storagev1.SendGroupsResponse) {
		if writer.Acquire(ctx, 1) == nil {
			call.Respond(resp)
			writer.Release(1)
		}
	}
	defer context.AfterFunc(stream.Context(), func() {
		time.AfterFunc(closingTime, cancel)
		respond(&storagev1.SendGroupsResponse{Closing: true})
	})()
	session := s.newSession(ctx, func(outcomes []sendgroup.Outcome) {
		respond(&storagev1.SendGroupsResponse{Outcomes: sendgroup.EncodeOutcomes(outcomes), Timing: outcomes[0].Timing})
	})
	reader := &groupReader{session: session}
	for {
		group, err := call.Receive()
		if errors.Is(err, io.EOF) { // When all room is free, each send is answered.
			reader.appender.Wait()
			return cmp.Or(session.room.Acquire(ctx, sessionRoom), writer.Acquire(ctx, 1))
		}
		if err == nil {
			err = cmp.Or(reader.take(group), ctx.Err())
		}
		if err != nil {
			return err
		}
	}
}
