package client

import (
	"context"
	"strconv"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/internal/attempt"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
)

// WithDelayLevel returns a copy of m that consumers get after the time of one of the storage's delay levels, from 1.
// Such a message cannot be recalled.
func WithDelayLevel(m *Message, level int) *Message { return waiting(m, "DELAY", int64(level)) }

// WithDelay returns a copy of m that consumers get d after it was stored.
func WithDelay(m *Message, d time.Duration) *Message {
	ms := d.Milliseconds()
	if d%time.Millisecond > 0 {
		ms++ // never early
	}
	return waiting(m, "TIMER_DELAY_MS", ms)
}

// WithDeliveryTime returns a copy of m that consumers get at t, by the master's clock.
func WithDeliveryTime(m *Message, t time.Time) *Message {
	return waiting(m, "TIMER_DELIVER_MS", t.Add(time.Millisecond-1).UnixMilli())
}

// waiting replaces what m says about its time: a message that was read may still have the properties of its own delay.
func waiting(m *Message, property string, value int64) *Message {
	m = editable(m)
	for _, name := range []string{"DELAY", "TIMER_DELAY_MS", "TIMER_DELAY_SEC", "TIMER_DELIVER_MS"} {
		delete(m.Properties, name)
	}
	m.Properties[property] = strconv.FormatInt(value, 10)
	return m
}

// Recall removes a timed message that still waits, by the RecallHandle of its Result, and returns its message id. It is
// repeated until a master confirms or refuses it (RECALL_TOO_LATE, MESSAGE_NOT_FOUND). After any other error the
// message may or may not be delivered, and the call can be made again.
func (p *Producer) Recall(ctx context.Context, topic, handle string) (messageID string, err error) {
	err = p.repeat(ctx, func(ctx context.Context, n *nodes.Node) error {
		resp, err := n.Delivery.Recall(ctx, &storagev1.RecallRequest{Topic: topic, RecallHandle: handle})
		messageID = resp.GetMessageId()
		return err
	})
	return messageID, err
}

// repeat carries an idempotent call out at the master, within the deadline and RetryFor.
func (p *Producer) repeat(ctx context.Context, try func(context.Context, *nodes.Node) error) error {
	ctx, cancel := p.c.bounded(ctx)
	defer cancel()
	deadline, _ := ctx.Deadline() // bounded gave it one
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
