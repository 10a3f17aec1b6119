package groups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// memberListTimeout is how long a request waits for the coordinator's list. A client asks for each topic in turn, and
// is notified when the list is known.
const memberListTimeout = time.Second

var errMembersUnknown = fmt.Errorf("the members of the group are not all known yet: %w", wire.ErrNotLogged)

func (s *Service) awaitMemberIDs(c *Conn, group string) ([]string, error) {
	late := time.NewTimer(memberListTimeout)
	defer late.Stop()
	for {
		ids, changed, err := s.memberIDs(c, group)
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

// ListMembers answers with the client ids that consumers need to rebalance. After an error they keep their queues.
func (c *Conn) ListMembers(_ context.Context, r *requests.Request) (wire.Answer, error) {
	group := r.GroupField("consumerGroup")
	if r.Err != nil {
		return wire.Answer{}, r.Err
	}
	ids, err := c.service.awaitMemberIDs(c, group)
	if err != nil {
		return wire.Answer{}, err
	}
	return wire.JSONAnswer(wire.Object{"consumerIdList": ids})
}

type assignmentRequest struct{ Topic, ConsumerGroup, ClientID, StrategyName, MessageModel string }

// QueryAssignment assigns queues, in pull mode, to a client that leaves the rebalance to the broker.
func (c *Conn) QueryAssignment(ctx context.Context, r *requests.Request) (wire.Answer, error) {
	var body assignmentRequest
	r.DecodeBody(&body)
	r.RecordErr(cmp.Or(core.CheckGroup(body.ConsumerGroup), wire.CheckClientID(body.ClientID)))
	if r.Err != nil {
		return wire.Answer{}, r.Err
	}
	t, fallback, err := c.service.topicForRoute(ctx, body.Topic)
	if wire.IsRetryTopic(body.Topic) && body.Topic != rocketmq.RetryPrefix+body.ConsumerGroup {
		fallback = nil // no pull would create it
	}
	if errors.Is(err, route.ErrNoTopic) || err == nil && fallback == nil && len(t.QueueDatas) == 0 {
		return wire.JSONAnswer(wire.Object{}) // without a list the client keeps what it has
	}
	ids := []string{body.ClientID}
	if err == nil && body.MessageModel != "BROADCASTING" {
		ids, err = c.service.awaitMemberIDs(c, body.ConsumerGroup)
	}
	if err != nil {
		return wire.Answer{}, err
	}
	var all []wire.MessageQueue
	for _, b := range c.service.brokers {
		data, there := t.QueuesAt(b.Broker)
		if !there {
			data = route.QueueData{ReadQueues: fallback.GetReadQueues()}
		}
		for id := range data.ReadQueues {
			all = append(all, b.MessageQueue(body.Topic, id))
		}
	}
	mine, err := allocateQueues(all, slices.Index(ids, body.ClientID), len(ids), body.StrategyName)
	if err != nil {
		return wire.Answer{}, err
	}
	assignments := []wire.Object{}
	for _, q := range mine {
		assignments = append(assignments, wire.Object{"messageQueue": q, "mode": "PULL"})
	}
	return wire.JSONAnswer(wire.Object{"messageQueueAssignments": assignments})
}

// allocateQueues returns the queues of the i-th of n members, as the clients' strategy of that name does.
func allocateQueues(all []wire.MessageQueue, i, n int, strategy string) (mine []wire.MessageQueue, _ error) {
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

// AssignmentRight is the right for QueryAssignment.
var AssignmentRight = requests.Right{Doc: "Sub on the group and on the topic", Check: func(r *requests.Request) error {
	var body assignmentRequest
	return r.DecodeAndAuthorize(&body, func() error {
		return r.AuthorizeGroupAndTopic(rights.Sub, body.ConsumerGroup, body.Topic)
	})
}}
