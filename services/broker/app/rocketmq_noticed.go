package app

import (
	"log/slog"
	"slices"
	"strings"
)

// noticeable is about keys of broker.conf that change what applications see, and that have no effect here.
type noticeable struct {
	// lines are the keys, each with the value that asks for nothing: RocketMQ's default, or what Tandem does. A key
	// without a value is reported with any.
	lines   string
	instead string
}

// noticeables are taken from BrokerConfig and MessageStoreConfig of RocketMQ 4.9 and 5.5. Their other keys are about
// threads, buffers, files and metrics, are translated or refused, or change nothing for RocketMQ's applications either.
var noticeables = []noticeable{
	// Sends.
	{"startAcceptSendRequestTimeStamp=0", "sends are taken from the start on"},
	{"storeReplyMessageEnable=false", "a reply goes to the requester, and is not stored"},
	{"traceOn=true regionId=DefaultRegion", "every answer allows tracing, and names the region DefaultRegion"},
	{"traceTopicEnable=false", "no trace topic is made at the start; create it with `tandemctl topic create`"},
	{
		"clusterTopicEnable=true brokerTopicEnable=true",
		"no topic is made with the cluster's name, and the one with the broker's name is created by its first send",
	},
	{"validateSystemTopicWhenUpdateTopic=true", "the names of system topics are always checked"},
	{"autoMessageVersionOnTopicLen=true", "topic names have RocketMQ's default limits"},
	{"enableMultiDispatch=true", "enableLmq alone decides whether messages enter light queues"},
	{"enableLmqQuota=false maxLmqConsumeQueueNum=20000", "only lite topics have a quota, storage.maxLiteTopics"},
	{"diskSpaceWarningLevelRatio=90", "sends are refused only when the disk is full"},

	// Timed messages.
	{"timerWheelEnable=true timerStopEnqueue=false timerStopDequeue=false", "timed messages are taken and delivered"},
	{"timerPrecisionMs=1000", "timed messages are delivered when they are due"},
	{"timerCongestNumEachSlot=2147483647", "any number of timed messages may be due at one time"},
	{"recallMessageEnable=true allowRecallWhenBrokerNotWriteable=true", "timed messages can always be recalled"},

	// Consumers.
	{"longPollingEnable=true shortPollingTimeMills=1000", "a pull waits as long as its client asks"},
	{"notifyConsumerIdsChangedEnable=true realTimeNotifyConsumerChange=true", "members are notified of changes at once"},
	{"rejectPullConsumerEnable=false litePullMessageEnable=true", "pull consumers of all kinds are served"},
	{
		"disableConsumeIfConsumerReadSlowly=false",
		"a slow group is not disabled; do that with `tandemctl group update --consume-enable=false`",
	},
	{"coldDataFlowControlEnable=false coldCtrStrategyEnable=false", "readers of old messages are not slowed down"},
	{"enablePropertyFilter=true", "SQL92 filters are always allowed"},
	{"filterSupportRetry=false", "a selector is not applied again to the retries of a classic consumer"},
	{"filterServerNums=0", "there are no filter servers, so class filters do not work"},
	{"useServerSideResetOffset=true", "the server resets offsets, and running members follow"},
	{"lockInStrictMode=false", "the master's config sync node alone grants the locks of queues"},
	{"channelExpiredTimeout=120000 subscriptionExpiredTimeout=600000", "silent clients expire after fixed times"},
	{"readUnCommitted=false", "consumers see a message once it is confirmed"},
	{"clearRetryTopicWhenDeleteTopic=true", "`mqadmin deleteTopic` always drops the retries of gRPC consumers"},
	{
		"defaultMessageRequestMode=PULL defaultPopShareQueueNum=-1 serverLoadBalancerEnable=true",
		"classic consumers pull, and each queue has one member",
	},
	{
		"enablePopMessageThreshold=false popInflightMessageThreshold=10000 popPollingSize=1024 maxPopPollingSize=100000",
		"proxy.maxReceives and the coordinator's own limits bound the receives of gRPC consumers",
	},
	{
		"enableRetryTopicV2=false useSeparateRetryQueue=false popResponseReturnActualRetryTopic=false " +
			"popFromRetryProbability=20 skipWhenCKRePutReachMaxTimes=false enableSkipLongAwaitingAck=false",
		"the retries of gRPC consumers stay in their queue, and come when they are due",
	},
	{"initPopOffsetByCheckMsgInMem=true", "the group's attribute consume.from says where a new gRPC group starts"},
	{"priorityOrderAsc=true", "the larger number is always the more urgent priority"},
	{"popFromRetryProbabilityForPriority=0", "a retry keeps its priority"},
	{"enableLiteEventMode=true", "lite consumers are always served"},
	{"maxLiteSubscriptionCount=100000", "a broker group takes 1,000,000 subscriptions to lite topics"},
	{"minLiteTTl=900000", "a lite topic expires after 15 minutes at the earliest"},

	// Searches.
	{"maxMsgsNumBatch=64 defaultQueryMaxNum=32", "a search by key returns as many messages as its client asks for, up to 1,024"},
	{
		"indexRocksDBEnable=false indexFileWriteEnable=true indexFileReadEnable=true",
		"messageIndexEnable alone decides whether keys are indexed",
	},

	// Replication.
	{
		"allAckInSyncStateSet=false enableAutoInSyncReplicas=false minInSyncReplicas=1",
		"a send waits for a fixed number of slaves, storage.ha.required",
	},
	{
		"enableSlaveActingMaster=false enableRemoteEscape=false",
		"without a master, delayed messages and transactions wait; a group with failover elects a new master",
	},
	{
		"preferredLeaderId brokerElectionPriority=2147483647",
		"the node with the highest storage.ha.priority is preferred as master",
	},
	{"asyncLearner=false", "this node may confirm sends; storage.ha.priority=0 keeps it from being elected"},
	{"syncFromLastFile=false", "an empty slave copies the entire log of its master"},

	// Discovery and monitoring.
	{
		"fetchNamesrvAddrByAddressServer=false fetchNameSrvAddrByDnsLookup=false",
		"name servers are known only from namesrvAddr",
	},
	{"metricsExporterType=DISABLE", "metrics are at telemetry.debugListen, and have Tandem's names"},
}

// reportNoticeable warns of each line without effect that applications may notice, and counts it as dealt with.
func (b *brokerConf) reportNoticeable() {
	for _, p := range b.lines {
		if p.Key == "enableMultiDispatch" && !b.c.Storage.EnableLmq { // there are no light queues on either server
			continue
		}
		asks := func(line string) bool {
			key, neutral, _ := strings.Cut(line, "=")
			return key == p.Key && !strings.EqualFold(neutral, p.Value)
		}
		for _, n := range noticeables {
			if !b.used[p.Key] && slices.ContainsFunc(strings.Fields(n.lines), asks) {
				b.used[p.Key] = true
				b.d.Note(slog.LevelWarn, "%s: %s=%.40q has no effect, and applications may notice that: %s", p.Source,
					p.Key, p.Value, n.instead)
			}
		}
	}
}
