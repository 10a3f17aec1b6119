package classic

import (
	"context"
	"slices"

	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/brokers"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/groups"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/nameserver"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/pulls"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/sends"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
)

// handler carries out a request.
type handler = func(context.Context, *requests.Request) (wire.Answer, error)

// on returns the handler that calls a method of one subject's state of the request's connection.
func on[P any](partOf func(*conn) P, method func(P, context.Context, *requests.Request) (wire.Answer, error)) handler {
	return func(ctx context.Context, r *requests.Request) (wire.Answer, error) {
		return method(partOf(connOf(r)), ctx, r)
	}
}

func connOf(r *requests.Request) *conn {
	return r.Conn.Owner.(*conn) //nolint:errcheck // newConn has set it.
}

func routesOf(c *conn) *nameserver.Conn { return c.routes }
func groupsOf(c *conn) *groups.Conn     { return c.groups }
func pullsOf(c *conn) *pulls.Conn       { return c.pulls }
func sendsOf(c *conn) *sends.Conn       { return c.sends }

var routeRight = requests.Right{
	Doc:   "any right on the topic",
	Check: func(r *requests.Request) error { return connOf(r).routes.AuthorizeRoute(r) },
}

// brokerData returns a broker group's route entry for the client of a request.
func brokerData(ctx context.Context, r *requests.Request, b *brokers.Broker) wire.BrokerData {
	return connOf(r).routes.BrokerData(ctx, r, b)
}

// ProducerRequestTypes lists the requests of producers, with those that all clients send. Sends have no Handler, and
// neither have pulls: conn.serveFrame gives them to their subjects.
func ProducerRequestTypes() []requests.Type {
	types := []requests.Type{
		{
			Code: 105, Name: "GET_ROUTEINFO_BY_TOPIC", Handler: on(routesOf, (*nameserver.Conn).QueryRoute),
			Right: routeRight, About: "get the queues of a topic",
		},
		{
			Code: wire.Heartbeat, Name: "HEART_BEAT", Handler: on(groupsOf, (*groups.Conn).Heartbeat),
			RunsOnReader: true,
			Right:        requests.AnyAccount.WithNote("Sub on each group and topic that is to be registered"),
			About:        "register a client's producer and consumer groups",
		},
		{
			Code: 35, Name: "UNREGISTER_CLIENT", Handler: on(groupsOf, (*groups.Conn).UnregisterClient),
			Right: requests.AnyAccount, About: "remove a client from a group",
		},
		{
			Code: wire.SendWithLongNames, Name: "SEND_MESSAGE", CodeForError: sends.ErrorCode,
			Right: sends.Right, About: "send a message",
		},
		{
			Code: wire.SendWithShortNames, Name: "SEND_MESSAGE_V2", CodeForError: sends.ErrorCode,
			Right: sends.Right, About: "send a message",
		},
		{
			Code: wire.SendBatch, Name: "SEND_BATCH_MESSAGE", CodeForError: sends.ErrorCode,
			Right: sends.Right, About: "send a batch",
		},
		{
			Code: 37, Name: "END_TRANSACTION", Handler: sends.EndTransaction,
			Right: requests.AnyAccount.WithNote("Pub on the half message's topic"),
			About: "commit or roll back a transaction",
		},
		{
			Code: 370, Name: "RECALL_MESSAGE", Handler: on(sendsOf, (*sends.Conn).RecallMessage),
			Right: requests.OnTopic(rights.Pub), About: "recall a timed message",
		},
		{
			Code: wire.ReplyWithLongNames, Name: "SEND_REPLY_MESSAGE", Handler: on(sendsOf, (*sends.Conn).ForwardReply),
			Right: sends.ReplyRight, About: "send a reply, which is not stored",
		},
		{
			Code: wire.ReplyWithShortNames, Name: "SEND_REPLY_MESSAGE_V2",
			Handler: on(sendsOf, (*sends.Conn).ForwardReply),
			Right:   sends.ReplyRight, About: "send a reply, which is not stored",
		},
	}
	for i := range types {
		types[i].IsFromProducer = true
	}
	return types
}

// ConsumerRequestTypes lists the requests of consumers.
func ConsumerRequestTypes() []requests.Type {
	return slices.Concat(queueRequestTypes(), groupRequestTypes())
}

