package mqadmin

import (
	"slices"

	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
)

// RequestTypes lists the requests of tools. TestTheSupportPage of package classic makes a page of the manual from them.
func (h *Handlers) RequestTypes() []requests.Type {
	return slices.Concat(h.messageRequestTypes(), h.clusterRequestTypes(), h.queryRequestTypes(),
		h.groupQueryTypes(), h.changeRequestTypes(),
		h.routeRequestTypes(), h.accountRequestTypes(), h.liteRequestTypes(), unsupportedRequestTypes())
}

// answerIsFiltered describes an answer that leaves out the names which the caller may not see.
const answerIsFiltered = "the answer is filtered"

const createOrUpdate = rights.Create | rights.Update

// resetRight lets a team reset its own consumer group in another team's topic, which a reset does not change.
var resetRight = requests.Right{
	Doc: "Update on the group, and Sub or Update on the topic",
	Check: func(r *request) error {
		if err := r.AuthorizeGroup(rights.Update, r.Fields["group"]); err != nil {
			return err
		}
		return r.AuthorizeTopic(requests.SubOrUpdate, r.Fields["topic"])
	},
}

var (
	// superRight is enforced in the mode audit too.
	superRight = requests.Right{Doc: "Super", Check: func(r *request) error { return r.Caller.Strict().CheckSuper() }}

	updateGroupRight = requests.Right{
		Doc: "Create on a new group, or Update on an existing group",
		Check: func(r *request) error {
			var body groupData
			return r.DecodeAndAuthorize(&body, func() error { return r.AuthorizeGroup(createOrUpdate, body.GroupName) })
		},
	}

	getCluster, updateCluster = requests.OnCluster(rights.Get), requests.OnCluster(rights.Update)
)

func rightOnTopicField(field string) requests.Right {
	return requests.Right{Doc: "any right on the topic", Check: func(r *request) error {
		return r.AuthorizeTopic(authz.See, r.Fields[field])
	}}
}

// maySee reports whether a list shows a name to the caller.
func maySee(r *request, on rights.Resource) bool { return r.Caller.May(authz.See, on) }

func (h *Handlers) messageRequestTypes() []requests.Type {
	return []requests.Type{
		{
			Code: 12, Name: "QUERY_MESSAGE", Handler: h.queryMessages,
			Right: requests.OnTopic(requests.SubOrGet),
			About: "`queryMsgByKey`, `queryMsgByUniqueKey`: search by key, id or tag",
		},
		{
			Code: 33, Name: "VIEW_MESSAGE_BY_ID", Handler: h.viewMessage,
			Right: requests.AnyAccount.WithNote("Sub or Get on the message's topic"), About: "`queryMsgById`",
		},
	}
}

func (h *Handlers) clusterRequestTypes() []requests.Type {
	return []requests.Type{
		{
			Code: 106, Name: "GET_BROKER_CLUSTER_INFO", Handler: h.clusterInfo,
			Right: requests.AnyAccount, About: "`clusterList`",
		},
		{
			Code: 28, Name: "GET_BROKER_RUNTIME_INFO", Handler: h.runtimeInfo,
			Right: getCluster, About: "`clusterList`, `brokerStatus`",
		},
		{
			Code: 26, Name: "GET_BROKER_CONFIG", Handler: h.brokerConfig,
			Right: getCluster, About: "`getBrokerConfig`, `exportConfigs`",
		},
		{
			Code: 319, Name: "GET_NAMESRV_CONFIG", Handler: h.nameServerConfig,
			Right: getCluster, About: "`getNamesrvConfig`",
		},
		{
			Code: 317, Name: "GET_BROKER_CONSUME_STATS", Handler: h.brokerConsumeStats,
			Right: getCluster, About: "`brokerConsumeStats`: get every consumer group's offsets and lag",
		},
		{Code: 907, Name: "GET_BROKER_HA_STATUS", Handler: h.haStatus, About: "`haStatus`", Right: getCluster},
		{
			Code: 315, Name: "VIEW_BROKER_STATS_DATA", Handler: h.brokerStatsData,
			Right: getCluster, About: "`statsAll`: get message rates",
		},
		{
			Code: 101, Name: "GET_KV_CONFIG", Handler: h.getOrderConfig, Right: rightOnTopicField("key"),
			About: "`updateOrderConf -m get`, `updateTopic -o -b`: get an ordered topic's write queues",
		},
		{
			Code: 224, Name: "GET_TOPICS_BY_CLUSTER", Handler: h.topicsOfCluster,
			Right: requests.AnyAccount.WithNote(answerIsFiltered), About: "list a cluster's topics",
		},
		{
			Code: 219, Name: "GET_KVLIST_BY_NAMESPACE", Handler: h.listOrderConfigs,
			Right: requests.AnyAccount.WithNote(answerIsFiltered),
			About: "list the ordered topics with their write queues",
		},
	}
}

