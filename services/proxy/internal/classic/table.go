package classic

import (
	"context"

	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
)

// RequestType describes the requests with one code: their handler, their right, and their entry in the manual.
type RequestType struct {
	Code int32
	Name string // as in RocketMQ's RequestCode
	// Handler is nil for a request that is not supported.
	Handler func(context.Context, *Request) (Answer, error)
	Right   Right
	// codeForError chooses the code for an error; nil: codeOf.
	codeForError func(*Request, error) Code
	// runsOnReader says that the connection's reader runs the handler, which must not wait, even while the proxy stops.
	runsOnReader bool
	// IsAdminChange says that the request is audited, and needs Options.AllowAdminChanges unless rights are enforced.
	IsAdminChange    bool
	About            string // describes the request in the manual
	TandemctlCommand string // the command of tandemctl that does the same
	// UnsupportedAdvice says what to do in place of a request that is not supported.
	UnsupportedAdvice string
}

// These are the request codes that are needed outside the table.
const (
	sendWithLongNames   = 10
	sendWithShortNames  = 310
	replyWithLongNames  = 324
	replyWithShortNames = 325
	sendBatch           = 320
	heartbeatCode       = 34
	updateOffset        = 15
	pullMessage         = 11
	litePull            = 361
	lockQueues          = 41
	unlockQueues        = 42
	// The proxy sends these requests to clients.
	checkTransaction = 39
	membersChanged   = 40
	resetClient      = 220
	pushReply        = 326
)

// ProducerRequestTypes lists the requests of producers, with those that all clients send.
func (s *Server) ProducerRequestTypes() []RequestType {
	return []RequestType{
		{
			Code: 105, Name: "GET_ROUTEINFO_BY_TOPIC", Handler: s.queryRoute,
			Right: routeRight, About: "get the queues of a topic",
		},
		{
			Code: heartbeatCode, Name: "HEART_BEAT", Handler: s.heartbeat, runsOnReader: true,
			Right: AnyAccount.WithNote("Sub on each group and topic that is to be registered"),
			About: "register a client's producer and consumer groups",
		},
		{
			Code: 35, Name: "UNREGISTER_CLIENT", Handler: s.unregisterClient,
			Right: AnyAccount, About: "remove a client from a group",
		},
		{
			Code: sendWithLongNames, Name: "SEND_MESSAGE", Handler: s.parseSend, codeForError: sendErrorCode,
			Right: sendRight, About: "send a message",
		},
		{
			Code: sendWithShortNames, Name: "SEND_MESSAGE_V2", Handler: s.parseSend, codeForError: sendErrorCode,
			Right: sendRight, About: "send a message",
		},
		{
			Code: sendBatch, Name: "SEND_BATCH_MESSAGE", Handler: s.parseSend, codeForError: sendErrorCode,
			Right: sendRight, About: "send a batch",
		},
		{
			Code: 37, Name: "END_TRANSACTION", Handler: s.endTransaction,
			Right: AnyAccount.WithNote("Pub on the half message's topic"), About: "commit or roll back a transaction",
		},
		{
			Code: 370, Name: "RECALL_MESSAGE", Handler: s.recallMessage,
			Right: OnTopic(rights.Pub), About: "recall a timed message",
		},
		{
			Code: replyWithLongNames, Name: "SEND_REPLY_MESSAGE", Handler: s.forwardReply,
			Right: replyRight, About: "send a reply, which is not stored",
		},
		{
			Code: replyWithShortNames, Name: "SEND_REPLY_MESSAGE_V2", Handler: s.forwardReply,
			Right: replyRight, About: "send a reply, which is not stored",
		},
	}
}

