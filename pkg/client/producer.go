package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"maps"
	"strings"
	"time"

	"go.opentelemetry.io/otel/propagation"
	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"
	grpcstatus "google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/internal/attempt"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
	"github.com/tandemlog/tandem/pkg/client/internal/share"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/pkg/turn"
)

// ProducerOptions say how puts are made; the zero value is usable.
type ProducerOptions struct {
	// Acks is the number of slaves that must have a message before StatusOK; nil: the store's ha.required.
	Acks *int32
	// SlaveTimeout is the longest wait for slaves; 0: the store's slaveTimeout. The wait also ends shortly before the
	// deadline of the call.
	SlaveTimeout time.Duration
	// RetryFor bounds the time in which a message that is certainly not stored is tried again, over whatever keeps it: no
	// connection, no writable master. 0: until the deadline of the call, for a Sender Options.Timeout without progress;
	// negative: only a master that is named or found at once is tried.
	RetryFor time.Duration
	// Resend also tries again when the outcome is unknown. The message is still stored once, unless the master is of
	// release 3 or older; then both copies carry the same UNIQ_KEY.
	Resend bool
	// OnRetry is called with the error that keeps messages from being stored, and for how long they pause before the next try; may be nil.
	// It is called by the goroutine of the put or of Run.
	OnRetry func(err error, pause time.Duration)

	// MaxInFlight and MaxInFlightBytes bound the messages (and the bytes of their bodies) of a Sender that have no
	// outcome yet; 0: 4,096 and 16 MiB.
	MaxInFlight      int
	MaxInFlightBytes int
	// MaxBatch and MaxBatchBytes bound one request of a Sender; 0: 256 messages and 256 KiB.
	MaxBatch      int
	MaxBatchBytes int
}

func (o ProducerOptions) withDefaults() ProducerOptions {
	set := func(v *int, d int) {
		if *v <= 0 {
			*v = d
		}
	}
	set(&o.MaxInFlight, 4096)
	set(&o.MaxInFlightBytes, 16<<20)
	set(&o.MaxBatch, 256)
	set(&o.MaxBatchBytes, 256<<10)
	return o
}

// Producer puts messages. All methods may be called concurrently.
type Producer struct {
	c     *Client
	o     ProducerOptions
	waits nodes.Waits
	id    string // names it in its half messages, so that it is asked about them
}

// Producer returns a producer.
func (c *Client) Producer(o ProducerOptions) *Producer {
	w := nodes.Waits{Timeout: max(0, o.SlaveTimeout)}
	if o.Acks != nil {
		w.HasAcks, w.Acks = true, *o.Acks
	}
	return &Producer{c: c, o: o.withDefaults(), waits: w, id: newUniqKey()}
}

// timeout returns SlaveTimeout as the protos want it.
func (p *Producer) timeout() *durationpb.Duration { return asDuration(p.o.SlaveTimeout) }

func asDuration(d time.Duration) *durationpb.Duration {
	if d <= 0 {
		return nil
	}
	return durationpb.New(d)
}

// Put stores one message; see the package comment for the three outcomes. Calls that are made at the same time share a stream.
func (p *Producer) Put(ctx context.Context, m *Message) (*Result, error) {
	ctx, span := p.c.spans.Start(ctx, m.GetTopic(), 1)
	m = p.prepare(ctx, m)
	result, err := p.put(ctx, m)
	endPutSpan(span, m, result, err)
	return result, err
}

func (p *Producer) put(ctx context.Context, m *Message) (*Result, error) {
	var own *Result
	began := time.Now()
	alone := func(ctx context.Context, n *nodes.Node, maybe bool, opts ...grpc.CallOption) (Status, error) {
		resp, err := n.Msg.Put(ctx, &storagev1.PutRequest{
			Message: tryOf(m, began, maybe), Acks: p.o.Acks, Timeout: p.timeout(), EarlyHeader: turn.From(ctx) != nil,
		}, opts...)
		own = resp.GetResult()
		return own.GetStatus(), err
	}
	shared, err := p.shareOrCall(ctx, m, began, alone)
	if err != nil {
		return nil, err
	}
	return cmp.Or(shared, own), nil
}

