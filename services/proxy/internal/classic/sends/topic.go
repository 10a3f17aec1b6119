package sends

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"

	"github.com/tandemlog/tandem/services/proxy/internal/classic/brokers"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// resolveSendQueue returns the topic and the queue of a send. The topic is also returned with a refusal.
func (s *Service) resolveSendQueue(
	ctx context.Context, r *requests.Request, b *brokers.Broker, topic string, queueID int32, queues int64,
) (route.Topic, int32, error) {
	fits := func(t route.Topic, data route.QueueData) bool { return max(queueID, 0) < t.AcceptingQueueCount(data) }
	t, data, err := b.QueueData(ctx, topic, fits)
	if err != nil && t.IsMissingAt(b.Broker) {
		err = s.env.Core.ErrorForCreator(ctx, t, err)
	}
	if errors.Is(err, route.ErrNoTopic) && (s.opts.AutoCreateTopics || topic == b.Name) {
		create := func() error { return s.createTopic(r.WithClient(ctx), b, t, topic, queues) }
		if err = r.Caller.AutoCreateTopic(topic, create); err == nil {
			t, data, err = b.QueueData(ctx, topic, fits)
		}
	}
	switch {
	case err != nil:
	case data.RefusesSends():
		err = route.ErrBrokerPermission.With("broker", b.Name)
	case t.AcceptingQueueCount(data) == 0, queueID < 0 && data.Config.GetWriteQueues() == 0:
		err = wire.Refuse(wire.NoPermission, "the topic may not be written; %s", t.WriteRemedy())
	case !fits(t, data):
		err = wire.Refuse(wire.NotAvailable, "the topic %s has no write queue %d", topic, queueID)
	case queueID < 0:
		queueID = rand.Int32N(min(cmp.Or(data.WriteQueues, t.AcceptingQueueCount(data)),
			max(data.Config.GetReadQueues(), 1)))
	}
	return t, queueID, err
}

// createTopic creates a topic at b. A topic that no broker group has is created in the others too, or the client's
// next route would have only the first.
func (s *Service) createTopic(ctx context.Context, b *brokers.Broker, t route.Topic, topic string, asked int64) error {
	if topic == b.Name { // `clusterRT` and `sendMsgStatus` send there
		return b.EnsureTopic(ctx, topic, 1)
	}
	if s.env.Core.IsBrokerRetiring(ctx, b.Broker) {
		return wire.Refuse(wire.NotAvailable, "the broker group %s is being retired, and gets no new topic", b.Name)
	}
	queues := s.opts.DefaultQueueCount
	if asked > 0 {
		queues = int32(min(asked, int64(queues)))
	}
	return cmp.Or(route.DoAll(s.brokers, func(other *brokers.Broker) error {
		if other == b {
			return b.EnsureTopic(ctx, topic, queues)
		}
		isAway := other.Down() || other.LacksConfigLeader()
		if len(t.QueueDatas) == 0 && !isAway && !s.env.Core.IsBrokerRetiring(ctx, other.Broker) {
			s.env.LogFailure("CreateTopic", other.EnsureTopic(ctx, topic, queues)) // its first send tries again
		}
		return nil
	})...)
}
