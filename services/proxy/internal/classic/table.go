package classic

import (
	"context"
	"slices"

	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
)

// RequestType is a kind of request.
type RequestType struct {
	Code   int32
	Name   string // RocketMQ's
	handle func(*Server, context.Context, *Request) (Answer, error)
	Right  Right
	// failure chooses the code for an error; nil: codeOf.
	failure func(*Request, error) Code
	// inOrder: the connection's reader carries it out, so it must not wait. A stopping proxy still does.
	inOrder bool
	// Changes: it needs Options.AllowAdmin unless rights are enforced, and is written to the audit log.
	Changes bool
	About   string // for the page
	Command string // the command of tandemctl that does the same
	// Replacement says what to do in place of a request that is not supported.
	Replacement string
}

// Codes of requests that the code names.
const (
	sendWithLongNames  = 10
	sendWithShortNames = 310
	replyWithLongNames = 324
	sendBatch          = 320
	heartbeatCode      = 34
	updateOffset       = 15
	pullMessage        = 11
	litePull           = 361
	lockQueues         = 41
	unlockQueues       = 42
	// To clients.
	checkTransaction = 39
	membersChanged   = 40
	resetClient      = 220
	pushReply        = 326
)

// table lists the requests. A page of the manual is made of it: TestTheSupportPage says how.
func table() []RequestType {
	return slices.Concat(ProducerRequests(), ConsumerRequests(), messageRequests(), brokerRequests(), toolRequests(),
		changeRequests(), routeRequests(), accountRequests(), liteRequests(), unsupportedRequests())
}

// filtered describes an answer that leaves out the names which the caller may not see.
const filtered = "the answer is filtered"

func ProducerRequests() []RequestType {
	return []RequestType{
		{
			Code: 105, Name: "GET_ROUTEINFO_BY_TOPIC", handle: (*Server).route,
			Right: aRouter, About: "get the queues of a topic",
		},
		{
			Code: heartbeatCode, Name: "HEART_BEAT", handle: (*Server).heartbeat, inOrder: true,
			Right: AnyAccount.And("Sub on each group and topic that is to be registered"),
			About: "register a client's producer and consumer groups",
		},
		{
			Code: 35, Name: "UNREGISTER_CLIENT", handle: (*Server).unregister,
			Right: AnyAccount, About: "remove a client from a group",
		},
		{
			Code: sendWithLongNames, Name: "SEND_MESSAGE", handle: (*Server).readSend, failure: sendCode,
			Right: aSender, About: "send a message",
		},
		{
			Code: sendWithShortNames, Name: "SEND_MESSAGE_V2", handle: (*Server).readSend, failure: sendCode,
			Right: aSender, About: "send a message",
		},
		{
			Code: sendBatch, Name: "SEND_BATCH_MESSAGE", handle: (*Server).readSend, failure: sendCode,
			Right: aSender, About: "send a batch",
		},
		{
			Code: 37, Name: "END_TRANSACTION", handle: (*Server).endTransaction,
			Right: AnyAccount.And("Pub on the half message's topic"), About: "commit or roll back a transaction",
		},
		{
			Code: 370, Name: "RECALL_MESSAGE", handle: (*Server).recall,
			Right: OnTopic(rights.Pub), About: "recall a timed message",
		},
		{
			Code: replyWithLongNames, Name: "SEND_REPLY_MESSAGE", handle: (*Server).reply,
			Right: aReplier, About: "send a reply, which is not stored",
		},
		{
			Code: 325, Name: "SEND_REPLY_MESSAGE_V2", handle: (*Server).reply,
			Right: aReplier, About: "send a reply, which is not stored",
		},
	}
}

