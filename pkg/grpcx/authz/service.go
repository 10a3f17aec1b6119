package authz

import (
	"context"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	authzv1 "github.com/tandemlog/tandem/gen/tandem/authz/v1"
)

// Register adds GuardService to a server that has g as its guard.
func (g *Guard) Register(server grpc.ServiceRegistrar) {
	authzv1.RegisterGuardServiceServer(server, service{g: g})
}

// Status returns the mode and the version of the document.
func (g *Guard) Status() *authzv1.GuardStatus {
	s, out := g.state.Load(), &authzv1.GuardStatus{Mode: g.Mode(), Denials: g.denials.total.Load()}
	if s.keys != nil {
		out.KeyIds = s.keys.IDs()
	}
	if err := g.problems(); err != nil {
		out.Problem = strings.ToValidUTF8(strings.ReplaceAll(err.Error(), "\n", "; "), "\uFFFD")
	}
	if s.snapshot.Document() != nil {
		v := s.snapshot.Document().Version
		out.Loaded, out.DocumentId, out.Epoch, out.Counter = true, v.ID, v.Epoch, v.Counter
		out.UnreadableAccounts = int32(len(s.snapshot.Unreadable()))
	}
	return out
}

// Denials returns the table of denials, the latest first.
func (g *Guard) Denials() *authzv1.ListDenialsResponse {
	t, out := g.denials, &authzv1.ListDenialsResponse{Status: g.Status()}
	t.mu.Lock()
	defer t.mu.Unlock()
	out.Dropped = t.dropped
	for e := t.order.Front(); e != nil; e = e.Next() {
		r := rowOf(e)
		d := &authzv1.Denial{
			Account: r.account, Reason: r.reason, Count: r.count, Remedy: r.remedy, Method: r.lastMethod,
			FirstTime: timestamppb.New(r.first), LastTime: timestamppb.New(r.last), Address: addressText(r.from),
		}
		d.Action, d.Resource = r.missing()
		out.Denials = append(out.Denials, d)
	}
	return out
}

type service struct {
	authzv1.UnimplementedGuardServiceServer

	g *Guard
}

func (s service) Status(context.Context, *authzv1.StatusRequest) (*authzv1.StatusResponse, error) {
	return &authzv1.StatusResponse{Status: s.g.Status()}, nil
}

func (s service) ListDenials(context.Context, *authzv1.ListDenialsRequest) (*authzv1.ListDenialsResponse, error) {
	return s.g.Denials(), nil
}
