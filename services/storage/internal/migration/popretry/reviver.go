package popretry

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue"
	"github.com/tandemlog/tandem/services/storage/internal/derived/waiting"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

const (
	// ackMargin covers the rounding of RocketMQ's timer: an acknowledgement is due at most that much late, ms.
	ackMargin = 1000
	// roundBytes are appended before the slaves are waited for.
	roundBytes = 8 << 20
	// reportEvery is after how many failed passes one is logged, so that a restart of config sync logs nothing.
	reportEvery = 30
)

// errGone says that a queue does not have the message, as after retention.
var errGone = errors.New("the message is not in its queue")

// Reviver works through the revive queues while its node accepts writes. Run owns it.
type Reviver struct {
	Store          *store.Store
	Queues         *queue.Set
	FirstLogOffset func() int64 // returns the first offset of the log
	// TimersDeliveredUntil waits for the dispatcher, and returns the Unix ms before which all timers are delivered.
	TimersDeliveredUntil func(context.Context) (int64, error)
	// RevivedOffsets returns the offset of the last record that RocketMQ has handled, for each queue of a revive topic.
	RevivedOffsets func(ctx context.Context, topic string) (map[int64]int64, error)
	// CreateTopic adds a retry topic to the topic table, unless it is there.
	CreateTopic func(ctx context.Context, topic string) error
	Log         *slog.Logger

	// The following fields belong to the present epoch.
	writer              store.Writer
	firstUnackedOffsets map[*queue.Queue]int64 // all messages before this offset are acknowledged
	createdTopics       map[string]bool
	confirmedLogOffset  int64 // the log offset up to which the appends are confirmed
}

// Run makes a pass every second until ctx ends; less often where the queues are so many that listing them takes time.
func (r *Reviver) Run(ctx context.Context) error {
	for pause, failures := time.Second, 0; backoff.Sleep(ctx, pause); {
		w, err := r.Store.Writer()
		if err != nil {
			continue
		}
		if w != r.writer {
			r.writer, r.firstUnackedOffsets, r.createdTopics, r.confirmedLogOffset = w,
				map[*queue.Queue]int64{}, map[string]bool{}, 0
		}
		began := time.Now()
		all := r.Queues.List()
		pause = min(max(time.Second, 200*time.Since(began)), 10*time.Second)
		for _, q := range all {
			if strings.HasPrefix(q.Topic(), rocketmq.RevivePrefix) && r.firstUnackedOffsets[q] < q.Max() {
				err = cmp.Or(err, r.redeliverDue(ctx, q))
			}
		}
		if err == nil {
			failures = 0
			continue
		}
		failures++
		if failures%reportEvery == 0 {
			r.Log.WarnContext(ctx, "a message that RocketMQ has handed out by pop is not delivered yet", "error", err)
		}
	}
	return nil
}

// redeliverDue redelivers the messages whose invisible time is over. An unreadable one waits for the next pass.
func (r *Reviver) redeliverDue(ctx context.Context, q *queue.Queue) error {
	until, err := r.TimersDeliveredUntil(ctx)
	if err != nil {
		return err
	}
	from, err := r.startOffset(ctx, q)
	if err != nil {
		return err
	}
	open, end := unackedSet{}, q.Max()
	next, copied, removed := end, 0, 0
	var problem error
	for at := from; at < end && ctx.Err() == nil; at++ {
		if v, err := r.readMessage(q, at); err == nil {
			open.applyReviveRecord(at, tagOf(v), v.Body)
		} else if !errors.Is(err, errGone) {
			next, problem = min(next, at), err
		}
	}
	for _, p := range slices.SortedFunc(maps.Values(open), byReviveOffset) {
		if p.visibleAt+ackMargin >= until || ctx.Err() != nil {
			next = min(next, p.reviveOffset)
			continue
		}
		switch v, readErr := r.readMessage(r.Queues.Lookup(p.Topic, p.QueueID), p.Offset); {
		case readErr == nil:
			copied, err = copied+1, r.appendRetry(ctx, p, v)
		case errors.Is(readErr, errGone):
			removed++
		default:
			next, problem = min(next, p.reviveOffset), readErr
			continue
		}
		if err == nil {
			err = r.appendAck(ctx, p, q)
		}
		if err != nil {
			return err
		}
	}
	r.firstUnackedOffsets[q] = next
	if copied > 0 {
		r.Log.InfoContext(ctx, "messages that RocketMQ has handed out by pop come again", "messages", copied)
	}
	if removed > 0 {
		r.Log.WarnContext(ctx, "messages that RocketMQ has handed out by pop are no longer in the log", "removed", removed)
	}
	return problem
}

// startOffset returns the offset at which a pass begins.
func (r *Reviver) startOffset(ctx context.Context, q *queue.Queue) (int64, error) {
	first, err := q.MinFrom(r.FirstLogOffset())
	if from, known := r.firstUnackedOffsets[q]; known || err != nil {
		return max(from, first), err
	}
	done, err := r.RevivedOffsets(ctx, q.Topic())
	last, ok := done[int64(q.ID())]
	// The progress may come from a longer log, so it only counts up to a receipt that RocketMQ's timer has delivered.
	// Tandem's deliveries name their waiting record.
	for last = min(last, q.Max()-1); ok && last >= first; last-- {
		if v, err := r.readMessage(q, last); err == nil && v.PreparedTransactionOffset == 0 && tagOf(v) == tagReceipt {
			return last + 1, nil
		}
	}
	return first, err
}

func tagOf(v *record.View) string {
	tag, _ := v.Property(record.PropertyTags)
	return string(tag)
}

func byReviveOffset(a, b unackedMessage) int {
	return cmp.Or(cmp.Compare(a.reviveOffset, b.reviveOffset), cmp.Compare(a.Offset, b.Offset))
}

func (r *Reviver) readMessage(q *queue.Queue, at int64) (*record.View, error) {
	if q == nil || at < q.Min() || at >= q.Max() {
		return nil, errGone
	}
	var u [1]queue.Unit
	if n, err := q.Read(at, u[:]); err != nil || n == 0 || u[0].Blank() || u[0].LogOffset < r.FirstLogOffset() {
		return nil, cmp.Or(err, errGone)
	}
	rec, err := r.Store.Read(u[0].LogOffset, u[0].Size)
	return &rec.View, err
}

func (r *Reviver) appendRetry(ctx context.Context, p unackedMessage, v *record.View) error {
	d, err := p.retryRecord(v)
	if err == nil && !r.createdTopics[d.Topic] {
		err = r.CreateTopic(ctx, d.Topic)
		r.createdTopics[d.Topic] = err == nil
	}
	if err == nil {
		err = r.writer.AwaitRoom(ctx, record.EncodedSize(&d, false))
	}
	if err == nil {
		_, err = r.writer.Append(ctx, d)
	}
	if errdefs.ClassOf(err) == errdefs.InvalidArgument {
		d.Topic = waiting.TopicUndeliverable
		r.Log.ErrorContext(ctx, "a message cannot enter its retry topic and is set aside",
			"in", d.Topic, "group", p.Group, "topic", p.Topic, "error", err)
		_, err = r.writer.Append(ctx, d)
	}
	return err
}

func (r *Reviver) appendAck(ctx context.Context, p unackedMessage, q *queue.Queue) error {
	end, err := r.writer.Append(ctx, p.ackRecord(q.Topic(), q.ID()))
	if err != nil || end < r.confirmedLogOffset+roundBytes {
		return err
	}
	r.confirmedLogOffset = end
	return r.writer.Confirm(ctx, end)
}