func ConsumerRequests() []RequestType {
	return []RequestType{
		{Code: pullMessage, Name: "PULL_MESSAGE", handle: (*Server).pull, About: "pull, with long polling", Right: aPuller},
		{
			Code: litePull, Name: "LITE_PULL_MESSAGE", handle: (*Server).pull,
			Right: aPuller, About: "pull, with long polling",
		},
		{
			Code: 14, Name: "QUERY_CONSUMER_OFFSET", handle: (*Server).queryOffset, failure: successWithoutOffset,
			Right: OnGroupAndTopic(SubOrGet, "consumerGroup"),
			About: "get a consumer group's offset",
		},
		{
			Code: updateOffset, Name: "UPDATE_CONSUMER_OFFSET", handle: (*Server).commit, inOrder: true,
			Right: OnGroupAndTopic(subOrUpdate, "consumerGroup"),
			About: "commit an offset; only a backward seek or an admin tool can lower the offset",
		},
		{
			Code: 29, Name: "SEARCH_OFFSET_BY_TIMESTAMP", handle: (*Server).searchOffset,
			Right: OnTopic(SubOrGet), About: "find the queue offset for a time",
		},
		{
			Code: 30, Name: "GET_MAX_OFFSET", handle: (*Server).maxOffset,
			Right: OnTopic(SubOrGet), About: "get the highest offset of a queue",
		},
		{
			Code: 31, Name: "GET_MIN_OFFSET", handle: (*Server).minOffset,
			Right: OnTopic(SubOrGet), About: "get the lowest offset of a queue",
		},
		{
			Code: 32, Name: "GET_EARLIEST_MSG_STORETIME", handle: (*Server).earliestTime,
			Right: OnTopic(SubOrGet), About: "get the store time of a queue's oldest message",
		},
		{
			Code: 36, Name: "CONSUMER_SEND_MSG_BACK", handle: (*Server).sendBack, failure: sendBackCode,
			Right: OnGroup(rights.Sub, "group").And("Sub on the message's topic"),
			About: "retry a message later, or make it a dead letter",
		},
		{
			Code: 38, Name: "GET_CONSUMER_LIST_BY_GROUP", handle: (*Server).members, failure: silentToGo,
			Right: OnGroup(SubOrGet, "consumerGroup"),
			About: "list a consumer group's members on all proxies",
		},
		{
			Code: lockQueues, Name: "LOCK_BATCH_MQ", handle: (*Server).lock,
			Right: aLocker, About: "lock queues, for orderly consumers",
		},
		{Code: unlockQueues, Name: "UNLOCK_BATCH_MQ", handle: (*Server).unlock, About: "unlock queues", Right: aLocker},
		{
			Code: 46, Name: "CHECK_CLIENT_CONFIG", handle: (*Server).checkSubscription,
			Right: AnyAccount, About: "check an SQL92 filter",
		},
		{
			Code: 400, Name: "QUERY_ASSIGNMENT", handle: (*Server).assignment,
			Right: anAssignee, About: "get the queues assigned to a consumer in pull mode",
		},
	}
}

func messageRequests() []RequestType {
	return []RequestType{
		{
			Code: 12, Name: "QUERY_MESSAGE", handle: (*Server).byKey,
			Right: OnTopic(SubOrGet), About: "`queryMsgByKey`, `queryMsgByUniqueKey`: search by key, id or tag",
		},
		{
			Code: 33, Name: "VIEW_MESSAGE_BY_ID", handle: (*Server).byOffset,
			Right: AnyAccount.And("Sub or Get on the message's topic"), About: "`queryMsgById`",
		},
	}
}

func brokerRequests() []RequestType {
	return []RequestType{
		{
			Code: 106, Name: "GET_BROKER_CLUSTER_INFO", handle: (*Server).clusterInfo,
			Right: AnyAccount, About: "`clusterList`",
		},
		{
			Code: 28, Name: "GET_BROKER_RUNTIME_INFO", handle: (*Server).runtimeInfo,
			Right: getCluster, About: "`clusterList`, `brokerStatus`",
		},
		{
			Code: 26, Name: "GET_BROKER_CONFIG", handle: (*Server).brokerConfig,
			Right: getCluster, About: "`getBrokerConfig`, `exportConfigs`",
		},
		{
			Code: 319, Name: "GET_NAMESRV_CONFIG", handle: (*Server).nameServerConfig,
			Right: getCluster, About: "`getNamesrvConfig`",
		},
		{
			Code: 317, Name: "GET_BROKER_CONSUME_STATS", handle: (*Server).brokerConsumeStats,
			Right: getCluster, About: "`brokerConsumeStats`: get the offsets and lag of all consumer groups",
		},
		{Code: 907, Name: "GET_BROKER_HA_STATUS", handle: (*Server).haStatus, About: "`haStatus`", Right: getCluster},
		{
			Code: 315, Name: "VIEW_BROKER_STATS_DATA", handle: (*Server).statsData,
			Right: getCluster, About: "`statsAll`: get message rates",
		},
	}
}

