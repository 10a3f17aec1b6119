package grpcv2

import (
	"context"
	"errors"
	"time"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// EndTransaction commits a transaction or rolls it back. The producer group of a half message is its topic.
func (s *Server) EndTransaction(
	ctx context.Context, req *v2.EndTransactionRequest,
) (*v2.EndTransactionResponse, error) {
	status := s.call(withParent(ctx, req.GetTraceContext()), "EndTransaction", req, func(ctx context.Context) error {
		topic := req.GetTopic().GetName()
		if err := core.CheckTopic(topic); err != nil {
			return err
		}
		b, id, err := s.core.Resolve(req.GetTransactionId(), "transaction id")
		switch {
		case err != nil:
		case req.GetResolution() == v2.TransactionResolution_COMMIT:
			err = b.Producer.EndTransactionOn(ctx, topic, topic, id, client.Commit)
		case req.GetResolution() == v2.TransactionResolution_ROLLBACK:
			err = b.Producer.EndTransactionOn(ctx, topic, topic, id, client.RollBack)
		default: // the Go client's answer to a check whose outcome it does not know
		}
		if errors.Is(err, client.ErrTransactionShared) { // the producer is asked again, and has nothing to do now
			return nil
		}
		if errdefs.ClassOf(err) == errdefs.InvalidArgument {
			return refuse(v2.Code_INVALID_TRANSACTION_ID, "%v", err)
		}
		return err
	})
	return &v2.EndTransactionResponse{Status: status}, nil
}

// RelayChecks passes the checks of all broker groups on to the producers, until ctx ends.
func (s *Server) RelayChecks(ctx context.Context) error {
	s.core.Producers.Run(ctx, func(err error) { s.logFailure(ctx, "CheckTransactions", err) })
	return nil
}

// handoverTime is how long a Telemetry stream that takes no check holds up the checks for other producers.
const handoverTime = 100 * time.Millisecond

// ask gives a check to the stream. One that has not taken the last check is hardly waited for.
func (p *session) ask(from *route.Broker, check *client.Check) bool {
	half, wait := check.GetMessage(), handoverTime
	if tooEarly(p.language, half) || !p.who.May(rights.Pub, rights.Topic(half.GetMessage().GetTopic())) {
		return false
	}
	if p.stalled.Load() {
		wait = time.Millisecond
	}
	select {
	case p.checks <- &v2.RecoverOrphanedTransactionCommand{
		Message:       outgoing(&v2.Resource{ResourceNamespace: p.namespace, Name: half.GetMessage().GetTopic()}, half),
		TransactionId: core.Qualify(from, check.GetTransactionId()),
	}:
		p.stalled.Store(false)
		return true
	case <-time.After(wait):
		p.stalled.Store(true)
		return false
	}
}
