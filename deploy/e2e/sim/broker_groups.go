package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/sim/apps"
	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// The procedures of this file add or retire the second of two broker groups, by the steps of the manual.

// routeTime is within what each client has a new route.
const routeTime = 35 * time.Second

// retiredProbeTopic has a name under which a retired broker group still takes puts.
const retiredProbeTopic = rocketmq.DeadLetterPrefix + "retired"

// homeOf returns the broker groups in which the operator creates the tables of a stream at first.
func (r *run) homeOf(s apps.Stream) (*admin.Cluster, error) {
	if r.cases.adds && s.Topic != probeTopic {
		return r.cluster.For(r.world.Groups[0].Name, nil)
	}
	return r.cluster, nil
}

// addBrokerGroup lets the proxies know the new broker group, and creates the topics there.
func (e *episode) addBrokerGroup(ctx context.Context) error {
	unaware := slices.DeleteFunc(slices.Clone(e.world.Proxies), e.world.ListsAllGroups)
	e.world.ListAllGroups()
	for _, m := range unaware {
		if e.restart(m); !e.recover(ctx, nil) {
			return nil
		}
	}
	e.groupAdded.Store(true)
	defer e.pauseStreams(v2.MessageType_FIFO)()
	for _, s := range apps.Streams() {
		if err := e.insist(ctx, func() error { return e.spreadTopic(ctx, s) }); err != nil {
			return fmt.Errorf("create %s in the new broker group: %w", s.Topic, err)
		}
		e.history.Away(s.Topic, newQueueTime)
	}
	e.history.JoinLiteTopics(e.world.Groups[1].Name)
	e.countCase("added broker groups", "has added %s", e.world.Groups[1].Name)
	return nil
}

// spreadTopic creates the topic of a stream in the broker groups that lack it.
func (e *episode) spreadTopic(ctx context.Context, s apps.Stream) error {
	topic := &config.Topic{Name: s.Topic}
	if s.Type == v2.MessageType_FIFO {
		if err := e.setPerm(ctx, s.Topic, readOnly); err != nil {
			return err
		}
		topic.Perm = new(readWrite)
	}
	// A lite topic keeps its broker group, so its parent needs no drain.
	options := admin.ChangeOptions{Create: true, Force: s.Type == v2.MessageType_LITE}
	_, err := e.cluster.TopicTable().Update(ctx, topic, nil, options)
	return err
}

// Permissions of a topic.
const readOnly, readWrite int32 = 4, 6

func (e *episode) setPerm(ctx context.Context, topic string, perm int32) error {
	_, err := e.cluster.TopicTable().Update(ctx, &config.Topic{Name: topic, Perm: &perm}, nil, admin.ChangeOptions{})
	return err
}

// excuseNewGroup takes out of a status that the proxies list different broker groups, until all have been restarted.
func (r *run) excuseNewGroup(status *admin.Status) {
	status.Problems = slices.DeleteFunc(status.Problems, func(p admin.Problem) bool {
		return r.world.AddsGroup && !r.groupAdded.Load() && p.Code == "PROXY_ROUTES_DIFFER"
	})
}

// pauseStreams stops the sends to the topics of some types. They resume only when the producers have their new routes,
// as a classic producer chooses the queue of a key by its route.
func (e *episode) pauseStreams(types ...v2.MessageType) (resume func()) {
	pause := func(paused bool) {
		for _, s := range apps.Streams() {
			e.apps.Pause(s.Topic, paused && slices.Contains(types, s.Type))
		}
	}
	pause(true)
	time.Sleep(sendTime)
	return func() {
		time.Sleep(routeTime)
		pause(false)
	}
}

// insist repeats a step while the consumers catch up.
func (e *episode) insist(ctx context.Context, step func() error) error {
	for began := time.Now(); ; time.Sleep(drainInterval) {
		err := step()
		if err == nil || time.Since(began) > 2*drainBound {
			return err
		}
		e.logf("operator", "waits: %v", errors.Join(err, e.skipForUnusedGroups(ctx)))
	}
}

// skipForUnusedGroups takes the lag from the groups of earlier episodes whose consumers have ended.
func (r *run) skipForUnusedGroups(ctx context.Context) error {
	rows, err := r.cluster.Lag(ctx, "", "")
	for _, row := range rows {
		if lag := row.Value; lag.GetLag() > 0 && r.apps.HasEnded(lag.GetGroup()) {
			_, failure := r.cluster.Reset(ctx, &config.ResetRequest{
				Group: lag.GetGroup(), Topic: lag.GetTopic(), To: &configsyncv1.ResetRequest_Latest{Latest: true},
			})
			err = errors.Join(err, failure)
		}
	}
	return err
}

// retireBrokerGroup is `tandemctl retire --wait`. The nodes go on running, as one is the witness of the other pair. The
// judge demands that their removal would have lost nothing.
func (e *episode) retireBrokerGroup(ctx context.Context) error {
	b := e.world.Groups[1]
	if err := e.moveProbes(ctx, b); err != nil {
		return err
	}
	e.history.Retire(b.Name)
	resume := e.pauseStreams(v2.MessageType_FIFO, v2.MessageType_LITE)
	err := e.insist(ctx, func() error { return e.stopSendsTo(ctx, b) })
	err = errors.Join(err, e.insist(ctx, func() error { return e.permitFIFOTopics(ctx, readWrite) }))
	if resume(); err != nil {
		return err
	}
	return e.insist(ctx, func() error {
		state, err := e.cluster.Retire(ctx, b.Name, admin.RetireOptions{})
		if err != nil {
			return err
		}
		waits := slices.ContainsFunc(state.Waiting, func(w admin.Waiting) bool { return w.Group != probeTopic })
		if waits || state.Delayed+state.Transactions > 0 || !state.GraceEnd.IsZero() {
			return fmt.Errorf("%s is not drained: %+v", b.Name, state)
		}
		e.history.Drain(b.Name)
		e.countCase("retired broker groups", "has drained %s", b.Name)
		return nil
	})
}

// moveProbes has the monitor put its probes for a broker group into retiredProbeTopic.
func (e *episode) moveProbes(ctx context.Context, g *world.Group) error {
	_, err := e.cluster.TopicTable().Create(ctx, newTopic(retiredProbeTopic), admin.ChangeOptions{})
	defer e.now.lock()()
	e.now.views[g].retired = true
	return err
}

func (e *episode) permitFIFOTopics(ctx context.Context, perm int32) (err error) {
	for _, s := range apps.Streams() {
		if s.Type == v2.MessageType_FIFO {
			err = errors.Join(err, e.setPerm(ctx, s.Topic, perm))
		}
	}
	return err
}

func (e *episode) stopSendsTo(ctx context.Context, g *world.Group) error {
	if err := e.permitFIFOTopics(ctx, readOnly); err != nil {
		return err
	}
	state, err := e.cluster.Retire(ctx, g.Name, admin.RetireOptions{})
	if err != nil {
		return err
	}
	for _, held := range state.Held {
		if !strings.HasPrefix(held.Topic, "topic-") { // the operator's own topics have no applications
			return fmt.Errorf("%s still takes sends: %s", held.Topic, held.Reason)
		}
	}
	return nil
}
