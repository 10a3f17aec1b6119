package mqadmin

import "github.com/tandemlog/tandem/services/proxy/internal/classic/requests"

// This file has the requests that the proxy refuses, each with what an operator does in its place.

const (
	adviceEditConfig = "edit the configuration files, and restart the nodes in turn " +
		"with `tandemctl status --wait` in between"
	adviceRetention = "retention does that by itself; lower `fileReservedTime`, and see the disks in `tandemctl status`"
	adviceGRPC      = "use a gRPC consumer, which shares messages as POP does; `tandemctl group describe` shows its state"
	adviceColdReads = "set `slaveReadEnable` for old messages, or give the reader a quota with `tandemctl account update`"
	// Tools ask for the controller's leader before most of its commands, so this text has to serve them all.
	adviceNoController = "Tandem has no controller: `tandemctl status` shows the master and the slaves in sync, " +
		"`tandemctl promote` changes the master, and the key `nodes` lists the members"
)

func unsupported(code int32, name, about, replacement string) requests.Type {
	return requests.Type{
		Code: code, Name: name, About: about, UnsupportedAdvice: replacement, Right: requests.AnyAccount,
	}
}

func unsupportedRequestTypes() []requests.Type {
	return []requests.Type{
		unsupported(18, "UPDATE_AND_CREATE_TOPIC_LIST", "`updateTopicList`",
			"use `updateTopic` for each topic, or `tandemctl config import`"),
		unsupported(225, "UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST", "`updateSubGroupList`",
			"use `updateSubGroup` for each group, or `tandemctl config import`"),
		unsupported(43, "GET_ALL_CONSUMER_OFFSET", "get all consumer offsets", "use `tandemctl config export`"),
		unsupported(50, "UPDATE_AND_CREATE_ACL_CONFIG", "`updateAclConfig`",
			"use `tandemctl account create` and `tandemctl rights grant`"),
		unsupported(51, "DELETE_ACL_CONFIG", "`deleteAclConfig`", "use `tandemctl account delete`"),
		unsupported(52, "GET_BROKER_CLUSTER_ACL_INFO", "`clusterAclConfigVersion`", "use `tandemctl rights status`"),
		unsupported(53, "UPDATE_GLOBAL_WHITE_ADDRS_CONFIG", "`updateGlobalWhiteAddr`",
			"every client needs an account; use `tandemctl account create`"),
		unsupported(54, "GET_BROKER_CLUSTER_ACL_CONFIG", "`getAclConfig`", "use `tandemctl rights list`"),
		unsupported(223, "INVOKE_BROKER_TO_GET_CONSUMER_STATUS", "`getConsumeStatus` of the admin library",
			"use `consumerStatus`, which shows the offsets in each client, or `tandemctl offset lag`"),
		unsupported(306, "CLEAN_EXPIRED_CONSUMEQUEUE", "`cleanExpiredCQ`", adviceRetention),
		unsupported(329, "DELETE_EXPIRED_COMMITLOG", "`deleteExpiredCommitLog`", adviceRetention),
		unsupported(316, "CLEAN_UNUSED_TOPIC", "`cleanUnusedTopic`",
			"use `tandemctl topic delete`; retention then removes the messages"),
		unsupported(318, "UPDATE_NAMESRV_CONFIG", "`updateNamesrvConfig`", adviceEditConfig),
		unsupported(321, "QUERY_CONSUME_QUEUE", "`queryCq`", "use `tandemctl queues` and `tandemctl get`"),
		unsupported(354, "CHECK_ROCKSDB_CQ_WRITE_PROGRESS", "`checkRocksdbCqWriteProgress`",
			"Tandem has no RocksDB; `tandemctl status` reports an index that is behind"),
		unsupported(355, "EXPORT_ROCKSDB_CONFIG_TO_JSON", "`rocksDBConfigToJson`", "use `tandemctl config export`"),
		unsupported(401, "SET_MESSAGE_REQUEST_MODE", "`setConsumeMode`", adviceGRPC),
		unsupported(200050, "POP_MESSAGE", "POP consumption", adviceGRPC),
		unsupported(200056, "POP_ROLLBACK", "`exportPopRecord`", "use `tandemctl group describe`"),
		unsupported(513, "UPDATE_AND_CREATE_STATIC_TOPIC", "`updateStaticTopic`, `remappingStaticTopic`",
			"Tandem has no static topics; use `tandemctl topic create --order`"),
		unsupported(902, "ADD_BROKER", "`addBroker`",
			"start a further `broker` process, and check it with `tandemctl status`"),
		unsupported(903, "REMOVE_BROKER", "`removeBroker`",
			"stop the node's process; for a whole broker group, first use `tandemctl retire`"),
		unsupported(908, "RESET_MASTER_FLUSH_OFFSET", "`resetMasterFlushOffset`",
			"nodes align their logs by themselves; `tandemctl verify` compares them"),
		unsupported(1002, "CONTROLLER_ELECT_MASTER", "`electMaster`", "use `tandemctl promote`"),
		unsupported(1005, "CONTROLLER_GET_METADATA_INFO", "`getControllerMetaData`, and the first step of other commands",
			adviceNoController),
		unsupported(1006, "CONTROLLER_GET_SYNC_STATE_DATA", "`getSyncStateSet`",
			"use `haStatus` or `tandemctl status`"),
		unsupported(1007, "GET_BROKER_EPOCH_CACHE", "`getBrokerEpoch`", "use `tandemctl status`"),
		unsupported(1009, "UPDATE_CONTROLLER_CONFIG", "`updateControllerConfig`", adviceEditConfig),
		unsupported(1010, "GET_CONTROLLER_CONFIG", "`getControllerConfig`", adviceNoController),
		unsupported(1011, "CLEAN_BROKER_DATA", "`cleanBrokerMetadata`", adviceNoController),
		unsupported(2001, "UPDATE_COLD_DATA_FLOW_CTR_CONFIG", "`updateColdDataFlowCtrGroupConfig`", adviceColdReads),
		unsupported(2002, "REMOVE_COLD_DATA_FLOW_CTR_CONFIG", "`removeColdDataFlowCtrGroupConfig`", adviceColdReads),
		unsupported(2003, "GET_COLD_DATA_FLOW_CTR_INFO", "`getColdDataFlowCtrInfo`", adviceColdReads),
		unsupported(2004, "SET_COMMITLOG_READ_MODE", "`setCommitLogReadAheadMode`", adviceColdReads),
		unsupported(5001, "SWITCH_TIMER_ENGINE", "`switchTimerEngine`",
			"Tandem has one timer engine, which is always on; `tandemctl status` reports its faults"),
		unsupported(200079, "TRIGGER_LITE_DISPATCH", "`triggerLiteDispatch`",
			"Tandem has no dispatch to trigger; `tandemctl group describe` says why a lite topic waits"),
	}
}