func (h *Handlers) queryRequestTypes() []requests.Type {
	return []requests.Type{
		{
			Code: 304, Name: "GET_SYSTEM_TOPIC_LIST_FROM_NS", Handler: h.systemTopics,
			Right: requests.AnyAccount, About: "list the system topics for the Dashboard",
		},
		{
			Code: 305, Name: "GET_SYSTEM_TOPIC_LIST_FROM_BROKER", Handler: h.systemTopics,
			Right: requests.AnyAccount, About: "`exportMetadata`",
		},
		{
			Code: 206, Name: "GET_ALL_TOPIC_LIST_FROM_NAMESERVER", Handler: h.topicList,
			Right: requests.AnyAsker.WithNote(answerIsFiltered), About: "`topicList`",
		},
		{
			Code: 21, Name: "GET_ALL_TOPIC_CONFIG", Handler: h.topicTable,
			Right: requests.AnyAccount.WithNote(answerIsFiltered), About: "get the settings of all topics",
		},
		{
			Code: 201, Name: "GET_ALL_SUBSCRIPTIONGROUP_CONFIG", Handler: h.groupTable,
			Right: requests.AnyAccount.WithNote(answerIsFiltered), About: "get the settings of all consumer groups",
		},
		{
			Code: 351, Name: "GET_TOPIC_CONFIG", Handler: h.topicConfig,
			Right: requests.OnTopic(authz.See), About: "get a topic's settings",
		},
		{
			Code: 202, Name: "GET_TOPIC_STATS_INFO", Handler: h.topicStats,
			Right: requests.OnTopic(authz.See), About: "`topicStatus`; queues added at another proxy show within 5 s",
		},
		{
			Code: 208, Name: "GET_CONSUME_STATS", Handler: h.consumeStats,
			Right: requests.OnGroup(authz.See, "consumerGroup").WithNote(answerIsFiltered),
			About: "`consumerProgress`, connectors: get a group's offsets and lag",
		},
		{
			Code: 300, Name: "QUERY_TOPIC_CONSUME_BY_WHO", Handler: h.groupsOfTopic,
			Right: requests.OnTopic(authz.See).WithNote(answerIsFiltered),
			About: "list the groups that have offsets in a topic",
		},
		{
			Code: 203, Name: "GET_CONSUMER_CONNECTION_LIST", Handler: h.consumerConnections,
			Right: requests.OnGroup(authz.See, "consumerGroup").WithNote(answerIsFiltered),
			About: "`consumerConnection`: list a consumer group's members on all proxies",
		},
		{
			Code: 204, Name: "GET_PRODUCER_CONNECTION_LIST", Handler: h.producerConnections,
			Right: getCluster, About: "`producerConnection`: list a group's classic producers on all proxies",
		},
		{
			Code: 328, Name: "GET_ALL_PRODUCER_INFO", Handler: h.allProducers,
			Right: getCluster, About: "`producer`: list all classic producers",
		},
		{
			Code: 307, Name: "GET_CONSUMER_RUNNING_INFO", Handler: h.consumerRunningInfo,
			Right: requests.OnGroup(rights.Get, "consumerGroup").WithNote("any right on its topics"),
			About: "`consumerStatus`",
		},
	}
}

