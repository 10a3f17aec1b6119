package produce

import (
	"context"
	"errors"
	"time"

	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc/status"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/internal/datapath/admission"
	"github.com/tandemlog/tandem/services/internal/datapath/sendgroup"
	"github.com/tandemlog/tandem/services/internal/datapath/sendorder"
)

// errNotQueued is the outcome of a try that no link has taken. It never leaves this package.
var errNotQueued = errors.New("the put has to wait for an earlier one, or for another link")

// Try is one try of a put at one node. It belongs to its link until the TryListener gets it back.
type Try struct {
	// CallerData is any value by which the caller of StartFirstTries finds its request again.
	CallerData any

	ctx            context.Context //nolint:containedctx // No goroutine waits for a try.
	send           sendgroup.Send
	estimatedBytes int             // It estimates the bytes of the try in a group.
	admitted       admission.Entry // It is set in a first try, as is putSpan.
	orderTicket    *sendorder.Ticket
	listener       TryListener
	// The spans are nil unless the trace is recorded.
	span, putSpan trace.Span

	storageAddr string
	wasSent     bool // It may have reached the storage.
	sentAt      time.Time
	answerLost  bool // Its link has ended without an answer to it.
	results     []*client.Result
	timing      *storagev1.SendTiming // It is nil unless the master has taken long.
	err         error
}

// TryListener gets the outcomes of the tries that it has started. It must be comparable.
type TryListener interface {
	// Tried takes tries that have ended. It must not wait, or keep the list.
	Tried(tries []*Try)
}

// tryWaiter is the TryListener of a single try.
type tryWaiter chan struct{}

func (w tryWaiter) Tried([]*Try) { close(w) }

// isConfirmed reports whether a try has ended with PUT_OK. The storage then no longer reads its messages.
func (t *Try) isConfirmed() bool {
	return t.err == nil && t.results[0].GetStatus() == client.StatusOK
}

func (t *Try) prepare(ctx context.Context, p *Put) {
	t.ctx, t.orderTicket, t.estimatedBytes = ctx, p.OrderTicket, p.estimatedBytes()
	t.send = sendgroup.Send{Messages: p.Messages, IsBatch: p.IsBatch(), QueueID: p.QueueID, PutID: p.putID}
	t.send.Deadline, _ = ctx.Deadline()
	t.send.Unrefusable = p.Unrefusable
	if p.mayBeStored {
		t.send.FirstTryAtMillis, t.send.AgeMillis = p.firstTryAt.UnixMilli(), time.Since(p.firstTryAt).Milliseconds()
	}
}

// setQueued records that a link has taken the try.
func (t *Try) setQueued(addr string, number, after uint64) {
	t.storageAddr, t.send.Number, t.send.PredecessorNumber = addr, number, after
	if parent := trace.SpanFromContext(t.ctx); parent.IsRecording() {
		ctx, span := t.send.StartSpan(t.ctx, parent.TracerProvider(), trace.SpanKindClient)
		span.SetAttributes(tracing.Server(addr)...)
		t.span, t.send.TraceParent = span, tracing.Parent(ctx)
	}
}

// asCallError returns the error of a context as a gRPC call would.
func asCallError(err error) error { return grpcx.FromStatus(status.FromContextError(err).Err()) }

// notifyListeners gives ended tries back to their senders, with one call for adjacent tries of a sender.
func notifyListeners(tries []*Try) {
	from := 0
	for i, t := range tries {
		if t.span != nil {
			sendgroup.EndSpan(t.span, t.err)
		}
		if i+1 == len(tries) || tries[i+1].listener != t.listener {
			t.listener.Tried(tries[from : i+1])
			from = i + 1
		}
	}
}
