package route

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/turn"
	"github.com/tandemlog/tandem/services/internal/datapath/node"
)

var errNotWritable = errdefs.New(errdefs.PermissionDenied, "NO_PERMISSION", "the topic has no writable queue")

// Batch is messages that are stored together, in one queue.
type Batch struct {
	Messages []node.Message
	Listed   bool // see node.Put
	// Turn keeps the batch behind earlier ones of its sender; nil: it has no order.
	Turn *turn.Turn
	// Lane and Started are as in node.Put.
	Lane    uint32
	Started *node.Try
	// Key orders the messages with all others of that key; empty: no order.
	Key string
	// Lite says that Key is the name of a lite topic.
	Lite bool
	// Priority chooses the queue within a broker group, if the batch has one.
	Priority    int32
	HasPriority bool
	// A Timed message that may be stored is not sent again: at a master of release 3 a recall would miss one copy. A Half
	// message is, but only to the same broker group, where both copies are one transaction.
	Timed, Half bool
	// Tries is for a caller that puts the batch more than once.
	node.Tries
}

func (batch *Batch) put(retries node.Retries, queue int32) node.Put {
	return node.Put{
		Messages: batch.Messages, Listed: batch.Listed, Queue: queue, Retries: retries, Turn: batch.Turn,
		Lane: batch.Lane, Started: batch.Started, Tries: batch.Tries,
	}
}

// retries returns how a put that waits for a master is repeated.
func (batch *Batch) retries() node.Retries {
	if batch.Timed {
		return node.WhileNotStored
	}
	return node.EvenIfUnknown
}

// Send stores a batch and returns the broker group that answered last, with a result for each message.
func (c *Cluster) Send(ctx context.Context, t Topic, batch Batch) (*Broker, []*client.Result, error) {
	t, err := c.forSend(ctx, t, batch.Key != "")
	if err != nil {
		return nil, nil, err
	}
	batch.Lane = rand.Uint32()
	if batch.Key != "" {
		batch.Lane = uint32(xxhash.Sum64String(batch.Key))
		share, queue := nth(t.Shares, rocketmq.KeyQueue(batch.Key, queues(t.Shares)))
		if batch.Lite && c.NeedsHomes(t) {
			home, err := c.LiteHome(ctx, t, batch.Key)
			if err != nil {
				return nil, nil, err
			}
			if home.Broker != share.Broker {
				share, queue = home, rocketmq.KeyQueue(batch.Key, home.QueuesInUse())
			}
		}
		results, err := share.Put(ctx, queue, batch, false)
		return share.Broker, results, err
	}
	round := c.turns[xxhash.Sum64String(t.Name)%uint64(len(c.turns))].Add(1)
	if len(t.Shares) == 1 {
		b, queue := batch.inTurn(t.Shares, round)
		results, err := b.Put(ctx, queue, batch, false)
		return b, results, err
	}
	return c.spread(ctx, t, round, batch)
}

// forSend returns a topic with the shares among which a send may choose. At least one of them takes sends.
func (c *Cluster) forSend(ctx context.Context, t Topic, hasKey bool) (Topic, error) {
	// The queue of a key depends on all queues, and so does a refusal.
	if t.incomplete != nil && (hasKey || queues(t.Shares) == 0) || len(t.stale) > 0 && hasKey {
		var err error
		if t, err = c.find(ctx, t.Name, certain); err != nil || t.incomplete != nil {
			return t, cmp.Or(err, t.incomplete)
		}
		if len(t.stale) > 0 && hasKey {
			return t, errStale.With("topic", t.Name).With("broker", t.stale[0].Name)
		}
	}
	if queues(t.Shares) == 0 { // all its broker groups may be wiped, which changes only routes
		t.Shares = slices.Clone(t.Shares)
		for i, s := range t.Shares {
			if s.RefusesSends() {
				return t, ErrClosed.With("broker", s.Name)
			}
			t.Shares[i] = shareOf(s.Broker, s.Config, closure{})
		}
	}
	if queues(t.Shares) == 0 {
		return t, errNotWritable.With("topic", t.Name).
			WithRemedy("permit it: `tandemctl topic update %s --perm rw`", t.Name)
	}
	return t, nil
}

