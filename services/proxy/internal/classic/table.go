package classic

import (
	"context"
	"slices"

	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
)

// kind is a kind of request.
type kind struct {
	code   int32
	name   string // RocketMQ's
	handle func(*Server, context.Context, *request) (answer, error)
	right  right
	// failure chooses the code for an error; nil: codeOf.
	failure func(*request, error) code
	// inOrder: the connection's reader carries it out, so it must not wait. A stopping proxy still does.
	inOrder bool
	// changes: it needs Options.AllowAdmin unless rights are enforced, and is written to the audit log.
	changes bool
	about   string // for the page
	instead string // the command of tandemctl that does the same
	// replacement says what to do in place of a request that is not supported.
	replacement string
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
func table() []kind {
	return slices.Concat(producerRequests(), consumerRequests(), messageRequests(), brokerRequests(), toolRequests(),
		changeRequests(), routeRequests(), accountRequests(), liteRequests(), unsupportedRequests())
}

// filtered describes an answer that leaves out the names which the caller may not see.
const filtered = "the answer is filtered"

func producerRequests() []kind {
	return []kind{
		{
			code: 105, name: "GET_ROUTEINFO_BY_TOPIC", handle: (*Server).route,
			right: aRouter, about: "get the queues of a topic",
		},
		{
			code: heartbeatCode, name: "HEART_BEAT", handle: (*Server).heartbeat, inOrder: true,
			right: anAccount.and("Sub on each group and topic that is to be registered"),
			about: "register a client's producer and consumer groups",
		},
		{
			code: 35, name: "UNREGISTER_CLIENT", handle: (*Server).unregister,
			right: anAccount, about: "remove a client from a group",
		},
		{
			code: sendWithLongNames, name: "SEND_MESSAGE", handle: (*Server).readSend, failure: sendCode,
			right: aSender, about: "send a message",
		},
		{
			code: sendWithShortNames, name: "SEND_MESSAGE_V2", handle: (*Server).readSend, failure: sendCode,
			right: aSender, about: "send a message",
		},
		{
			code: sendBatch, name: "SEND_BATCH_MESSAGE", handle: (*Server).readSend, failure: sendCode,
			right: aSender, about: "send a batch",
		},
		{
			code: 37, name: "END_TRANSACTION", handle: (*Server).endTransaction,
			right: anAccount.and("Pub on the half message's topic"), about: "commit or roll back a transaction",
		},
		{
			code: 370, name: "RECALL_MESSAGE", handle: (*Server).recall,
			right: onTopic(rights.Pub), about: "recall a timed message",
		},
		{
			code: replyWithLongNames, name: "SEND_REPLY_MESSAGE", handle: (*Server).reply,
			right: aReplier, about: "send a reply, which is not stored",
		},
		{
			code: 325, name: "SEND_REPLY_MESSAGE_V2", handle: (*Server).reply,
			right: aReplier, about: "send a reply, which is not stored",
		},
	}
}

func consumerRequests() []kind {
	return []kind{
		{code: pullMessage, name: "PULL_MESSAGE", handle: (*Server).pull, about: "pull, with long polling", right: aPuller},
		{
			code: litePull, name: "LITE_PULL_MESSAGE", handle: (*Server).pull,
			right: aPuller, about: "pull, with long polling",
		},
		{
			code: 14, name: "QUERY_CONSUMER_OFFSET", handle: (*Server).queryOffset, failure: successWithoutOffset,
			right: onBoth(subOrGet, "consumerGroup"),
			about: "get a consumer group's offset",
		},
		{
			code: updateOffset, name: "UPDATE_CONSUMER_OFFSET", handle: (*Server).commit, inOrder: true,
			right: onBoth(subOrUpdate, "consumerGroup"),
			about: "commit an offset; only a backward seek or an admin tool can lower the offset",
		},
		{
			code: 29, name: "SEARCH_OFFSET_BY_TIMESTAMP", handle: (*Server).searchOffset,
			right: onTopic(subOrGet), about: "find the queue offset for a time",
		},
		{
			code: 30, name: "GET_MAX_OFFSET", handle: (*Server).maxOffset,
			right: onTopic(subOrGet), about: "get the highest offset of a queue",
		},
		{
			code: 31, name: "GET_MIN_OFFSET", handle: (*Server).minOffset,
			right: onTopic(subOrGet), about: "get the lowest offset of a queue",
		},
		{
			code: 32, name: "GET_EARLIEST_MSG_STORETIME", handle: (*Server).earliestTime,
			right: onTopic(subOrGet), about: "get the store time of a queue's oldest message",
		},
		{
			code: 36, name: "CONSUMER_SEND_MSG_BACK", handle: (*Server).sendBack, failure: sendBackCode,
			right: onGroup(rights.Sub, "group").and("Sub on the message's topic"),
			about: "retry a message later, or make it a dead letter",
		},
		{
			code: 38, name: "GET_CONSUMER_LIST_BY_GROUP", handle: (*Server).members, failure: silentToGo,
			right: onGroup(subOrGet, "consumerGroup"),
			about: "list a consumer group's members on all proxies",
		},
		{
			code: lockQueues, name: "LOCK_BATCH_MQ", handle: (*Server).lock,
			right: aLocker, about: "lock queues, for orderly consumers",
		},
		{code: unlockQueues, name: "UNLOCK_BATCH_MQ", handle: (*Server).unlock, about: "unlock queues", right: aLocker},
		{
			code: 46, name: "CHECK_CLIENT_CONFIG", handle: (*Server).checkSubscription,
			right: anAccount, about: "check an SQL92 filter",
		},
		{
			code: 400, name: "QUERY_ASSIGNMENT", handle: (*Server).assignment,
			right: anAssignee, about: "get the queues assigned to a consumer in pull mode",
		},
	}
}

func messageRequests() []kind {
	return []kind{
		{
			code: 12, name: "QUERY_MESSAGE", handle: (*Server).byKey,
			right: onTopic(subOrGet), about: "`queryMsgByKey`, `queryMsgByUniqueKey`: search by key, id or tag",
		},
		{
			code: 33, name: "VIEW_MESSAGE_BY_ID", handle: (*Server).byOffset,
			right: anAccount.and("Sub or Get on the message's topic"), about: "`queryMsgById`",
		},
	}
}

func brokerRequests() []kind {
	return []kind{
		{
			code: 106, name: "GET_BROKER_CLUSTER_INFO", handle: (*Server).clusterInfo,
			right: anAccount, about: "`clusterList`",
		},
		{
			code: 28, name: "GET_BROKER_RUNTIME_INFO", handle: (*Server).runtimeInfo,
			right: getCluster, about: "`clusterList`, `brokerStatus`",
		},
		{
			code: 26, name: "GET_BROKER_CONFIG", handle: (*Server).brokerConfig,
			right: getCluster, about: "`getBrokerConfig`, `exportConfigs`",
		},
		{
			code: 319, name: "GET_NAMESRV_CONFIG", handle: (*Server).nameServerConfig,
			right: getCluster, about: "`getNamesrvConfig`",
		},
		{
			code: 317, name: "GET_BROKER_CONSUME_STATS", handle: (*Server).brokerConsumeStats,
			right: getCluster, about: "`brokerConsumeStats`: get the offsets and lag of all consumer groups",
		},
		{code: 907, name: "GET_BROKER_HA_STATUS", handle: (*Server).haStatus, about: "`haStatus`", right: getCluster},
		{
			code: 315, name: "VIEW_BROKER_STATS_DATA", handle: (*Server).statsData,
			right: getCluster, about: "`statsAll`: get message rates",
		},
	}
}

func toolRequests() []kind {
	return []kind{
		orderRequest(),
		{
			code: 304, name: "GET_SYSTEM_TOPIC_LIST_FROM_NS", handle: (*Server).systemTopics,
			right: anAccount, about: "list the system topics for the Dashboard",
		},
		{
			code: 305, name: "GET_SYSTEM_TOPIC_LIST_FROM_BROKER", handle: (*Server).systemTopics,
			right: anAccount, about: "`exportMetadata`",
		},
		{
			code: 206, name: "GET_ALL_TOPIC_LIST_FROM_NAMESERVER", handle: (*Server).topicList,
			right: anAccount.and(filtered), about: "`topicList`",
		},
		{
			code: 21, name: "GET_ALL_TOPIC_CONFIG", handle: (*Server).topicTable,
			right: anAccount.and(filtered), about: "get the settings of all topics",
		},
		{
			code: 201, name: "GET_ALL_SUBSCRIPTIONGROUP_CONFIG", handle: (*Server).groupTable,
			right: anAccount.and(filtered), about: "get the settings of all consumer groups",
		},
		{
			code: 351, name: "GET_TOPIC_CONFIG", handle: (*Server).topicConfig,
			right: onTopic(authz.See), about: "get a topic's settings",
		},
		{
			code: 202, name: "GET_TOPIC_STATS_INFO", handle: (*Server).topicStats,
			right: onTopic(authz.See), about: "`topicStatus`",
		},
		{
			code: 208, name: "GET_CONSUME_STATS", handle: (*Server).consumeStats,
			right: onGroup(authz.See, "consumerGroup").and(filtered),
			about: "`consumerProgress`, connectors: get a group's offsets and lag",
		},
		{
			code: 300, name: "QUERY_TOPIC_CONSUME_BY_WHO", handle: (*Server).groupsOfTopic,
			right: onTopic(authz.See).and(filtered), about: "list the groups that have offsets in a topic",
		},
		{
			code: 203, name: "GET_CONSUMER_CONNECTION_LIST", handle: (*Server).consumerConnections,
			right: onGroup(authz.See, "consumerGroup").and(filtered),
			about: "`consumerConnection`: list a consumer group's members on all proxies",
		},
		{
			code: 204, name: "GET_PRODUCER_CONNECTION_LIST", handle: (*Server).producerConnections,
			right: getCluster,
			about: "`producerConnection`: list a group's classic producers on all proxies",
		},
		{
			code: 328, name: "GET_ALL_PRODUCER_INFO", handle: (*Server).allProducers,
			right: getCluster, about: "`producer`: list the classic producers of all producer groups",
		},
		{
			code: 307, name: "GET_CONSUMER_RUNNING_INFO", handle: (*Server).runningInfo,
			right: onGroup(rights.Get, "consumerGroup").and("any right on its topics"), about: "`consumerStatus`",
		},
	}
}

func changeRequests() []kind {
	return []kind{
		{
			code: 17, name: "UPDATE_AND_CREATE_TOPIC", handle: (*Server).updateTopic, changes: true,
			right: onTopic(createOrUpdate).and("Create for a new topic, Update for an existing topic"),
			about: "`updateTopic`", instead: "topic create",
		},
		{
			code: 215, name: "DELETE_TOPIC_IN_BROKER", handle: (*Server).deleteTopic, changes: true,
			right: onTopic(rights.Delete),
			about: "`deleteTopic`", instead: "topic delete",
		},
		{
			code: 216, name: "DELETE_TOPIC_IN_NAMESRV", handle: (*Server).deleteRoute, changes: true,
			right: onTopic(rights.Delete),
			about: "`deleteTopic`; refused while a broker group still has the topic", instead: "topic delete",
		},
		{
			code: 200, name: "UPDATE_AND_CREATE_SUBSCRIPTIONGROUP", handle: (*Server).updateGroup, changes: true,
			right: aGroupMaker,
			about: "`updateSubGroup`", instead: "group create",
		},
		{
			code: 207, name: "DELETE_SUBSCRIPTIONGROUP", handle: (*Server).deleteGroup, changes: true,
			right: onGroup(rights.Delete, "groupName"),
			about: "`deleteSubGroup`; the offsets stay unless you add `-r true`", instead: "group delete",
		},
		{
			code: 353, name: "UPDATE_AND_GET_GROUP_FORBIDDEN", handle: (*Server).forbid, changes: true,
			right: onGroup(rights.Update, "group"),
			about: "set, lift or show a ban on a group's push consumers reading a topic", instead: "group update",
		},
		{
			code: 222, name: "INVOKE_BROKER_TO_RESET_OFFSET", handle: (*Server).resetOffsets, changes: true,
			right: onBoth(rights.Update, "group"),
			about: "`resetOffsetByTime`, even while consumers are running", instead: "offset reset",
		},
		{
			code: 309, name: "CONSUME_MESSAGE_DIRECTLY", handle: (*Server).consumeDirectly, changes: true,
			right: onGroup(rights.Update, "consumerGroup").and("Sub or Get on the message's topic"),
			about: "`queryMsgById -g -d`, or a resend in the Dashboard: hand a message to a classic consumer",
		},
		{
			code: 323, name: "RESUME_CHECK_HALF_MESSAGE", handle: (*Server).resumeCheck, changes: true,
			right: anAccount.and("Update on the message's topic"),
			about: "restart the checks of a transaction that Tandem has given up on",
		},
	}
}

func accountRequests() []kind {
	return []kind{
		{code: 3001, name: "AUTH_CREATE_USER", handle: (*Server).createUser, right: aSuper, about: "`createUser`"},
		{code: 3002, name: "AUTH_UPDATE_USER", handle: (*Server).updateUser, right: aSuper, about: "`updateUser`"},
		{code: 3003, name: "AUTH_DELETE_USER", handle: (*Server).deleteUser, right: aSuper, about: "`deleteUser`"},
		{code: 3004, name: "AUTH_GET_USER", handle: (*Server).getUser, right: aSuper, about: "`getUser`, no password"},
		{code: 3005, name: "AUTH_LIST_USER", handle: (*Server).listUsers, right: aSuper, about: "`listUser`"},
		{code: 3006, name: "AUTH_CREATE_ACL", handle: (*Server).putACL, right: aSuper, about: "`createAcl`"},
		{code: 3007, name: "AUTH_UPDATE_ACL", handle: (*Server).putACL, right: aSuper, about: "`updateAcl`"},
		{code: 3008, name: "AUTH_DELETE_ACL", handle: (*Server).deleteACL, right: aSuper, about: "`deleteAcl`"},
		{code: 3009, name: "AUTH_GET_ACL", handle: (*Server).getACL, right: aSuper, about: "`getAcl`"},
		{code: 3010, name: "AUTH_LIST_ACL", handle: (*Server).listACLs, right: aSuper, about: "`listAcl`"},
	}
}

func (s *Server) kindOf(code int32) *kind {
	if k := s.requests[code]; k != nil {
		return k
	}
	return unknown
}

// failed returns the answer for an error.
func (k *kind) failed(r *request, err error) answer {
	a := answer{code: codeOf(err), remark: remarkOf(err)}
	if k.failure != nil {
		a.code = k.failure(r, err)
	}
	if a.code == success && r.Language == frame.CPP { // see successWithoutOffset
		a.fields = offsetAnswer(unknownToCPP).fields
	}
	return a
}
