package classic

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/internal/position"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// viewTime is how long a request waits for the coordinator's list. A client asks for each topic in turn, and is
// notified when the list is known.
const viewTime = time.Second

// lockRequestTime bounds the work on a lock or an unlock. The Java client waits 1 s, and then closes its connection.
const lockRequestTime = 800 * time.Millisecond

var errMembersUnknown = fmt.Errorf("the members of the group are not all known yet: %w", errQuiet)

func (s *Server) memberIDs(c *conn, group string) ([]string, error) {
	late := time.NewTimer(viewTime)
	defer late.Stop()
	for {
		ids, changed, err := s.groups.members(c, group)
		if err != nil || len(ids) > 0 {
			return ids, err
		}
		select {
		case <-changed:
		case <-late.C:
			return nil, errMembersUnknown
		}
	}
}

// members answers with the list by which clients divide the queues. After an error they keep those that they have.
func (s *Server) members(_ context.Context, r *request) (answer, error) {
	group := r.group("consumerGroup")
	if r.err != nil {
		return answer{}, r.err
	}
	ids, err := s.memberIDs(r.conn, group)
	if err != nil {
		return answer{}, err
	}
	return jsonAnswer(object{"consumerIdList": ids})
}

type assignmentRequest struct{ Topic, ConsumerGroup, ClientID, StrategyName, MessageModel string }

// assignment divides the queues for a client that does not do it itself, and has it pull them.
func (s *Server) assignment(ctx context.Context, r *request) (answer, error) {
	var body assignmentRequest
	r.decode(&body)
	r.fail(cmp.Or(core.CheckGroup(body.ConsumerGroup), checkClientID(body.ClientID)))
	if r.err != nil {
		return answer{}, r.err
	}
	t, fallback, err := s.routed(ctx, body.Topic)
	if isRetry(body.Topic) && body.Topic != rocketmq.RetryPrefix+body.ConsumerGroup { // no pull would create it
		fallback = nil
	}
	if errors.Is(err, route.ErrNoTopic) || err == nil && fallback == nil && len(t.Shares) == 0 {
		return jsonAnswer(object{}) // without a list the client keeps what it has
	}
	ids := []string{body.ClientID}
	if err == nil && body.MessageModel != "BROADCASTING" {
		ids, err = s.memberIDs(r.conn, body.ConsumerGroup)
	}
	if err != nil {
		return answer{}, err
	}
	var all []messageQueue
	for _, b := range s.brokers {
		share, there := t.At(b.Broker)
		if !there {
			share = route.Share{Readable: fallback.GetReadQueues()}
		}
		for id := range share.Readable {
			all = append(all, messageQueue{b.Name, id, body.Topic})
		}
	}
	mine, err := divide(all, slices.Index(ids, body.ClientID), len(ids), body.StrategyName)
	if err != nil {
		return answer{}, err
	}
	assignments := []object{}
	for _, q := range mine {
		assignments = append(assignments, object{"messageQueue": q, "mode": "PULL"})
	}
	return jsonAnswer(object{"messageQueueAssignments": assignments})
}

// divide returns the queues of the i-th of n members, as the clients' strategy of that name does.
func divide(all []messageQueue, i, n int, strategy string) (mine []messageQueue, _ error) {
	switch {
	case i < 0:
		return nil, errMembersUnknown
	case strategy == "AVG_BY_CIRCLE":
		for ; i < len(all); i += n {
			mine = append(mine, all[i])
		}
		return mine, nil
	case strategy != "AVG":
		return nil, errdefs.Invalid("strategyName", "%.64q is neither AVG nor AVG_BY_CIRCLE", strategy).
			WithRemedy("let the client divide the queues: setClientRebalance(true)")
	}
	start := func(i int) int { return i*(len(all)/n) + min(i, len(all)%n) }
	return all[start(i):start(i+1)], nil
}

func (s *Server) lock(ctx context.Context, r *request) (answer, error) {
	held, err := s.changeLocks(ctx, r, false)
	if err != nil { // after an empty list, clients would stop the queues that they hold
		return answer{}, err
	}
	return jsonAnswer(object{"lockOKMQSet": held})
}

func (s *Server) unlock(ctx context.Context, r *request) (answer, error) {
	_, err := s.changeLocks(ctx, r, true)
	return answer{}, err
}

type lockRequest struct {
	ConsumerGroup, ClientID string
	MQSet                   []messageQueue
}

// changeLocks returns the queues that the client holds afterwards. A request's queues are in one broker group.
func (s *Server) changeLocks(ctx context.Context, r *request, unlock bool) ([]messageQueue, error) {
	var body lockRequest
	r.decode(&body)
	r.fail(cmp.Or(core.CheckGroup(body.ConsumerGroup), checkClientID(body.ClientID)))
	if r.err != nil || len(body.MQSet) == 0 {
		return []messageQueue{}, r.err
	}
	name := body.MQSet[0].BrokerName
	req := &configsyncv1.LockQueuesRequest{
		Group: body.ConsumerGroup, ClientId: body.ClientID, Unlock: unlock, Address: r.conn.remote,
	}
	for _, q := range body.MQSet {
		if q.BrokerName != name || s.broker(name) == nil {
			return nil, errdefs.Invalid("mqSet", "its queues are not all in one broker group of this proxy")
		}
		req.Queues = append(req.Queues, &configsyncv1.TopicQueue{Topic: q.Topic, QueueId: q.QueueID})
	}
	b := s.broker(name)
	req.Renewal = r.conn.worksOn(b, req)
	if !r.OneWay() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, lockRequestTime)
		defer cancel()
	}
	if unlock { // the next owner begins at the offsets of this one
		if err := b.commits.flush(ctx); err != nil {
			return nil, err
		}
	}
	queues, err := b.Coordinator.LockQueues(ctx, req)
	if errdefs.ReasonOf(err) == "LOCKS_UNKNOWN" {
		err = errors.Join(err, errQuiet)
	}
	if err != nil {
		return nil, err
	}
	s.groups.locked(b, req, queues)
	held := []messageQueue{}
	for _, q := range queues {
		held = append(held, messageQueue{name, q.GetQueueId(), q.GetTopic()})
	}
	return held, nil
}

// worksOn reports whether the client has had the locks of a request before, and notes an unlock. Clients take queues
// one by one, and before they pull; they renew all at once.
func (c *conn) worksOn(b *broker, req *configsyncv1.LockQueuesRequest) bool {
	works, now := len(req.GetQueues()) > 1, time.Now()
	for _, q := range req.GetQueues() {
		if cursor := c.findCursor(groupQueue{b, req.GetGroup(), queue{q.GetTopic(), q.GetQueueId()}}); cursor != nil {
			cursor.with(func(p *position.Position) {
				works = works || p.IsWorking(now)
				if req.GetUnlock() {
					p.NoteUnlock()
				}
			})
		}
	}
	return works
}