// shareOrCall puts m over a shared stream and returns its result. Where that cannot be, it has alone carry the put out,
// and returns no result.
func (p *Producer) shareOrCall(ctx context.Context, m *Message, began time.Time, alone call) (*Result, error) {
	if tracing.Recorded(ctx) || turn.From(ctx) != nil { // Only a call of its own has spans, and keeps a turn.
		return nil, p.do(ctx, nil, alone)
	}
	n, err := p.c.nodes.Guess()
	if err != nil {
		return nil, err
	}
	limit := p.c.o.Timeout
	if deadline, ok := ctx.Deadline(); ok {
		limit = deadline.Sub(began)
	}
	var lost error
	lane := p.c.lane(n, p.waitsFor(n, limit))
	defer lane.Leave()
	if !lane.Enter() {
		return nil, p.do(ctx, nil, alone)
	}
	switch out := p.putShared(ctx, lane, m, limit); out.Result {
	case share.Answered:
		return out.Answer, nil
	case share.GivenUp:
		return nil, nodes.Explain(out.Err, n.Addr)
	case share.Lost:
		lost = nodes.Explain(out.Err, n.Addr)
		if !p.o.Resend {
			return nil, ErrOutcomeUnknown.Wrap(lost)
		}
		if _, ok := ctx.Deadline(); !ok {
			var cancel context.CancelFunc
			ctx, cancel = context.WithDeadline(ctx, began.Add(p.c.o.Timeout))
			defer cancel()
		}
	case share.Alone:
	}
	return nil, p.do(ctx, lost, alone)
}

// call is one try of a put at a node. maybe says that an earlier try may be stored.
type call func(ctx context.Context, n *nodes.Node, maybe bool, opts ...grpc.CallOption) (Status, error)

// do carries a put out at the master, found again as often as the options allow while the message is certainly not stored
// or Resend is set. lost says why it is not known what became of an earlier try; nil: there was none. Each try keeps
// the turn that ctx has.
func (p *Producer) do(ctx context.Context, lost error, try call) error {
	ctx, cancel := p.c.bounded(ctx)
	defer cancel()
	deadline, _ := ctx.Deadline() // bounded gave it one
	r := p.newRetry(time.Until(deadline))
	defer r.TraceWait(ctx, nodes.WaitForMaster)
	t := turn.From(ctx)
	maybe := lost != nil // an earlier try may have stored it
	n, err := p.masterInTurn(ctx, r, t)
	if maybe && err == nil {
		n, err = nextInTurn(ctx, r, t, n, lost)
	}
	for err == nil {
		var to peer.Peer
		var status Status
		if t == nil {
			status, err = try(ctx, n, maybe, grpc.Peer(&to))
		} else {
			status, err = try(ctx, n, maybe, grpc.Peer(&to), grpcx.OnHeader{Arrived: t.Try().Appended})
		}
		if err == nil && status != StatusNotMaster {
			if maybe && !Stored(status) {
				err = errdefs.New(errdefs.FailedPrecondition, StatusName(status), "a later try was refused")
				break
			}
			p.c.nodes.Moved(n.Addr)
			return nil
		}
		if err == nil {
			err = errNotMaster
		}
		err = nodes.Explain(err, n.Addr)
		v := attempt.Judge(err, attempt.HasLeft(&to))
		maybe = maybe || v == attempt.Unknown
		t.Repeat()
		if v == attempt.NotStored || v == attempt.Unknown && !p.o.Resend {
			break
		}
		// The first put of a line searches for the master, and the others wait for that.
		failed := time.Now()
		ended := t.AwaitOrMove(ctx, nil)
		r.Waited(failed, err, ended)
		if ended != nil && !errors.Is(ended, turn.ErrMoved) {
			break
		}
		n, err = nextInTurn(ctx, r, t, n, err)
	}
	if maybe {
		return ErrOutcomeUnknown.Wrap(err)
	}
	return err
}

// masterInTurn returns the node that is taken for the master, when the put may leave for it by a call of its own.
func (p *Producer) masterInTurn(
	ctx context.Context, r *nodes.Retry[*nodes.Node], t *turn.Turn,
) (_ *nodes.Node, failure error) {
	if t != nil && tracing.Recorded(ctx) {
		began, master := time.Now(), p.c.nodes.Chosen()
		defer func() {
			if failure != nil || p.c.nodes.Chosen() != master { // An earlier put of the line has searched for the master.
				r.Waited(began, nil, failure)
			}
		}()
	}
	for awaited := ""; ; {
		n, err := p.c.nodes.Guess()
		if err != nil || t == nil || n.Addr == awaited {
			return n, err
		}
		awaited = n.Addr // another master may be found during the wait
		t.To(awaited)
		if err := t.AwaitOrMove(ctx, nil); errors.Is(err, turn.ErrMoved) {
			awaited = ""
		} else if err != nil {
			return nil, endedEarly(err)
		}
	}
}

