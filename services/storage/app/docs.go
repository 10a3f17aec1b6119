package app

import (
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
)

// docs say in one line what each key of the config means; -print-config prints them.
var docs = authz.WithDocs(map[string]string{
	"brokerClusterName": "cluster of this broker; the same on all its nodes; letters, digits and -_.%|",
	"brokerName":        "name of this broker; the same on the master and its slaves; letters, digits and -_.%|",
	"brokerId":          "of this node, unlike that of any other of the broker; a SLAVE's is not 0",
	"brokerRole":        "ASYNC_MASTER, SYNC_MASTER or SLAVE at the first start; after it the saved role holds, which promote and demote change. WITNESS: no log, only a witness of pairs",
	"brokerIP1":         "IP address of this store in records and message ids; empty: that of advertise, a name looked up once, else one of this machine",
	"storePathRootDir":  "folder of the log, the queues and this node's state",

	"listen":      "address of gRPC: clients, other nodes, tandemctl",
	"haListen":    "address of the raw stream to slaves",
	"advertise":   "how other nodes reach listen; empty: listen",
	"haAdvertise": "how slaves reach haListen; empty: haListen",

	"mappedFileSizeCommitLog":    "length of each file of the log; 0: that of the files or of the master's, else 1GiB. Another size than theirs is an error",
	"mappedFileSizeConsumeQueue": "length of each file of a queue, a multiple of 20; 0: that of the files, else RocketMQ's",

	"flushDiskType":                  "SYNC_FLUSH: PUT_OK means on the disk; ASYNC_FLUSH: in the page cache, on the disk soon",
	"flushIntervalCommitLog":         "ASYNC_FLUSH: time between two looks at what is to be flushed",
	"flushCommitLogLeastPages":       "ASYNC_FLUSH: pages of 4KiB that are worth a flush",
	"flushCommitLogThoroughInterval": "ASYNC_FLUSH: time after which any byte is flushed",
	"syncFlushTimeout":               "SYNC_FLUSH: longest wait of a put, then FLUSH_DISK_TIMEOUT",

	"timerMaxDelaySec":         "how far ahead the time of a message may be, seconds; 40 days at most",
	"mappedFileSizeTimerLog":   "length of the files in timerlog/, written for RocketMQ; 0: as the broker left them, else 100MiB",
	"transactionTimeOut":       "time from a half message to the first check of its transaction",
	"transactionCheckInterval": "time between two checks of an open transaction",
	"transactionCheckMax":      "checks that producers get before a transaction is given up",

	"fileReservedTime":            "age at which a file of the log expires, hours or with a unit, such as 72h; 0: never",
	"deleteWhen":                  "local hours in which expired files are removed, such as 04;16; empty: all",
	"diskMaxUsedSpaceRatio":       "percent of the disk above which expired files are removed in any hour; 0: off",
	"diskSpaceCleanForciblyRatio": "percent of the disk above which the oldest files are removed, expired or not; 0: off",
	"maxLogSize":                  "size of the log above which its oldest files are removed, expired or not; 0: off",
	"cleanResourceInterval":       "time between two looks for files to remove",

	"maxMessageSize":        "largest body of a message",
	"defaultTopicQueueNums": "queues of a topic that a put creates, and of every topic without a topic table",
	"autoCreateTopicEnable": "a put to a topic that is not in the topic table creates it; else it is refused",
	"messageDelayLevel":     "delays of the levels 1, 2, ... of delayed messages; the same on all nodes",
	"enabledAppendPropCRC":  "records carry a checksum of all their bytes (__CRC32#), which RocketMQ reads from 5.2 on",
	"enableLmq":             "a put enters the light queues (%LMQ%) that its property INNER_MULTI_DISPATCH names",

	"dedupMemory": "memory for the topics with a dedup.window, 30 bytes a message; 0: 384MiB, " +
		"at most an eighth of the machine's or container's",

	"slaveReadEnable":               "as master, send readers of old messages to a slave; slaves serve reads in any case",
	"accessMessageInMemoryMaxRatio": "a message is old when more log follows it than this percentage of the memory",

	"messageIndexEnable": "build the key index: true, false, or auto: once the folder has one or a search asks for it",
	"maxHashSlotNum":     "slots of an index file, 4 bytes of memory each; 0: as the files, else 5000000",
	"maxIndexNum":        "keys in an index file; 0: as the files, else 20000000. A change of either rebuilds the index",

	"haSendHeartbeatInterval": "time between two signs of life on a link without records",
	"haHousekeepingInterval":  "silence after which a link is given up; above haSendHeartbeatInterval",
	"haTransferBatchSize":     "largest piece sent to a RocketMQ slave at once",
	"haSlaveFallbehindMax":    "bytes that a slave may lack and still count as in sync",
	"slaveTimeout":            "longest wait of a put for slaves, then FLUSH_SLAVE_TIMEOUT",
	"readyOnlyInSync":         "a slave is ready (/readyz) only while it is complete and in sync; else as soon as it has a link",

	"ha.peers":                 "gRPC addresses of all nodes of the group, each once and this one's advertise word for word; other slaves confirm no puts; empty: it is alone",
	"ha.masterRole":            "what a node of this group becomes when it is promoted, SYNC_MASTER or ASYNC_MASTER; the same on all",
	"ha.required":              "slaves that must confirm a put for PUT_OK on a SYNC_MASTER; the same on all nodes",
	"ha.refuseWithoutReplicas": "refuse puts while fewer than ha.required slaves are in sync",
	"ha.failover":              "the nodes elect a new master by themselves; needs SYNC_MASTER, and 3 ha.peers or more or ha.witness; the same on all nodes",
	"ha.witness":               "gRPC address of a storage or broker outside of this pair, which lets two nodes fail over; it turns ha.failover on",
	"ha.failoverTimeout":       "how long a master may be silent before it is replaced, 500ms to 5m; the same on all nodes",
	"ha.configSyncTimeout":     "how long the master's config sync node may be away before the master hands over, 1s to 24h",
	"ha.priority":              "0 to 100: of slaves with nearly equal logs the highest is elected; 0 never is",
	"ha.startWait":             "how long a starting ASYNC_MASTER waits for its peers",
	"ha.rollbackKeep":          "bytes truncated from the log that may be kept under rollback/",
	"ha.frameSize":             "largest piece sent to a Tandem slave at once",
	"ha.maxSlaves":             "slaves served at a time",
	"ha.legacySlaves":          "serve plain RocketMQ slaves",
	"ha.legacyPeers":           "IP addresses that these may come from; empty: any",
	"ha.tls":                   "TLS on raw links with other Tandem storages, with the files of tls: off, prefer (where both ends can) or require",
	"ha.startFrom":             "where an empty RocketMQ slave starts: first or last file",
	"ha.congestionControl":     "the kernel's congestion control for links, as bbr; empty: the system's",

	"master.address":     "of a SLAVE: gRPC address of the storage to follow, or with master.legacy the raw (HA) address of a RocketMQ broker; empty: the writable master among ha.peers",
	"master.legacy":      "the master is a RocketMQ broker",
	"master.firstOffset": "first offset of that broker's log where it is known to be later than 0",
	"allowDataLoss":      "an operator's word that what would have to be lost may be: a slave truncates what cannot be kept, a master goes on with its own log",

	"configsync.address": "gRPC address of this node's config sync service; empty: none, every legal topic can be used",

	"tls.certFile":          "certificate (PEM) of the gRPC port; empty: no TLS",
	"tls.keyFile":           "its private key (PEM)",
	"tls.caFile":            "authorities (PEM) that other nodes' and clients' certificates are checked with; empty: the system's",
	"tls.requireClientCert": "refuse gRPC clients without a certificate of tls.caFile",
	"tls.mode":              grpcx.TLSModeDoc,
	"maxReplySize":          "largest reply of gRPC; 0: what the largest message needs",
})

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
