package lane

import (
	"context"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

const (
	// outcomeGrowth bounds the outcomes of a group, as a multiple of the largest gRPC message. A result can be several
	// times as large as a small message.
	outcomeGrowth = 16
	// lastFramesTime is how long frames may still arrive on a lane after the storage has ended its stream.
	lastFramesTime = time.Second
)

var errBroken = errdefs.New(errdefs.Unavailable, grpcx.ReasonUnreachable,
	grpcx.UnreachableText+"the connection for sends has broken").
	WithRemedy("the server has stopped or crashed, or the network has failed: see the server's log")

// Shortcut is an option of a call of SendGroups. It lets a caller that must not wait write a group itself.
type Shortcut struct {
	grpc.EmptyCallOption
	lane atomic.Pointer[conn]
}

// TrySend reports whether the stream's lane was free. Only then has it called encode, and sent the result unless that
// is empty. It does not keep those bytes. Groups keep their order if calls of TrySend and Send do not overlap.
func (s *Shortcut) TrySend(encode func() []byte) bool {
	lane := s.lane.Load()
	return lane != nil && lane.sendAtOnce(encode)
}

// sendStream is a call of SendGroups at the proxy, whose messages move to a lane as soon as that is open.
type sendStream struct {
	grpc.ClientStream
	storage  *storage
	life     context.Context //nolint:containedctx // It is the stream's context, which also ends the lane.
	end      context.CancelCauseFunc
	shortcut *Shortcut // It has the lane from when the groups go there.
	in       *conn     // Only the caller of RecvMsg uses it. It is nil while the responses come by gRPC.

	mu         sync.Mutex // It is held while something is sent.
	sendClosed atomic.Bool
}

func (s *storage) newSendStream(
	ctx context.Context, desc *grpc.StreamDesc, opts []grpc.CallOption,
) (grpc.ClientStream, error) {
	stream := &sendStream{storage: s, shortcut: new(Shortcut)}
	for _, o := range opts {
		if shortcut, ok := o.(*Shortcut); ok {
			stream.shortcut = shortcut
		}
	}
	stream.life, stream.end = context.WithCancelCause(ctx)
	var err error
	stream.ClientStream, err = s.ClientConnInterface.NewStream(stream.life, desc,
		storagev1.SendService_SendGroups_FullMethodName, opts...)
	if err != nil {
		stream.end(err)
		return nil, err
	}
	return stream, nil
}

// moveToLane opens the lane as soon as the storage proves to be near, and lets all later groups take it.
func (s *sendStream) moveToLane(ticket []byte) {
	for pause := newPause(); !s.storage.isNear(s.life); {
		if !pause.Wait(s.life) {
			return
		}
	}
	lane, err := s.storage.open(s.life, ticket)
	for tries, pause := 1, newPause(); err != nil; tries++ { // A failed try may have used the ticket up.
		if tries == failuresToReport || errors.Is(err, errors.ErrUnsupported) || !pause.Wait(s.life) {
			return
		}
		lane, err = s.storage.open(s.life, ticket)
	}
	context.AfterFunc(s.life, lane.close)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sendClosed.Load() || lane.send(nil, nil) != nil {
		lane.close()
		return
	}
	s.shortcut.lane.Store(lane)
	_ = s.ClientStream.CloseSend() // The storage reads the lane when it has read all earlier groups.
}

// SendMsg implements grpc.ClientStream.
func (s *sendStream) SendMsg(m any) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	lane := s.shortcut.lane.Load()
	if lane == nil {
		return s.ClientStream.SendMsg(m)
	}
	request, _ := m.(*storagev1.SendGroupsRequest)
	if err := lane.send(request.GetGroup(), nil); err != nil {
		s.end(s.broken(err)) // RecvMsg reports the failure.
		return io.EOF
	}
	return nil
}

// CloseSend implements grpc.ClientStream.
func (s *sendStream) CloseSend() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sendClosed.Store(true)
	lane := s.shortcut.lane.Load()
	if lane == nil {
		return s.ClientStream.CloseSend()
	}
	lane.writing.Lock() // The last frame is complete.
	defer lane.writing.Unlock()
	return grpcx.CloseWrite(belowTLS(lane.netConn))
}

// RecvMsg implements grpc.ClientStream.
func (s *sendStream) RecvMsg(m any) error {
	resp, _ := m.(*storagev1.SendGroupsResponse)
	err := s.receive(resp)
	if err == nil {
		return nil
	}
	if cause := context.Cause(s.life); errors.Is(cause, errBroken) {
		return cause
	}
	s.end(err)
	return err
}

func (s *sendStream) broken(cause error) error {
	return errBroken.With("address", s.storage.addr).Wrap(cause)
}

func (s *sendStream) receive(resp *storagev1.SendGroupsResponse) error {
	if s.in != nil {
		return s.receiveOnLane(resp)
	}
	if err := s.ClientStream.RecvMsg(resp); err != nil {
		return err
	}
	if ticket := resp.GetLaneTicket(); len(ticket) == ticketSize {
		go s.moveToLane(ticket)
	}
	if !resp.GetContinuesOnLane() {
		return nil
	}
	if s.in = s.shortcut.lane.Load(); s.in == nil {
		return errMalformed.WithMsg("the storage continues on a lane that the proxy has not opened")
	}
	go s.awaitStatus()
	return s.receiveOnLane(resp)
}

func (s *sendStream) receiveOnLane(resp *storagev1.SendGroupsResponse) error {
	frame, err := s.in.receive(outcomeGrowth * s.storage.dialer.MaxMessage)
	if err == nil {
		err = proto.Unmarshal(frame, resp)
	}
	switch {
	case err == nil:
		return nil
	case s.life.Err() != nil:
		return grpcx.FromStatus(status.FromContextError(s.life.Err()).Err())
	case errors.Is(err, io.EOF) && s.sendClosed.Load():
		return io.EOF
	}
	return s.broken(err)
}

// awaitStatus ends the lane with its gRPC stream, whose keepalive notices a silent storage.
func (s *sendStream) awaitStatus() {
	err := s.ClientStream.RecvMsg(new(storagev1.SendGroupsResponse))
	if errdefs.ReasonOf(err) == grpcx.ReasonUnreachable {
		s.end(err)
	} else {
		_ = s.in.netConn.SetReadDeadline(time.Now().Add(lastFramesTime)) // It fails only if the lane is closed.
	}
}
