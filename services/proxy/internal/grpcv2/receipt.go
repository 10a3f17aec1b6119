package grpcv2

import (
	"context"
	"errors"
	"strings"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// pushSuffix ends the receipt handle of a push consumer.
const pushSuffix = "/push"

// receipt is a receipt handle: BROKER/HANDLE, then /TRACEPARENT of the delivery where its trace is recorded, and then
// pushSuffix for a push consumer.
type receipt struct {
	broker      *route.Broker
	handle      string // the coordinator's
	traceParent string
	push        bool
}

func (r receipt) String() string {
	separator, suffix := "", ""
	if r.traceParent != "" {
		separator = "/"
	}
	if r.push {
		suffix = pushSuffix
	}
	return core.Qualify(r.broker, r.handle+separator+r.traceParent+suffix)
}

// parseReceipt also returns a receipt with an error, for forgive.
func (s *Server) parseReceipt(text string) (r receipt, err error) {
	text, r.push = strings.CutSuffix(text, pushSuffix)
	r.broker, text, err = s.core.Resolve(text, "receipt handle")
	r.handle, r.traceParent, _ = strings.Cut(text, "/")
	return r, err
}

// forgive turns the outcome of a call about a received message into the one that the client gets. A handle that is
// stale has changed nothing, and the client gets OK all the same, as from RocketMQ: after a refusal some push consumers
// repeat the call for ever, and others never free its place in their cache. Only a simple consumer learns that its
// message was handed out again, because RocketMQ refuses its handle once the invisible time is over.
func (s *Server) forgive(ctx context.Context, method string, r receipt, err error) error {
	unknownBroker := errors.Is(err, core.ErrForeignHandle) // for example, one that was retired since
	forgiven := coordinator.IsCancelled(err) || r.push && (unknownBroker || coordinator.IsStale(err))
	if unknownBroker {
		err = refuse(v2.Code_INVALID_RECEIPT_HANDLE, "%v", err)
	}
	if !forgiven {
		return err
	}
	s.logFailure(ctx, method, refuse(v2.Code_INVALID_RECEIPT_HANDLE, "the client got OK for a stale handle: %v", err))
	return nil
}