// spread tries the broker groups, the healthiest first. While none has a master it goes round, and waits at none,
// unless all were Gone when the send came.
func (c *Cluster) spread(ctx context.Context, t Topic, round uint32, batch Batch) (*Broker, []*client.Result, error) {
	pause := backoff.Backoff{Min: 20 * time.Millisecond, Max: 200 * time.Millisecond}
	hopeless := !slices.ContainsFunc(t.Shares, func(s Share) bool { return s.targets > 0 && !s.Gone() })
	batch.Begin()
	for left := t.Shares; ; {
		shares := usable(left)
		b, queue := batch.inTurn(shares, round)
		results, again, err := b.try(ctx, queue, batch, len(shares) > 1)
		if !again {
			return b, results, err
		}
		batch.End(results, err)
		left = slices.DeleteFunc(slices.Clone(left), func(s Share) bool { return s.Broker == b || !s.Up() })
		if queues(left) > 0 {
			c.rerouted.Add(ctx, 1, metric.WithAttributes(attribute.String("broker", b.Name)))
			continue
		}
		left, round = t.Shares, rand.Uint32()
		if err == nil || ofTopic(err) || hopeless || !pause.Wait(ctx) {
			return b, results, err
		}
	}
}

// ofTopic reports whether a storage has refused the topic, which has just changed there.
func ofTopic(err error) bool {
	class := errdefs.ClassOf(err)
	return class == errdefs.NotFound || class == errdefs.PermissionDenied
}

// usable returns the writable shares of the broker groups that are in the best state.
func usable(all []Share) []Share {
	best, highest := make([]Share, 0, len(all)), 0
	for _, s := range all {
		switch h := s.health(); {
		case s.targets == 0:
		case h > highest:
			best, highest = append(best[:0], s), h
		case h == highest:
			best = append(best, s)
		}
	}
	return best
}

// health is 0 without a master, 1 shortly after a failed send, else 2.
func (b *Broker) health() int {
	switch at := b.failedAt.Load(); {
	case !b.Up():
		return 0
	case at != nil && time.Since(*at) < avoidFor:
		return 1
	}
	return 2
}

// try puts without waiting for a master, and reports whether another broker group should get the batch. With spare it
// leaves half of the time.
func (b *Broker) try(
	ctx context.Context, queue int32, batch Batch, spare bool,
) (results []*client.Result, again bool, err error) {
	part := ctx
	if deadline, ok := ctx.Deadline(); ok && spare {
		var cancel context.CancelFunc
		part, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	results, err = b.put(part, node.Never, queue, batch)
	stored := errors.Is(err, client.ErrOutcomeUnknown)
	if stored && !batch.Timed && part.Err() == nil { // only this group can tell whether it has the batch
		batch.End(results, err)
		repeated, failure := b.put(part, node.Never, queue, batch)
		if failure == nil && client.Stored(repeated[0].GetStatus()) {
			results, err = repeated, nil
		}
	}
	switch {
	case ctx.Err() != nil || errdefs.ClassOf(err) == errdefs.InvalidArgument,
		errdefs.ReasonOf(err) == grpcx.ReasonMessageTooLarge:
		return results, false, err
	case ofTopic(err):
		return nil, true, err
	case err == nil:
		status := results[0].GetStatus()
		if status == client.StatusOK || status == client.StatusMessageIllegal {
			return results, false, nil
		}
		stored = client.Stored(status)
	}
	b.failedAt.Store(new(time.Now()))
	return results, !stored || !batch.Timed && !batch.Half, err
}

// A storage may learn of a new topic after config sync, so a put that it refuses for that is tried again.
const (
	newTopicTries = 20
	newTopicPause = 50 * time.Millisecond
)

func (b *Broker) put(
	ctx context.Context, retries node.Retries, queue int32, batch Batch,
) (results []*client.Result, err error) {
	for range newTopicTries {
		results, err = b.Node.Append(ctx, batch.put(retries, queue))
		if err == nil || errdefs.ReasonOf(err) != ErrNoTopic.Reason || !backoff.Sleep(ctx, newTopicPause) {
			break
		}
	}
	return results, err
}

// queues counts the queues that sends go to.
func queues(shares []Share) (n int32) {
	for _, s := range shares {
		n += s.targets
	}
	return n
}

// nth returns one of these queues, counted across the shares.
func nth(shares []Share, n int32) (Share, int32) {
	for ; n >= shares[0].targets; shares = shares[1:] {
		n -= shares[0].targets
	}
	return shares[0], n
}

// inTurn returns the broker group and the queue of a batch without a key.
func (batch *Batch) inTurn(shares []Share, round uint32) (*Broker, int32) {
	share, queue := nth(shares, int32(round%uint32(queues(shares))))
	if batch.HasPriority {
		queue = share.PriorityQueue(batch.Priority)
	}
	return share.Broker, queue
}

// PriorityQueue returns the queue for a priority. It goes by the topic's entry, as a wiped broker group stores sends.
func (s Share) PriorityQueue(priority int32) int32 {
	return rocketmq.PriorityQueue(priority, min(s.Config.GetWriteQueues(), s.Config.GetReadQueues()))
}
