package rpc

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
)

// usageTimeout bounds the wait for a proxy that has frozen.
const usageTimeout = 10 * time.Second

var errProxyNotConnected = errdefs.New(errdefs.Unavailable, "PROXY_NOT_CONNECTED",
	"the proxy has no connection to this config sync node for questions about its clients").
	WithRemedy("try again in a few seconds")

// UsageRelay implements UsageRelayService. The zero value works.
type UsageRelay struct {
	clusterv1.UnimplementedUsageRelayServiceServer

	proxies sync.Map // proxyRun -> *usageStream
}

type proxyRun struct {
	listen    string
	startedAt int64
}

func runOf(p *clusterv1.ProxyRun) proxyRun {
	return proxyRun{p.GetListen(), p.GetStartedAt().AsTime().UnixNano()}
}

// usageStream is the stream of one proxy.
type usageStream struct {
	questions chan *usageQuestion
	ended     chan struct{}
	awaited   sync.Map // It has the questions whose callers still wait, by their numbers.
}

type usageQuestion struct {
	query *clusterv1.UsageQuery
	// parts ends with nil.
	parts chan *clusterv1.UsageReport
	// abandoned is closed when the caller no longer takes parts.
	abandoned <-chan struct{}
}

// ServeUsage implements UsageRelayService.
func (r *UsageRelay) ServeUsage(stream clusterv1.UsageRelayService_ServeUsageServer) error {
	s := &usageStream{questions: make(chan *usageQuestion), ended: make(chan struct{})}
	defer close(s.ended)
	failed := make(chan error, 1)
	go func() { failed <- r.receive(s, stream) }() // It ends with the stream, after the handler returns.
	for number := uint64(1); ; number++ {
		select {
		case q := <-s.questions:
			s.awaited.Store(number, q)
			if err := stream.Send(&clusterv1.ServeUsageResponse{Question: number, Query: q.query}); err != nil {
				return err
			}
		case err := <-failed:
			if errors.Is(err, io.EOF) {
				return nil
			}
			return err
		case <-stream.Context().Done():
			return context.Cause(stream.Context())
		}
	}
}

// receive lists the proxy while its stream works, and passes its answers on.
func (r *UsageRelay) receive(s *usageStream, stream clusterv1.UsageRelayService_ServeUsageServer) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	r.proxies.Store(runOf(first.GetProxy()), s)
	defer r.proxies.CompareAndDelete(runOf(first.GetProxy()), s)
	for {
		answer, err := stream.Recv()
		if err != nil {
			return err
		}
		found, _ := s.awaited.Load(answer.GetQuestion())
		if q, ok := found.(*usageQuestion); ok {
			select {
			case q.parts <- answer.GetReport():
			case <-q.abandoned:
			}
		}
		if answer.GetReport() == nil {
			s.awaited.Delete(answer.GetQuestion())
		}
	}
}

// GetUsage implements UsageRelayService.
func (r *UsageRelay) GetUsage(req *clusterv1.GetUsageRequest, stream clusterv1.UsageRelayService_GetUsageServer) error {
	asked := req.GetQuery()
	account, err := authz.From(stream.Context()).LimitToOwnAccount(asked.GetAccount())
	if err != nil {
		return err
	}
	found, _ := r.proxies.Load(runOf(req.GetProxy()))
	s, ok := found.(*usageStream)
	if !ok {
		return errProxyNotConnected
	}
	parts, err := s.ask(stream.Context(), &clusterv1.UsageQuery{
		Clients: asked.GetClients(), Account: account, PreviousSecretOnly: asked.GetPreviousSecretOnly(),
	})
	for i := 0; i < len(parts) && err == nil; i++ {
		err = stream.Send(&clusterv1.GetUsageResponse{Report: parts[i]})
	}
	return err
}

// ask collects the whole answer before it is sent on, so that a slow caller does not hold up the answers to others.
func (s *usageStream) ask(ctx context.Context, query *clusterv1.UsageQuery) (parts []*clusterv1.UsageReport, _ error) {
	ctx, cancel := context.WithTimeout(ctx, usageTimeout)
	defer cancel()
	q := &usageQuestion{query: query, parts: make(chan *clusterv1.UsageReport), abandoned: ctx.Done()}
	for unsent := s.questions; ; {
		select {
		case unsent <- q:
			unsent = nil
		case part := <-q.parts:
			if part == nil {
				return parts, nil
			}
			parts = append(parts, part)
		case <-s.ended:
			return nil, errProxyNotConnected
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}
