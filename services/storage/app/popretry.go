package app

import (
	"context"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/internal/shape"
	"github.com/tandemlog/tandem/services/storage/internal/migration/popretry"
)

// runReviver delivers again what RocketMQ has handed out by pop.
func (a *app) runReviver(ctx context.Context) error {
	r := popretry.Reviver{
		Store: a.store, Queues: a.queues, FirstLogOffset: a.log.FirstOffset, Log: a.env.Logger,
		TimersDeliveredUntil: a.settled, RevivedOffsets: a.popProgress, CreateTopic: a.createRetryTopic,
	}
	return r.Run(ctx)
}

func (a *app) settled(ctx context.Context) (int64, error) {
	until, err := a.delivery.DeliveredUntil(ctx)
	if err != nil {
		return 0, err
	}
	return until, a.dispatch.Dispatched().WaitUntil(ctx, a.log.End(), time.Now().Add(upstreamTimeout))
}

// popProgress asks config sync, whose folder may be another one; without it, the broker's file.
func (a *app) popProgress(ctx context.Context, topic string) (map[int64]int64, error) {
	if a.syncConn == nil {
		return shape.PopProgress(a.fs, a.cfg.StorePathRootDir, topic)
	}
	resp, err := configsyncv1.NewOffsetServiceClient(a.syncConn).Query(ctx,
		&configsyncv1.QueryRequest{Group: rocketmq.ReviveGroup, Topic: topic})
	done := map[int64]int64{}
	for _, o := range resp.GetOffsets() {
		done[int64(o.GetQueueId())] = o.GetOffset()
	}
	return done, err
}

// createRetryTopic is for RocketMQ, when it has the folder back: the group coordinator reads the topic in any case.
func (a *app) createRetryTopic(ctx context.Context, topic string) error {
	if a.syncConn == nil {
		return nil
	}
	_, err := configsyncv1.NewTopicServiceClient(a.syncConn).CreateTopic(ctx, &configsyncv1.CreateTopicRequest{
		Topic:   &configsyncv1.Topic{Name: topic, ReadQueues: 1, WriteQueues: 1},
		Creator: configsyncv1.Creator_CREATOR_CLIENT,
	})
	if class := errdefs.ClassOf(err); class == errdefs.AlreadyExists || class == errdefs.InvalidArgument {
		return nil
	}
	return err
}
