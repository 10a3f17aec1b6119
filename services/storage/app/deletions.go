package app

import (
	"context"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/services/internal/metadata/internaloffset"
)

const (
	// askTimeout bounds a question to the config sync node, and askPause is the pause after one that has failed.
	askTimeout, askPause = time.Second, 5 * time.Second
	// maxAskPause bounds the pause between two questions about a topic that the table lacks.
	maxAskPause = 10 * time.Minute
)

// deletions finds out which of the topics that the table lacks were deleted. The others may come from a folder of
// RocketMQ or from a lost table, and RocketMQ needs their files. It is for the goroutine that tidies the queues.
type deletions struct {
	// lacks reports whether the table lacks a topic, and whether that is known.
	lacks func(topic string) (lacks, known bool)
	query func(context.Context, *configsyncv1.QueryRequest) (*configsyncv1.QueryResponse, error)

	answers map[string]deletionAnswer // about the topics that the table lacks
	failed  time.Time
}

type deletionAnswer struct {
	deleted, known bool
	first, again   time.Time // when it was first asked for, and when it is asked for again
}

// deleted implements queue.Options.Deleted.
func (d *deletions) deleted(topic string) (deleted, known bool) {
	if lacks, known := d.lacks(topic); !lacks {
		delete(d.answers, topic)
		return false, known
	}
	now := time.Now()
	a, asked := d.answers[topic]
	if a.deleted || now.Before(a.again) || now.Sub(d.failed) < askPause {
		return a.deleted, a.known
	}
	ctx, cancel := context.WithTimeout(context.Background(), askTimeout)
	defer cancel()
	// This internal consumer group has an offset in a topic from its deletion until the topic is created again.
	resp, err := d.query(ctx, &configsyncv1.QueryRequest{Topic: topic, Group: internaloffset.TopicGone})
	if errdefs.ClassOf(err) == errdefs.InvalidArgument { // no call can have deleted a topic of this name
		err = nil
	}
	if err != nil {
		d.failed = time.Now()
		return false, false
	}
	if !asked {
		a.first = now
	}
	// Version 0.4.0 records only that a topic has been deleted at some time. Its queues stay where they are.
	a.deleted = len(resp.GetOffsets()) > 0
	a.known, a.again = a.deleted || len(resp.GetStarts()) == 0, now.Add(min(now.Sub(a.first)/2, maxAskPause))
	d.answers[topic] = a
	return a.deleted, a.known
}

// newDeletions may be called before the topic table and the connection are there.
func (a *app) newDeletions() *deletions {
	return &deletions{
		lacks: a.deleted, answers: map[string]deletionAnswer{},
		query: func(ctx context.Context, req *configsyncv1.QueryRequest) (*configsyncv1.QueryResponse, error) {
			resp, err := configsyncv1.NewOffsetServiceClient(a.syncConn).Query(ctx, req)
			return resp, grpcx.FromStatus(err)
		},
	}
}