// queueRequestTypes lists the requests about one queue.
func queueRequestTypes() []requests.Type {
	return []requests.Type{
		{
			Code: wire.PullMessage, Name: "PULL_MESSAGE",
			About: "pull, with long polling", Right: pulls.Right,
		},
		{
			Code: wire.LitePull, Name: "LITE_PULL_MESSAGE",
			Right: pulls.Right, About: "pull, with long polling",
		},
		{
			Code: 14, Name: "QUERY_CONSUMER_OFFSET", Handler: on(pullsOf, (*pulls.Conn).QueryOffset),
			CodeForError: offsetQueryErrorCode,
			Right:        requests.OnGroupAndTopic(requests.SubOrGet, "consumerGroup"),
			About:        "get a consumer group's offset",
		},
		{
			Code: wire.UpdateOffset, Name: "UPDATE_CONSUMER_OFFSET", Handler: on(pullsOf, (*pulls.Conn).CommitOffset),
			RunsOnReader: true,
			Right:        requests.OnGroupAndTopic(requests.SubOrUpdate, "consumerGroup"),
			About:        "commit an offset; only a backward seek or an admin tool can lower the offset",
		},
		{
			Code: 29, Name: "SEARCH_OFFSET_BY_TIMESTAMP", Handler: on(pullsOf, (*pulls.Conn).SearchOffset),
			Right: requests.OnTopic(requests.SubOrGet), About: "find the queue offset for a time",
		},
		{
			Code: 30, Name: "GET_MAX_OFFSET", Handler: on(pullsOf, (*pulls.Conn).MaxOffset),
			Right: requests.OnTopic(requests.SubOrGet), About: "get the highest offset of a queue",
		},
		{
			Code: 31, Name: "GET_MIN_OFFSET", Handler: on(pullsOf, (*pulls.Conn).MinOffset),
			Right: requests.OnTopic(requests.SubOrGet), About: "get the lowest offset of a queue",
		},
		{
			Code: 32, Name: "GET_EARLIEST_MSG_STORETIME", Handler: pulls.EarliestStoreTime,
			Right: requests.OnTopic(requests.SubOrGet), About: "get the store time of a queue's oldest message",
		},
	}
}

// groupRequestTypes lists the requests that a client makes as a member of a consumer group.
func groupRequestTypes() []requests.Type {
	return []requests.Type{
		{
			Code: 36, Name: "CONSUMER_SEND_MSG_BACK", Handler: on(sendsOf, (*sends.Conn).SendBack),
			CodeForError: sendBackErrorCode,
			Right:        requests.OnGroup(rights.Sub, "group").WithNote("Sub on the message's topic"),
			About:        "retry a message later, or make it a dead letter",
		},
		{
			Code: 38, Name: "GET_CONSUMER_LIST_BY_GROUP", Handler: on(groupsOf, (*groups.Conn).ListMembers),
			CodeForError: codeOrNoAnswerForGo,
			Right:        requests.OnGroup(requests.SubOrGet, "consumerGroup"),
			About:        "list a consumer group's members on all proxies",
		},
		{
			Code: wire.LockQueues, Name: "LOCK_BATCH_MQ", Handler: on(groupsOf, (*groups.Conn).LockBatch),
			Right: groups.LockRight, About: "lock queues, for orderly consumers",
		},
		{
			Code: wire.UnlockQueues, Name: "UNLOCK_BATCH_MQ", Handler: on(groupsOf, (*groups.Conn).UnlockBatch),
			Right: groups.LockRight, About: "unlock queues",
		},
		{
			Code: 46, Name: "CHECK_CLIENT_CONFIG", Handler: groups.CheckSubscription,
			Right: requests.AnyAccount, About: "check an SQL92 filter",
		},
		{
			Code: 400, Name: "QUERY_ASSIGNMENT", Handler: on(groupsOf, (*groups.Conn).QueryAssignment),
			Right: groups.AssignmentRight, About: "get the queues assigned to a consumer in pull mode",
		},
	}
}

// AddRequestTypes must be called before the first connection. It fails if a type declares no right.
func (s *Server) AddRequestTypes(types []requests.Type) error {
	if s.requestTypes == nil {
		s.requestTypes = map[int32]*requests.Type{}
	}
	for _, k := range types {
		if k.Right.Check == nil {
			return authz.ErrNoRight.With("request", k.Name).WithRemedy("give it one in the table of requests")
		}
		s.requestTypes[k.Code] = &k
	}
	return nil
}

// unknownRequest stands for all codes that the table lacks, so that clients cannot add labels to the metrics.
var unknownRequest = &requests.Type{
	Name: "UNKNOWN_REQUEST", Right: requests.AnyAccount, UnsupportedAdvice: "`tandemctl --help` lists the commands",
}

func (s *Server) requestType(code int32) *requests.Type {
	if k := s.requestTypes[code]; k != nil {
		return k
	}
	return unknownRequest
}
