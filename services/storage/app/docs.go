package app

import (
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
)

// docs describe the keys, for -print-config and the reference page. Run `make reference` after a change.
var docs = groupKeys.WithDocs(authz.WithDocs(grpcx.WithTLSDocs(map[string]string{
	"brokerClusterName": "The name of the cluster. It is the same on all nodes, and may have letters, digits and " +
		"the characters `-_.%|`.",
	"brokerName": "The name of the broker group. It is the same on the master and its slaves, and may have " +
		"letters, digits and the characters `-_.%|`.",
	"brokerId": "The number of this node, which is unique within its broker group. A node that starts as a slave " +
		"can have 0 only if you set this key and `ha.peers`.",
	"brokerRole": "The role at the first start: ASYNC_MASTER, SYNC_MASTER or SLAVE. If it is empty, the node starts " +
		"as a master with `ha.masterRole`. Later, the last failover or promotion decides whether the node is the " +
		"master. With WITNESS, the process stores no messages and only serves as the witness of pairs.",
	"brokerIP1": "The IP address that this node writes into stored messages and their ids. If it is empty, the " +
		"node uses the address of `advertise`, or else an address of its machine.",
	"storePathRootDir": "The data directory, which holds the commit log, the queues and the state of this node.",
	"listen":           "The address of the storage's gRPC port, which other nodes, proxies and tandemctl use.",
	"haListen":         "The address of the port from which slaves copy the commit log.",
	"advertise":        "The address at which other nodes reach the gRPC port. If it is empty, `listen` is used.",
	"haAdvertise":      "The address at which slaves reach the replication port. If it is empty, `haListen` is used.",
	"mappedFileSizeCommitLog": "The size of each file of the commit log. With 0, the node uses the size of its " +
		"existing files or of the master's files, or else 1GiB. A size that differs from these files is an error.",
	"mappedFileSizeConsumeQueue": "The size of each file of a queue, which must be a multiple of 20 bytes. With 0, " +
		"the node uses the size of its existing files, or else RocketMQ's default.",
	"flushDiskType": "With SYNC_FLUSH, a send is confirmed after its message is on the disk. With ASYNC_FLUSH, it " +
		"is confirmed while the message is still in the page cache, so a loss of power can lose the last confirmed " +
		"messages.",
	"flushIntervalCommitLog": "How often a node with ASYNC_FLUSH checks whether it has enough new data to flush.",
	"flushCommitLogLeastPages": "How many pages of 4KiB must be new before a node with ASYNC_FLUSH flushes them at " +
		"such a check.",
	"flushCommitLogThoroughInterval": "The time after which a node with ASYNC_FLUSH flushes new data, however " +
		"little it is.",
	"syncFlushTimeout": "How long a send waits for the disk with SYNC_FLUSH. After that time it is answered with " +
		"FLUSH_DISK_TIMEOUT.",
	"maxUnflushedTime": "How much of its disk's work a node may leave unflushed, from 100ms to 1m. Beyond that, a " +
		"master delays or refuses sends, and a slave copies no faster than its disk writes. With 0, the page cache " +
		"absorbs bursts. With SYNC_FLUSH, the bound is always 300ms or less.",
	"fileReservedTime": "How long messages are kept, such as 72h or 3d. Older files of the commit log expire and " +
		"are deleted once the consumer groups have read them. With 0, no file expires.",
	"strictRetention": "Deletes expired messages from the commit log and the archive even if a consumer group has " +
		"yet to read them, if they are dead letters, or if they have just been restored. Set it if you must erase " +
		"data after `fileReservedTime`.",
	"deleteWhen": "The hours of the day in which expired files are deleted, in local time, such as \"04;16\". If " +
		"it is empty, they are deleted at any hour. It needs `fileReservedTime`.",
	"diskMaxUsedSpaceRatio": "When more than this percentage of the disk is used, expired files are deleted also " +
		"outside the hours of `deleteWhen`. The range is 10 to 95, and 0 turns the rule off.",
	"diskSpaceCleanForciblyRatio": "When more than this percentage of the disk is used, the oldest files are " +
		"deleted even if they have not expired. The range is 30 to 95, and 0 turns the rule off.",
	"maxLogSize": "When the commit log is larger than this, its oldest files are deleted even if they have not " +
		"expired. The size must hold at least two files. 0 turns the rule off.",
	"cleanResourceInterval": "How often the node looks for files to delete. The range is 1ms to 30m.",
	"archive.url": "Where the broker group archives its messages, topics, consumer groups, offsets and accounts: a " +
		"directory that all nodes have mounted, or an S3-compatible bucket as s3://BUCKET/PREFIX, with options " +
		"such as ?endpoint=https://HOST&region=NAME. If it is empty, nothing is archived.",
	"archive.credentialsFile": "A file that sets AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY for the bucket. If " +
		"the key is empty, the node uses the environment variables of these names.",
	"archive.interval": "How often the master uploads new messages. The loss of all nodes loses the messages of " +
		"about this time. The range is 100ms to 10m.",
	"archive.keep": "How long the archive keeps messages, such as 365d, unless their topic has its own retention. " +
		"It also keeps what a restore within " +
		"`archive.restoreWindow` needs. With 0, `fileReservedTime` applies, and if that is 0 too, no message expires.",
	"archive.restoreWindow": "How far back in time a restore can go, such as 7d. The minimum is 1h.",
	"archive.backlogRate": "How much of a backlog the master uploads in a second, such as after the archive was " +
		"turned on or could not be reached. New messages do not count against it. 0 means no limit.",
	"maxMessageSize": "The largest message body that the storage accepts.",
	"defaultTopicQueueNums": "The number of queues of a topic that a send creates. A storage without config sync " +
		"gives every topic this many queues.",
	"autoCreateTopicEnable": "If true, a send to an unknown topic creates the topic, and otherwise the send is " +
		"refused. This applies to tandemctl and Tandem's Go client. For RocketMQ's clients, the proxy has a setting " +
		"of the same name.",
	"messageDelayLevel": "The delays of the delay levels 1, 2, 3 and so on, separated by spaces.",
	"enabledAppendPropCRC": "If true, each stored message has a checksum of all its bytes, in the property " +
		"`__CRC32#`. RocketMQ reads this checksum from version 5.2 on.",
	"enableLmq": "If true, a message also enters the light message queues (LMQ) that its property " +
		"INNER_MULTI_DISPATCH names.",
	"maxLiteTopics": "The largest number of lite topics in the broker group. Beyond it, the first message of a new " +
		"lite topic is refused. Each lite topic takes up to 1 KiB of memory.",
	"maxLiteTopicFiles": "Up to this number of lite topics, a clean stop writes RocketMQ's queue files for them, " +
		"12 KiB each. Only a RocketMQ broker that gets the data directory needs these files.",
	"timerMaxDelaySec": "How far in the future the delivery time of a message may be, in seconds. The maximum is " +
		"40 days.",
	"mappedFileSizeTimerLog": "The size of the files in timerlog/, which Tandem writes so that RocketMQ can take " +
		"the data directory back. With 0, the node uses the size of the files that RocketMQ left, or else 100MiB.",
	"transactionTimeOut": "How long a transaction may stay open before the broker first asks a producer for its " +
		"outcome.",
	"transactionCheckInterval": "How long the broker waits before it asks again for the outcome of an open " +
		"transaction.",
	"transactionCheckMax": "How many times the broker asks producers for the outcome of a transaction. After that, " +
		"the message goes to the topic TRANS_CHECK_MAX_TIME_TOPIC. With 0, the broker never gives up, and after 15 " +
		"checks it asks at growing intervals of up to an hour.",
	"dedupMemory": "The memory for the deduplication windows of all topics. Each message in a window takes 30 " +
		"bytes, and windows get shorter when the memory is used up. 0 means 384MiB, but at most one eighth of the " +
		"memory of the machine or container.",
	"messageIndexEnable": "Whether the node builds the index for searches by message key: true, false or auto. " +
		"With auto, it builds the index after the first search, or if the data directory already has one.",
	"maxHashSlotNum": "The number of hash slots in each file of the message key index. A slot takes 4 bytes of " +
		"memory. With 0, the node uses the number in its existing files, or else 5000000. A change rebuilds the " +
		"index.",
	"maxIndexNum": "The number of message keys in each file of the message key index. With 0, the node uses the " +
		"number in its existing files, or else 20000000. A change rebuilds the index.",
	"slaveReadEnable": "If true, the master sends consumers that read old messages to a slave, so that these reads " +
		"do not slow down sends. Slaves serve reads whatever the value is.",
	"accessMessageInMemoryMaxRatio": "Defines old messages for `slaveReadEnable`. A message is old when the commit " +
		"log after it is larger than this percentage of the memory of the machine or container.",
	"haSendHeartbeatInterval": "How often a heartbeat is sent on an idle replication connection.",
	"haHousekeepingInterval": "How long a replication connection may be silent before it is closed. It must be " +
		"longer than `haSendHeartbeatInterval`.",
	"haTransferBatchSize":  "The most data that the master sends to a RocketMQ slave in one frame.",
	"haSlaveFallbehindMax": "How far a slave may be behind the master and still count as in sync.",
	"haFlowControlEnable": "If true, the master limits the rate to each slave or standby that is at least " +
		"`haSlaveFallbehindMax` behind. A slave that is needed to confirm sends is not limited.",
	"maxHaTransferByteInSecond": "The most data that a lagging slave gets in a second with `haFlowControlEnable`. It " +
		"must exceed the rate at which the commit log grows, or the slave never catches up.",
	"slaveTimeout": "How long a send waits for slaves to confirm it. After that time it is answered with " +
		"FLUSH_SLAVE_TIMEOUT.",
	"readyOnlyInSync": "If true, a slave reports that it is ready (/readyz) only while it has caught up with the " +
		"master. Otherwise it is ready as soon as it is connected to the master.",
	"ha.peers": "The gRPC addresses of all storages of the broker group. This node's entry must be written exactly " +
		"as its `advertise` is. A slave that is not listed gets the messages, but does not count as a copy. If the " +
		"list is empty, the node is alone.",
	"ha.masterRole": "The role that a node takes when it becomes the master: SYNC_MASTER or ASYNC_MASTER. " +
		"If it is empty, a master's role in `brokerRole` counts. Without one, it is SYNC_MASTER if `ha.peers` " +
		"names another node, and otherwise ASYNC_MASTER.",
	"ha.required": "How many slaves must have a message before a SYNC_MASTER confirms the send. With automatic " +
		"failover, this is also how many nodes may fail at a time, and it must be less than half of the nodes, " +
		"except in a pair with a witness. With 0, it follows the number of nodes: it is 1 for up to four nodes, " +
		"2 for five or six, 3 for seven or eight, and so on.",
	"ha.refuseWithoutReplicas": "If true, the master refuses sends while fewer than `ha.required` slaves are in " +
		"sync. The master of a pair with a witness then never confirms a send alone.",
	"ha.failover": "If true, the nodes elect a new master when the master fails. This needs SYNC_MASTER, and " +
		"either three or more nodes or a witness.",
	"ha.standby": "The gRPC address of the broker group's standby, as a list with one entry. Set it on the nodes and " +
		"on the standby, and leave the standby out of `ha.peers`. The standby ignores the keys about roles and " +
		"failover, and its `brokerId` is 1000 unless you set one.",
	"ha.drill": "Starts the standby for a drill: it has no contact with its broker group, and only reads the " +
		"archive. Afterwards its data directory must be emptied.",
	"ha.witness": "The gRPC address of the witness of a pair. The witness is a process with the role WITNESS, or a " +
		"node of another broker group. Setting it turns `ha.failover` on.",
	"ha.failoverTimeout": "How long the master may be silent before the other nodes replace it. The range is 500ms " +
		"to 5m. Choose a value above the longest pause that should not cause a failover.",
	"ha.configSyncTimeout": "How long the master's config sync node may be down before the master hands its role " +
		"to a slave. The range is 1s to 24h. Choose a value above the time that a restart of config sync takes.",
	"ha.priority": "How much this node is preferred in an election, from 0 to 100. Among slaves whose commit logs " +
		"are nearly equal, the highest priority wins. A node with 0 is never elected.",
	"ha.startWait": "How long a starting ASYNC_MASTER waits for the other nodes of its broker group to answer.",
	"ha.rollbackKeep": "How much data the directory rollback/ may hold. A former master saves there the messages " +
		"that it must remove to follow the new master. If they do not fit, the node does not follow and reports " +
		"ROLLBACK_FULL.",
	"ha.frameSize": "The most data that the master sends to a Tandem slave in one frame.",
	"ha.maxSlaves": "How many slaves may copy from this node at a time.",
	"ha.legacySlaves": "If true, RocketMQ's own slaves may copy the commit log from this node. They do not log in, " +
		"so `ha.legacyPeers` must list them.",
	"ha.legacyPeers": "The IP addresses from which RocketMQ's slaves may connect. If the list is empty, none " +
		"may.",
	"ha.startFrom": "Whether an empty RocketMQ slave starts to copy at the first or at the last file of the commit " +
		"log. The values are first and last.",
	"ha.congestionControl": "The TCP congestion control algorithm for replication connections, such as bbr. If it " +
		"is empty, the system's default is used.",
	"ha.tls": "Whether replication between Tandem nodes uses TLS, with the certificate in `tls.certFile`. The " +
		"values are off, prefer and require. With prefer, a connection uses TLS if both nodes can.",
	"master.address": "Makes a slave follow one fixed node, given by its gRPC address. With `master.legacy`, it is " +
		"the replication (HA) address of a RocketMQ broker. If it is empty, the slave follows the current master " +
		"among `ha.peers`.",
	"master.legacy": "Set it to true if `master.address` names a RocketMQ broker.",
	"master.firstOffset": "The offset at which the commit log of that RocketMQ broker begins, if you know that the " +
		"broker has deleted its oldest files.",
	"allowDataLoss": "If true, a master starts with its own commit log even if that may lose confirmed messages. A " +
		"slave then removes messages that do not fit into `ha.rollbackKeep` without saving them. Set it for one " +
		"start only.",
	"configsync.address": "The gRPC address of the config sync node that runs beside this storage. If it is empty, " +
		"the storage has no list of topics, and accepts every valid topic name.",
	"maxReplySize": "The largest gRPC response that the storage sends. With 0, the limit is large enough for the " +
		"largest message.",
})))

