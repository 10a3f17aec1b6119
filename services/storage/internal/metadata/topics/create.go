package topics

import (
	"context"
	"slices"
	"sync"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/storage/internal/metadata/topics/chunk"
)

// maxCreations bounds the concurrent creations for puts, and maxAhead the additional ones of TopicCreatorIfMissing.
const (
	maxCreations = 64
	maxAhead     = 32
)

// reasonExists is the reason with which the configsync refuses to create a topic that it has.
const reasonExists = "ENTRY_EXISTS"

// topicCreations has the topics that are being created. All puts to such a topic wait for the same creation.
type topicCreations struct {
	mu      sync.Mutex // guards running
	running map[string]*topicCreation
}

type topicCreation struct {
	done chan struct{}
	// These are set when done is closed. abandoned says that the caller which began the creation has left early.
	err       error
	abandoned bool
}

// joinOrBegin returns the creation of the topic; mine says that the caller has begun it and is to end it.
func (cs *topicCreations) joinOrBegin(topic string, limit int) (c *topicCreation, mine bool, err error) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if c = cs.running[topic]; c != nil {
		return c, false, nil
	}
	if len(cs.running) >= limit {
		return nil, false, ErrTooManyCreations.With("topic", topic).With("limit", limit)
	}
	c = &topicCreation{done: make(chan struct{})}
	cs.running[topic] = c
	return c, true, nil
}

func (cs *topicCreations) end(topic string, c *topicCreation, err error, abandoned bool) {
	cs.mu.Lock()
	delete(cs.running, topic)
	cs.mu.Unlock()
	c.err, c.abandoned = err, abandoned
	close(c.done)
}