// ConsumerRequestTypes lists the requests of consumers.
func (s *Server) ConsumerRequestTypes() []RequestType {
	return []RequestType{
		{
			Code: pullMessage, Name: "PULL_MESSAGE", Handler: s.handlePull,
			About: "pull, with long polling", Right: pullRight,
		},
		{
			Code: litePull, Name: "LITE_PULL_MESSAGE", Handler: s.handlePull,
			Right: pullRight, About: "pull, with long polling",
		},
		{
			Code: 14, Name: "QUERY_CONSUMER_OFFSET", Handler: s.queryOffset, codeForError: offsetQueryErrorCode,
			Right: OnGroupAndTopic(SubOrGet, "consumerGroup"), About: "get a consumer group's offset",
		},
		{
			Code: updateOffset, Name: "UPDATE_CONSUMER_OFFSET", Handler: s.commitOffset, runsOnReader: true,
			Right: OnGroupAndTopic(subOrUpdate, "consumerGroup"),
			About: "commit an offset; only a backward seek or an admin tool can lower the offset",
		},
		{
			Code: 29, Name: "SEARCH_OFFSET_BY_TIMESTAMP", Handler: s.searchOffset,
			Right: OnTopic(SubOrGet), About: "find the queue offset for a time",
		},
		{
			Code: 30, Name: "GET_MAX_OFFSET", Handler: s.maxOffset,
			Right: OnTopic(SubOrGet), About: "get the highest offset of a queue",
		},
		{
			Code: 31, Name: "GET_MIN_OFFSET", Handler: s.minOffset,
			Right: OnTopic(SubOrGet), About: "get the lowest offset of a queue",
		},
		{
			Code: 32, Name: "GET_EARLIEST_MSG_STORETIME", Handler: s.earliestStoreTime,
			Right: OnTopic(SubOrGet), About: "get the store time of a queue's oldest message",
		},
		{
			Code: 36, Name: "CONSUMER_SEND_MSG_BACK", Handler: s.sendBack, codeForError: sendBackErrorCode,
			Right: OnGroup(rights.Sub, "group").WithNote("Sub on the message's topic"),
			About: "retry a message later, or make it a dead letter",
		},
		{
			Code: 38, Name: "GET_CONSUMER_LIST_BY_GROUP", Handler: s.listMembers, codeForError: codeOrNoAnswerForGo,
			Right: OnGroup(SubOrGet, "consumerGroup"),
			About: "list a consumer group's members on all proxies",
		},
		{
			Code: lockQueues, Name: "LOCK_BATCH_MQ", Handler: s.lockBatch,
			Right: lockRight, About: "lock queues, for orderly consumers",
		},
		{Code: unlockQueues, Name: "UNLOCK_BATCH_MQ", Handler: s.unlockBatch, About: "unlock queues", Right: lockRight},
		{
			Code: 46, Name: "CHECK_CLIENT_CONFIG", Handler: s.checkSubscription,
			Right: AnyAccount, About: "check an SQL92 filter",
		},
		{
			Code: 400, Name: "QUERY_ASSIGNMENT", Handler: s.queryAssignment,
			Right: assignmentRight, About: "get the queues assigned to a consumer in pull mode",
		},
	}
}

// AddRequestTypes must be called before the first connection. It fails if a type declares no right.
func (s *Server) AddRequestTypes(types []RequestType) error {
	if s.requestTypes == nil {
		s.requestTypes = map[int32]*RequestType{}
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
var unknownRequest = &RequestType{
	Name: "UNKNOWN_REQUEST", Right: AnyAccount, UnsupportedAdvice: "`tandemctl --help` lists the commands",
}

// UnsupportedError returns the error for a request that is not supported.
func (k *RequestType) UnsupportedError(code int32) error {
	return Refuse(NotSupported, "request type %d not supported: %s", code, k.UnsupportedAdvice)
}

func (s *Server) requestType(code int32) *RequestType {
	if k := s.requestTypes[code]; k != nil {
		return k
	}
	return unknownRequest
}

// errorAnswer returns the answer for an error.
func (k *RequestType) errorAnswer(r *Request, err error) Answer {
	a := Answer{Code: codeOf(err), Remark: remarkOf(err)}
	if k.codeForError != nil {
		a.Code = k.codeForError(r, err)
	}
	if a.Code == success && r.Language == frame.CPP { // see offsetQueryErrorCode
		a.Fields = offsetAnswer(cppUnknownOffset).Fields
	}
	return a
}