func (h *Handlers) changeRequestTypes() []requests.Type {
	return []requests.Type{
		{
			Code: 17, Name: "UPDATE_AND_CREATE_TOPIC", Handler: h.updateTopic, IsAdminChange: true,
			Right: requests.OnTopic(createOrUpdate).WithNote("Create for a new topic, Update for an existing topic"),
			About: "`updateTopic`", TandemctlCommand: "topic create",
		},
		{
			Code: 215, Name: "DELETE_TOPIC_IN_BROKER", Handler: h.deleteTopic, IsAdminChange: true,
			Right: requests.OnTopic(rights.Delete),
			About: "`deleteTopic`", TandemctlCommand: "topic delete",
		},
		{
			Code: 216, Name: "DELETE_TOPIC_IN_NAMESRV", Handler: h.confirmRouteDeleted, IsAdminChange: true,
			Right: requests.OnTopic(rights.Delete),
			About: "`deleteTopic`; refused while a broker group still has the topic", TandemctlCommand: "topic delete",
		},
		{
			Code: 200, Name: "UPDATE_AND_CREATE_SUBSCRIPTIONGROUP", Handler: h.updateGroup, IsAdminChange: true,
			Right: updateGroupRight,
			About: "`updateSubGroup`", TandemctlCommand: "group create",
		},
		{
			Code: 207, Name: "DELETE_SUBSCRIPTIONGROUP", Handler: h.deleteGroup, IsAdminChange: true,
			Right: requests.OnGroup(rights.Delete, "groupName"),
			About: "`deleteSubGroup`; the offsets stay unless you add `-r true`", TandemctlCommand: "group delete",
		},
		{
			Code: 353, Name: "UPDATE_AND_GET_GROUP_FORBIDDEN", Handler: h.updateGroupForbidden, IsAdminChange: true,
			Right:            requests.OnGroup(rights.Update, "group"),
			About:            "set, lift or show a ban on a group's push consumers reading a topic",
			TandemctlCommand: "group update",
		},
		{
			Code: 222, Name: "INVOKE_BROKER_TO_RESET_OFFSET", Handler: h.resetOffsets, IsAdminChange: true,
			Right: resetRight,
			About: "`resetOffsetByTime`, even while consumers are running", TandemctlCommand: "offset reset",
		},
		{
			Code: 309, Name: "CONSUME_MESSAGE_DIRECTLY", Handler: h.consumeDirectly, IsAdminChange: true,
			Right: requests.OnGroup(rights.Update, "consumerGroup").WithNote("Sub or Get on the message's topic"),
			About: "`queryMsgById -g -d`, or a resend in the Dashboard: hand a message to a classic consumer",
		},
		{
			Code: 323, Name: "RESUME_CHECK_HALF_MESSAGE", Handler: h.resumeHalfMessageCheck, IsAdminChange: true,
			Right: requests.AnyAccount.WithNote("Update on the message's topic"),
			About: "restart the checks of a transaction that Tandem has given up on",
		},
	}
}

func (h *Handlers) accountRequestTypes() []requests.Type {
	return []requests.Type{
		{Code: 3001, Name: "AUTH_CREATE_USER", Handler: h.createUser, Right: superRight, About: "`createUser`"},
		{Code: 3002, Name: "AUTH_UPDATE_USER", Handler: h.updateUser, Right: superRight, About: "`updateUser`"},
		{Code: 3003, Name: "AUTH_DELETE_USER", Handler: h.deleteUser, Right: superRight, About: "`deleteUser`"},
		{Code: 3004, Name: "AUTH_GET_USER", Handler: h.getUser, Right: superRight, About: "`getUser`, no password"},
		{Code: 3005, Name: "AUTH_LIST_USER", Handler: h.listUsers, Right: superRight, About: "`listUser`"},
		{Code: 3006, Name: "AUTH_CREATE_ACL", Handler: h.putACL, Right: superRight, About: "`createAcl`"},
		{Code: 3007, Name: "AUTH_UPDATE_ACL", Handler: h.putACL, Right: superRight, About: "`updateAcl`"},
		{Code: 3008, Name: "AUTH_DELETE_ACL", Handler: h.deleteACL, Right: superRight, About: "`deleteAcl`"},
		{Code: 3009, Name: "AUTH_GET_ACL", Handler: h.getACL, Right: superRight, About: "`getAcl`"},
		{Code: 3010, Name: "AUTH_LIST_ACL", Handler: h.listACLs, Right: superRight, About: "`listAcl`"},
	}
}
