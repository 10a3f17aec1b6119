package client

import (
	"context"
	"strconv"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/internal/attempt"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
)

// WithDelayLevel returns a copy of m that consumers get only after a delay. level selects one of the delays that the
// storage is configured with, and is counted from 1. Such a message cannot be recalled.
func WithDelayLevel(m *Message, level int) *Message { return waiting(m, "DELAY", int64(level)) }

// WithDelay returns a copy of m that consumers get only when the time d has passed since it was stored.
func WithDelay(m *Message, d time.Duration) *Message {
	ms := d.Milliseconds()
	if d%time.Millisecond > 0 {
		// Round up, so that the message is never delivered early.
		ms++
	}
	return waiting(m, "TIMER_DELAY_MS", ms)
}

// WithDeliveryTime returns a copy of m that consumers get at the time t, as measured by the master's clock.
func WithDeliveryTime(m *Message, t time.Time) *Message {
	return waiting(m, "TIMER_DELIVER_MS", t.Add(time.Millisecond-1).UnixMilli())
}

// waiting returns a copy of m with the given delay property. It removes all other delay properties, because a message
// that was read from a queue may still have those from its first send.
func waiting(m *Message, property string, value int64) *Message {
	m = editable(m)
	for _, name := range []string{"DELAY", "TIMER_DELAY_MS", "TIMER_DELAY_SEC", "TIMER_DELIVER_MS"} {
		delete(m.Properties, name)
	}
	m.Properties[property] = strconv.FormatInt(value, 10)
	return m
}

// Recall cancels a message that was sent with WithDelay or WithDeliveryTime and is not yet due. handle is the
// RecallHandle of the message's Result. Recall returns the id of the cancelled message.
//
// Recall retries until a master confirms the call or refuses it with RECALL_TOO_LATE or MESSAGE_NOT_FOUND, or until the
// time for retries is over. After any other error, the message may or may not be delivered, and it is safe to call
// Recall again.
func (p *Producer) Recall(ctx context.Context, topic, handle string) (messageID string, err error) {
	err = p.repeat(ctx, func(ctx context.Context, n *nodes.Node) error {
		resp, err := n.Delivery.Recall(ctx, &storagev1.RecallRequest{Topic: topic, RecallHandle: handle})
		messageID = resp.GetMessageId()
		return err
	})
	return messageID, err
}

// repeat runs an idempotent call at the master. It retries until the call succeeds or is refused for good, or until the
// deadline of ctx or RetryFor has passed.
func (p *Producer) repeat(ctx context.Context, try func(context.Context, *nodes.Node) error) error {
	ctx, cancel := p.c.bounded(ctx)
	defer cancel()
	deadline, _ := ctx.Deadline()
	r := p.newRetry(time.Until(deadline))
	defer r.TraceWait(ctx, nodes.WaitForMaster)
	n, err := p.c.nodes.Guess()
	for err == nil {
		if err = nodes.Explain(try(ctx, n), n.Addr); err == nil || attempt.Judge(err, true) == attempt.NotStored {
			break
		}
		n, err = r.Next(ctx, n, err)
	}
	return err
}
