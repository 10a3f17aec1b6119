package produce

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"go.opentelemetry.io/otel/propagation"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/internal/datapath/admission"
	"github.com/tandemlog/tandem/services/internal/datapath/sendgroup"
	"github.com/tandemlog/tandem/services/internal/datapath/sendorder"
)

// Put is messages of one topic that are stored side by side, all or none. A storage that hangs may read them after
// Append has returned, so they must not be changed.
type Put struct {
	Messages []Message
	// SentAsBatch says that the client has sent a batch, which may have a single message.
	SentAsBatch bool
	// QueueID is the id of the queue. It comes from a client's route, which may be out of date.
	QueueID     int32
	RetryPolicy RetryPolicy
	// OrderTicket is the ordering ticket that keeps the put behind earlier ones of its sender. It may be nil.
	OrderTicket *sendorder.Ticket
	// ShardKey is any number that is the same for the puts of one sender. It spreads senders over the cores.
	ShardKey uint32
	// Sender is the connection in whose share of the admission the put counts. It may be nil.
	Sender admission.Sender
	// Unrefusable says that the sender would not learn of a refusal for overload.
	Unrefusable bool
	// Trail gets the put's tries. It may be nil.
	Trail *Trail
	RetryState

	failedTry *Try // It is a first try that has failed, until Append goes on from it.
}

// AwaitsAppend reports whether the put's first try has failed, and Append has yet to end the put.
func (p *Put) AwaitsAppend() bool { return p.failedTry != nil }

// IsBatch reports whether the put is stored as a batch, which has no delayed or transactional messages.
func (p *Put) IsBatch() bool { return p.SentAsBatch || len(p.Messages) > 1 }

// These are the bytes that a put and a message take in a group, beside their texts.
const eachPut, eachMessage = 128, 24

// WorkOf estimates what a put counts in Appender.Admission, from the bytes of its bodies.
func WorkOf(bodyBytes int) int64 {
	const usualTexts = 128 // They are the topic and the properties.
	return int64(eachPut + eachMessage + usualTexts + bodyBytes)
}

// estimatedBytes estimates the bytes of the put in a group.
func (p *Put) estimatedBytes() int {
	size := eachPut + len(p.Messages[0].Topic)
	for i := range p.Messages {
		size += eachMessage + len(p.Messages[i].Body) + len(p.Messages[i].Properties)
	}
	return size
}

// isLarge reports whether the put exceeds the size of a group of sends.
func (p *Put) isLarge() bool {
	return len(p.Messages) > sendgroup.MaxMessages || p.estimatedBytes() > groupBytes
}

// addMissingUniqueKeys sees that all copies of a message have the same UNIQ_KEY. The messages of a very large batch get
// theirs from the storage, as a request has no room for them.
func (p *Put) addMissingUniqueKeys() {
	if len(p.Messages) > sendgroup.MaxMessages {
		return
	}
	for i, copied := 0, false; i < len(p.Messages); i++ {
		if _, has := record.FindProperty(p.Messages[i].Properties, record.PropertyUniqueKey); has {
			continue
		}
		if !copied {
			p.Messages, copied = slices.Clone(p.Messages), true
		}
		id := record.AppendProperty(nil, record.PropertyUniqueKey, fmt.Sprintf("%016X%016X", rand.Uint64(), rand.Uint64()))
		p.Messages[i].Properties = record.AppendProperties(slices.Clip(p.Messages[i].Properties), id)
	}
}

// injectTraceContext names the span of ctx in the messages, where slaves and consumers find it. An application's own
// traceparent stays, because its consumers may export to a backend that lacks Tandem's spans.
func (p *Put) injectTraceContext(ctx context.Context) {
	p.Messages = slices.Clone(p.Messages)
	for i := range min(len(p.Messages), sendgroup.MaxMessages) {
		m := &p.Messages[i]
		_, hasOwn := record.FindProperty(m.Properties, record.PropertyTraceParent)
		if !hasOwn && len(m.Properties) <= record.MaxTracedProperties {
			props := sendgroup.DecodeProperties(m.Properties)
			propagation.TraceContext{}.Inject(ctx, propagation.MapCarrier(props))
			m.Properties = sendgroup.EncodeProperties(props)
		}
	}
}

// RetryState is what all tries of a put have in common, so that a broker group stores it once. The zero value is for a
// put that is not repeated.
type RetryState struct {
	putID       uint64 // It is the put id of the first message; the other messages count on from it.
	firstTryAt  time.Time
	mayBeStored bool // An earlier try may be stored.
}

// EnsurePutID is called before each try. The first call gives the put its id.
func (t *RetryState) EnsurePutID() {
	if t.putID == 0 {
		t.putID, t.firstTryAt = record.NewPutID(), time.Now()
	}
}

// MayBeStored reports whether an earlier try may be stored.
func (t *RetryState) MayBeStored() bool { return t.mayBeStored }

// RecordOutcome is called with the outcome of a try that another one follows.
func (t *RetryState) RecordOutcome(results []*client.Result, err error) {
	if errors.Is(err, client.ErrOutcomeUnknown) || err == nil && client.Stored(results[0].GetStatus()) {
		t.mayBeStored = t.putID != 0
	}
}

// RetryPolicy says when a put is tried again.
type RetryPolicy uint8

// Values of RetryPolicy.
const (
	// RetryEvenIfUnknown waits for a master, and also sends again what may be stored. The master recognises the
	// duplicate.
	RetryEvenIfUnknown RetryPolicy = iota
	// NoRetry fails at once without a master.
	NoRetry
)

// Message is what a producer has sent.
type Message = sendgroup.Message
