package classic

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// memberListTimeout is how long a request waits for the coordinator's list. A client asks for each topic in turn, and
// is notified when the list is known.
const memberListTimeout = time.Second

var errMembersUnknown = fmt.Errorf("the members of the group are not all known yet: %w", errNotLogged)

func (s *Server) awaitMemberIDs(c *conn, group string) ([]string, error) {
	late := time.NewTimer(memberListTimeout)
	defer late.Stop()
	for {
		ids, changed, err := s.groups.memberIDs(c, group)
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

// listMembers answers with the client ids that consumers need to rebalance. After an error they keep their queues.
func (s *Server) listMembers(_ context.Context, r *Request) (Answer, error) {
	group := r.GroupField("consumerGroup")
	if r.Err != nil {
		return Answer{}, r.Err
	}
	ids, err := s.awaitMemberIDs(r.conn, group)
	if err != nil {
		return Answer{}, err
	}
	return JSONAnswer(object{"consumerIdList": ids})
}

type assignmentRequest struct{ Topic, ConsumerGroup, ClientID, StrategyName, MessageModel string }

// queryAssignment assigns queues, in pull mode, to a client that leaves the rebalance to the broker.
func (s *Server) queryAssignment(ctx context.Context, r *Request) (Answer, error) {
	var body assignmentRequest
	r.DecodeBody(&body)
	r.RecordErr(cmp.Or(core.CheckGroup(body.ConsumerGroup), CheckClientID(body.ClientID)))
	if r.Err != nil {
		return Answer{}, r.Err
	}
	t, fallback, err := s.topicForRoute(ctx, body.Topic)
	if isRetryTopic(body.Topic) && body.Topic != rocketmq.RetryPrefix+body.ConsumerGroup { // no pull would create it
		fallback = nil
	}
	if errors.Is(err, route.ErrNoTopic) || err == nil && fallback == nil && len(t.QueueDatas) == 0 {
		return JSONAnswer(object{}) // without a list the client keeps what it has
	}
	ids := []string{body.ClientID}
	if err == nil && body.MessageModel != "BROADCASTING" {
		ids, err = s.awaitMemberIDs(r.conn, body.ConsumerGroup)
	}
	if err != nil {
		return Answer{}, err
	}
	var all []MessageQueue
	for _, b := range s.brokers {
		data, there := t.QueuesAt(b.Broker)
		if !there {
			data = route.QueueData{ReadQueues: fallback.GetReadQueues()}
		}
		for id := range data.ReadQueues {
			all = append(all, MessageQueue{b.Name, id, body.Topic})
		}
	}
	mine, err := allocateQueues(all, slices.Index(ids, body.ClientID), len(ids), body.StrategyName)
	if err != nil {
		return Answer{}, err
	}
	assignments := []object{}
	for _, q := range mine {
		assignments = append(assignments, object{"messageQueue": q, "mode": "PULL"})
	}
	return JSONAnswer(object{"messageQueueAssignments": assignments})
}

// allocateQueues returns the queues of the i-th of n members, as the clients' strategy of that name does.
func allocateQueues(all []MessageQueue, i, n int, strategy string) (mine []MessageQueue, _ error) {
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