func toolRequests() []RequestType {
	return []RequestType{
		orderRequest(),
		{
			Code: 304, Name: "GET_SYSTEM_TOPIC_LIST_FROM_NS", handle: (*Server).systemTopics,
			Right: AnyAccount, About: "list the system topics for the Dashboard",
		},
		{
			Code: 305, Name: "GET_SYSTEM_TOPIC_LIST_FROM_BROKER", handle: (*Server).systemTopics,
			Right: AnyAccount, About: "`exportMetadata`",
		},
		{
			Code: 206, Name: "GET_ALL_TOPIC_LIST_FROM_NAMESERVER", handle: (*Server).topicList,
			Right: AnyAccount.And(filtered), About: "`topicList`",
		},
		{
			Code: 21, Name: "GET_ALL_TOPIC_CONFIG", handle: (*Server).topicTable,
			Right: AnyAccount.And(filtered), About: "get the settings of all topics",
		},
		{
			Code: 201, Name: "GET_ALL_SUBSCRIPTIONGROUP_CONFIG", handle: (*Server).groupTable,
			Right: AnyAccount.And(filtered), About: "get the settings of all consumer groups",
		},
		{
			Code: 351, Name: "GET_TOPIC_CONFIG", handle: (*Server).topicConfig,
			Right: OnTopic(authz.See), About: "get a topic's settings",
		},
		{
			Code: 202, Name: "GET_TOPIC_STATS_INFO", handle: (*Server).topicStats,
			Right: OnTopic(authz.See), About: "`topicStatus`",
		},
		{
			Code: 208, Name: "GET_CONSUME_STATS", handle: (*Server).consumeStats,
			Right: OnGroup(authz.See, "consumerGroup").And(filtered),
			About: "`consumerProgress`, connectors: get a group's offsets and lag",
		},
		{
			Code: 300, Name: "QUERY_TOPIC_CONSUME_BY_WHO", handle: (*Server).groupsOfTopic,
			Right: OnTopic(authz.See).And(filtered), About: "list the groups that have offsets in a topic",
		},
		{
			Code: 203, Name: "GET_CONSUMER_CONNECTION_LIST", handle: (*Server).consumerConnections,
			Right: OnGroup(authz.See, "consumerGroup").And(filtered),
			About: "`consumerConnection`: list a consumer group's members on all proxies",
		},
		{
			Code: 204, Name: "GET_PRODUCER_CONNECTION_LIST", handle: (*Server).producerConnections,
			Right: getCluster,
			About: "`producerConnection`: list a group's classic producers on all proxies",
		},
		{
			Code: 328, Name: "GET_ALL_PRODUCER_INFO", handle: (*Server).allProducers,
			Right: getCluster, About: "`producer`: list the classic producers of all producer groups",
		},
		{
			Code: 307, Name: "GET_CONSUMER_RUNNING_INFO", handle: (*Server).runningInfo,
			Right: OnGroup(rights.Get, "consumerGroup").And("any right on its topics"), About: "`consumerStatus`",
		},
	}
}

