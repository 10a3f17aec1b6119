package lane

import (
	"context"
	"errors"
	"io"
	"sync"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// Sends is a call of SendGroups at the storage, whose messages move to a lane if the proxy opens one.
type Sends struct {
	stream   storagev1.SendService_SendGroupsServer
	server   *Server
	grant    *grant
	maxGroup int
	in       *conn // Only the caller of Receive uses it. It is nil while the groups come by gRPC.

	mu  sync.Mutex // It guards out, and is held while a response is sent.
	out *conn      // It is nil while the responses go by gRPC.
}

// OfferSends sends the first response of a call of SendGroups, with a ticket. The lane ends with the stream. If the
// server ends that, because it stops or the proxy's cluster key is removed, the lane lasts until life ends, so that the
// sends under way are answered. Life must end when the handler returns. maxGroup is in bytes.
func (s *Server) OfferSends(
	life context.Context, stream storagev1.SendService_SendGroupsServer, maxGroup int,
) (*Sends, error) {
	call := stream.Context()
	g := s.grant(call)
	context.AfterFunc(life, func() { s.revoke(g) })
	context.AfterFunc(call, func() {
		if errdefs.ClassOf(context.Cause(call)) != errdefs.Unavailable {
			s.revoke(g)
		}
	})
	err := stream.Send(&storagev1.SendGroupsResponse{
		MaxGroupBytes: int64(maxGroup), LaneTicket: g.ticket[:],
		KnowsUnrefusable: true, // Version 0.9.0 reads it.
	})
	return &Sends{stream: stream, server: s, grant: g, maxGroup: maxGroup}, err
}

// Receive returns the next encoded group, which is valid until the next call. The error is io.EOF when the proxy has
// sent all groups. Only one goroutine calls it.
func (s *Sends) Receive() ([]byte, error) {
	if s.in != nil {
		return s.receiveOnLane()
	}
	request, err := s.stream.Recv()
	if !errors.Is(err, io.EOF) {
		return request.GetGroup(), err
	}
	if s.in = s.server.expire(s.grant); s.in == nil {
		return nil, io.EOF
	}
	// The proxy may have given the lane up before it got the greeting. Only its empty frame shows that it listens there.
	if _, err := s.in.receive(0); err != nil {
		return nil, io.EOF
	}
	s.mu.Lock()
	s.out, err = s.in, s.stream.Send(&storagev1.SendGroupsResponse{ContinuesOnLane: true})
	s.mu.Unlock()
	if err != nil {
		return nil, err
	}
	return s.receiveOnLane()
}

func (s *Sends) receiveOnLane() ([]byte, error) {
	group, err := s.in.receive(s.maxGroup)
	if err == nil || errors.Is(err, io.EOF) || errors.Is(err, errMalformed) {
		return group, err
	}
	return nil, context.Canceled // A gRPC stream whose connection breaks ends in the same way.
}

// Respond sends a response, and waits while the proxy takes none. After a failure, Receive fails too.
func (s *Sends) Respond(resp *storagev1.SendGroupsResponse) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.out == nil {
		_ = s.stream.Send(resp)
	} else if s.out.sendMessage(nil, resp, nil) != nil {
		s.out.close()
	}
}