// nextInTurn returns the node for the next try after a failure at from, when the put may leave for it.
func nextInTurn(
	ctx context.Context, r *nodes.Retry[*nodes.Node], t *turn.Turn, from *nodes.Node, failure error,
) (*nodes.Node, error) {
	n, err := r.Next(ctx, from, failure)
	if err != nil {
		return nil, err
	}
	if t.To(n.Addr); t.Await(ctx, nil) != nil {
		return nil, failure
	}
	return n, nil
}

// endedEarly returns the error of a context in the form of gRPC.
func endedEarly(err error) error { return grpcx.FromStatus(grpcstatus.FromContextError(err).Err()) }

// newRetry returns a retry that ends with RetryFor, else after limit.
func (p *Producer) newRetry(limit time.Duration) *nodes.Retry[*nodes.Node] {
	if p.o.RetryFor != 0 {
		limit = p.o.RetryFor
	}
	r := nodes.NewRetry(p.c.nodes, limit, p.o.OnRetry)
	r.AwaitService = true
	return r
}

// tryOf returns a prepared message for one try of a put that began at that time. maybe says that an earlier one may be
// stored. The caller may have made that try itself, and then the message says so.
func tryOf(m *Message, began time.Time, maybe bool) *Message {
	given := m.GetRepeat()
	if !maybe && given == nil {
		return m
	}
	m = shallow(m)
	m.Repeat = &storagev1.Repeat{
		FirstTryTimestamp: cmp.Or(given.GetFirstTryTimestamp(), began.UnixMilli()),
		AgeMs:             given.GetAgeMs() + time.Since(began).Milliseconds(),
	}
	return m
}

// prepare returns the message as it goes out: with the trace of ctx, a UNIQ_KEY and a put id where it may be sent twice,
// and its sender where it is a half message. The caller's message is not changed.
func (p *Producer) prepare(ctx context.Context, m *Message) *Message {
	traced := tracing.InTrace(ctx) && sizeOf(m)-len(m.GetBody()) <= record.MaxTracedProperties
	keyed := p.o.Resend && m.GetProperties()[record.PropertyUniqueKey] == ""
	signed := strings.EqualFold(m.GetProperties()[propertyHalf], "true") &&
		m.GetProperties()[rocketmq.PropertySender] == ""
	named := p.o.Resend && m.GetPutId() == 0
	if traced || keyed || signed {
		m = editable(m)
	} else if named {
		m = shallow(m)
	}
	if named {
		m.PutId = new(record.NewPutID())
	}
	if traced {
		propagation.TraceContext{}.Inject(ctx, propagation.MapCarrier(m.Properties))
	}
	if keyed {
		m.Properties[record.PropertyUniqueKey] = newUniqKey()
	}
	if signed {
		m.Properties[rocketmq.PropertySender] = p.id
	}
	return m
}

// editable returns a copy of m with properties of its own; body and keys are shared.
func editable(m *Message) *Message {
	props := make(map[string]string, len(m.GetProperties())+2)
	maps.Copy(props, m.GetProperties())
	m = shallow(m)
	m.Properties = props
	return m
}

// shallow returns a copy of m that shares everything with it.
func shallow(m *Message) *Message {
	if m == nil {
		return &Message{}
	}
	return &Message{
		Topic: m.GetTopic(), QueueId: m.QueueId, Body: m.GetBody(), Properties: m.GetProperties(), Tag: m.GetTag(),
		Keys: m.GetKeys(), Flag: m.GetFlag(), BornTimestamp: m.GetBornTimestamp(), SysFlag: m.GetSysFlag(),
		ReconsumeTimes: m.GetReconsumeTimes(), BornHost: m.GetBornHost(), Routed: m.Routed, PutId: m.PutId,
		Repeat: m.GetRepeat(), Batch: m.GetBatch(),
	}
}

// newUniqKey returns 32 upper-case hex digits, the form of RocketMQ's client ids.
func newUniqKey() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // never fails; crypto/rand ends the process instead
	return strings.ToUpper(hex.EncodeToString(b[:]))
}