func changeRequests() []RequestType {
	return []RequestType{
		{
			Code: 17, Name: "UPDATE_AND_CREATE_TOPIC", handle: (*Server).updateTopic, Changes: true,
			Right: OnTopic(createOrUpdate).And("Create for a new topic, Update for an existing topic"),
			About: "`updateTopic`", Command: "topic create",
		},
		{
			Code: 215, Name: "DELETE_TOPIC_IN_BROKER", handle: (*Server).deleteTopic, Changes: true,
			Right: OnTopic(rights.Delete),
			About: "`deleteTopic`", Command: "topic delete",
		},
		{
			Code: 216, Name: "DELETE_TOPIC_IN_NAMESRV", handle: (*Server).deleteRoute, Changes: true,
			Right: OnTopic(rights.Delete),
			About: "`deleteTopic`; refused while a broker group still has the topic", Command: "topic delete",
		},
		{
			Code: 200, Name: "UPDATE_AND_CREATE_SUBSCRIPTIONGROUP", handle: (*Server).updateGroup, Changes: true,
			Right: aGroupMaker,
			About: "`updateSubGroup`", Command: "group create",
		},
		{
			Code: 207, Name: "DELETE_SUBSCRIPTIONGROUP", handle: (*Server).deleteGroup, Changes: true,
			Right: OnGroup(rights.Delete, "groupName"),
			About: "`deleteSubGroup`; the offsets stay unless you add `-r true`", Command: "group delete",
		},
		{
			Code: 353, Name: "UPDATE_AND_GET_GROUP_FORBIDDEN", handle: (*Server).forbid, Changes: true,
			Right: OnGroup(rights.Update, "group"),
			About: "set, lift or show a ban on a group's push consumers reading a topic", Command: "group update",
		},
		{
			Code: 222, Name: "INVOKE_BROKER_TO_RESET_OFFSET", handle: (*Server).resetOffsets, Changes: true,
			Right: OnGroupAndTopic(rights.Update, "group"),
			About: "`resetOffsetByTime`, even while consumers are running", Command: "offset reset",
		},
		{
			Code: 309, Name: "CONSUME_MESSAGE_DIRECTLY", handle: (*Server).consumeDirectly, Changes: true,
			Right: OnGroup(rights.Update, "consumerGroup").And("Sub or Get on the message's topic"),
			About: "`queryMsgById -g -d`, or a resend in the Dashboard: hand a message to a classic consumer",
		},
		{
			Code: 323, Name: "RESUME_CHECK_HALF_MESSAGE", handle: (*Server).resumeCheck, Changes: true,
			Right: AnyAccount.And("Update on the message's topic"),
			About: "restart the checks of a transaction that Tandem has given up on",
		},
	}
}

func accountRequests() []RequestType {
	return []RequestType{
		{Code: 3001, Name: "AUTH_CREATE_USER", handle: (*Server).createUser, Right: aSuper, About: "`createUser`"},
		{Code: 3002, Name: "AUTH_UPDATE_USER", handle: (*Server).updateUser, Right: aSuper, About: "`updateUser`"},
		{Code: 3003, Name: "AUTH_DELETE_USER", handle: (*Server).deleteUser, Right: aSuper, About: "`deleteUser`"},
		{Code: 3004, Name: "AUTH_GET_USER", handle: (*Server).getUser, Right: aSuper, About: "`getUser`, no password"},
		{Code: 3005, Name: "AUTH_LIST_USER", handle: (*Server).listUsers, Right: aSuper, About: "`listUser`"},
		{Code: 3006, Name: "AUTH_CREATE_ACL", handle: (*Server).putACL, Right: aSuper, About: "`createAcl`"},
		{Code: 3007, Name: "AUTH_UPDATE_ACL", handle: (*Server).putACL, Right: aSuper, About: "`updateAcl`"},
		{Code: 3008, Name: "AUTH_DELETE_ACL", handle: (*Server).deleteACL, Right: aSuper, About: "`deleteAcl`"},
		{Code: 3009, Name: "AUTH_GET_ACL", handle: (*Server).getACL, Right: aSuper, About: "`getAcl`"},
		{Code: 3010, Name: "AUTH_LIST_ACL", handle: (*Server).listACLs, Right: aSuper, About: "`listAcl`"},
	}
}

func (s *Server) kindOf(code int32) *RequestType {
	if k := s.requests[code]; k != nil {
		return k
	}
	return unknown
}

// failed returns the answer for an error.
func (k *RequestType) failed(r *Request, err error) Answer {
	a := Answer{Code: codeOf(err), Remark: remarkOf(err)}
	if k.failure != nil {
		a.Code = k.failure(r, err)
	}
	if a.Code == success && r.Language == frame.CPP { // see successWithoutOffset
		a.Fields = offsetAnswer(unknownToCPP).Fields
	}
	return a
}