// createTopic has config sync create a topic, and waits until the view has seen that. Without wait, it returns at once
// if the topic is already being created.
func (v *View) createTopic(ctx context.Context, topic string, wait bool) error {
	if err := v.opts.CheckWritable(); err != nil {
		return err
	}
	if !v.opts.AutoCreate {
		if wait && v.awaitIfJustCreated(ctx, topic) {
			return nil
		}
		return ErrNotFound.With("topic", topic).WithRemedy("create it: `tandemctl topic create %s`; or set autoCreateTopicEnable", topic)
	}
	// Config sync would create the topic read-only, and the proxies would then create it in no other broker group.
	if mark, ok := v.table.Load().get(rocketmq.TopicRetiring); ok && mark.perm == 0 && rocketmq.StopsWhenRetired(topic) {
		return ErrNoPermission.WithMsg("the broker group is being retired, and gets no new topic").With("topic", topic).
			WithRemedy("send to another broker group")
	}
	bound, cancel := context.WithTimeout(ctx, v.opts.CreateTimeout)
	defer cancel()
	if exists, err := v.checkCreateRight(bound, topic); exists || err != nil {
		return err
	}
	for { // repeats when the caller that began the creation goes away
		c, mine, err := v.creations.joinOrBegin(topic, maxCreations+len(v.createAheadSlots))
		if err != nil || !mine && !wait {
			return err
		}
		if mine {
			err := v.createWithRetries(bound, topic)
			v.creations.end(topic, c, err, ctx.Err() != nil)
			if ctx.Err() != nil {
				return ctx.Err()
			}
			return err
		}
		select {
		case <-c.done:
			if !c.abandoned {
				return c.err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// checkCreateRight checks that the caller may create the topic. One that may not needs no such right if the topic was created
// a moment ago: then it waits for the view, and reports that the topic exists.
func (v *View) checkCreateRight(ctx context.Context, topic string) (exists bool, err error) {
	who := authz.From(ctx)
	if !who.May(rights.Create, rights.Topic(topic)) {
		err := v.checkExistsInConfigSync(ctx, topic)
		if err == nil {
			return true, v.awaitTopic(ctx, topic, nil)
		}
		if errdefs.ClassOf(err) != errdefs.NotFound {
			return false, creationError(topic, err)
		}
	}
	return false, who.Check(rights.Create, rights.Topic(topic))
}

// checkExistsInConfigSync returns nil if the local configsync has the topic, which the view may not have yet.
func (v *View) checkExistsInConfigSync(ctx context.Context, topic string) error {
	conn, err := v.conns.Get(v.opts.ConfigSyncAddress)
	if err == nil {
		_, err = configsyncv1.NewTopicServiceClient(conn).GetTopic(ctx, &configsyncv1.GetTopicRequest{Name: topic})
	}
	return err
}

// awaitIfJustCreated reports whether a topic is in the table after all, and has then waited for the view: a program
// that has created a topic may put to it at once.
func (v *View) awaitIfJustCreated(ctx context.Context, topic string) bool {
	const timeout = time.Second // A config sync that hangs delays each put to a missing topic that long.
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return v.State().UpToDate && v.checkExistsInConfigSync(ctx, topic) == nil && v.awaitTopic(ctx, topic, nil) == nil
}

// TopicCreatorIfMissing returns a function that creates a missing topic ahead of its put, or else nil.
func (v *View) TopicCreatorIfMissing(topic string) func(context.Context) {
	s := v.table.Load()
	if s == nil {
		return nil
	}
	if _, ok := s.get(topic); ok {
		return nil
	}
	return func(ctx context.Context) {
		select {
		case v.createAheadSlots <- struct{}{}:
			_ = v.createTopic(ctx, topic, false) // the caller that puts gets the error
			<-v.createAheadSlots
		case <-ctx.Done():
		}
	}
}

// createWithRetries asks until the topic is there, is refused for good, or ctx ends. Right after a change of the master
// its configsync leads some tenths of a second later.
func (v *View) createWithRetries(ctx context.Context, topic string) error {
	addr, why := v.opts.ConfigSyncAddress, error(nil)
	pause := backoff.Backoff{Min: minBackoff, Max: maxBackoff}
	if _, ok := v.table.Load().get(topic); ok {
		return nil // another put was faster
	}
	for {
		version, err := v.requestCreation(ctx, addr, topic)
		if err == nil {
			v.metrics.countCreation(ctx)
			err = v.awaitTopic(ctx, topic, version)
		} else if errdefs.ReasonOf(err) == reasonExists {
			err = v.awaitTopic(ctx, topic, nil)
		}
		if err == nil {
			return nil
		}
		if class := errdefs.ClassOf(err); why == nil || class != errdefs.DeadlineExceeded && class != errdefs.Canceled {
			why = err
		}
		if ctx.Err() == nil && !isTransient(err) {
			return creationError(topic, err)
		}
		addr = v.leaderAddress(err)
		if !pause.Wait(ctx) {
			return ErrNotCreated.With("topic", topic).Wrap(why)
		}
	}
}

// leaderAddress returns whom to ask after err: the master that it names, or else the local config sync node.
func (v *View) leaderAddress(err error) string {
	if e := errdefs.As(err); e != nil && e.Reason == errdefs.ReasonNotMaster && e.Meta["master"] != "" {
		return e.Meta["master"]
	}
	return v.opts.ConfigSyncAddress
}

// isTransient reports whether a request that has failed is worth a retry.
func isTransient(err error) bool {
	again := []errdefs.Class{errdefs.Unavailable, errdefs.ResourceExhausted, errdefs.Aborted, errdefs.DeadlineExceeded}
	return slices.Contains(again, errdefs.ClassOf(err)) || errdefs.ReasonOf(err) == errdefs.ReasonNotMaster
}

// creationError converts config sync's refusal of a topic.
func creationError(topic string, err error) error {
	if errdefs.ClassOf(err) == errdefs.InvalidArgument {
		return ErrRefused.With("topic", topic).Wrap(err)
	}
	return ErrNotCreated.With("topic", topic).Wrap(err)
}

// requestCreation asks the configsync at addr for the topic and returns the version of the table that has it.
func (v *View) requestCreation(ctx context.Context, addr, topic string) (*chunk.Version, error) {
	conn, err := v.conns.Get(addr)
	if err != nil {
		return nil, err
	}
	queues := int32(v.opts.DefaultQueues)
	resp, err := configsyncv1.NewTopicServiceClient(conn).CreateTopic(ctx, &configsyncv1.CreateTopicRequest{
		Topic:   &configsyncv1.Topic{Name: topic, ReadQueues: queues, WriteQueues: queues},
		Creator: configsyncv1.Creator_CREATOR_CLIENT,
	})
	if err != nil {
		return nil, err
	}
	version := versionFromProto(resp.GetTableVersion())
	return &version, nil
}

// awaitTopic waits until the view has the topic, or has passed the version at which the table did.
func (v *View) awaitTopic(ctx context.Context, topic string, at *chunk.Version) error {
	for {
		seen := v.snapshotCount.Load()
		s := v.table.Load()
		if _, ok := s.get(topic); ok || at != nil && !s.version.Before(*at) {
			return nil
		}
		if v.snapshotCount.Wait(ctx, seen+1) != nil {
			return errNotSeen
		}
	}
}