// rocketMQ are keys of broker.conf that a storage does not have, and what takes their place.
var rocketMQ = map[string]string{
	"cleanFileForciblyEnable":     "leave it out: diskSpaceCleanForciblyRatio turns that on, and is off unless it is set",
	"diskSpaceWarningLevelRatio":  "leave it out: puts answer DISK_FULL when the disk has no room for the next file",
	"storePathCommitLog":          "leave it out where it is commitlog/ below storePathRootDir; else link that to the broker's folder first: `ln -s FOLDER commitlog`, or move its files there",
	"storePathConsumeQueue":       "leave it out: the queues are built in consumequeue/ below storePathRootDir; where the broker had them elsewhere it must read them there when it has the folder back",
	"storePathDLedgerCommitLog":   noDLedger,
	"enableDLegerCommitLog":       noDLedger,
	"storeType":                   "leave it out where it is default; the folder of a broker with defaultRocksDB is refused, `storage check` says what to do",
	"timerWheelEnable":            "leave it out: timed messages are always delivered",
	"recallMessageEnable":         "leave it out: timed messages can always be recalled",
	"enableMultiDispatch":         "leave it out: enableLmq is enough",
	"enableControllerMode":        "leave it out: the storages of a group need no controller, see ha.peers",
	"namesrvAddr":                 "leave it out: a storage registers with no name server; the config sync service does, see its remoting.nameServers",
	"listenPort":                  "write listen: HOST:PORT, the address of gRPC",
	"haListenPort":                "write haListen: HOST:PORT",
	"haMasterAddress":             "write master: {address: HOST:PORT, legacy: true}, the raw (HA) address of the RocketMQ master",
	"inSyncReplicas":              "write ha: {required: N}, the number of slaves without the master; for 0, ASYNC_MASTER",
	"brokerIP2":                   "write haAdvertise: HOST:PORT",
	"autoCreateSubscriptionGroup": "leave it out: groups are kept by the config sync service",
}

const noDLedger = "leave it out, and make a new folder from a log in DLedger with `storage import-dledger`"
