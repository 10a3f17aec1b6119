package app

import "slices"

// sameInStorage are the keys of broker.conf that the storage has with the same name and unit.
var sameInStorage = []string{
	"flushDiskType", "flushCommitLogLeastPages", "mappedFileSizeCommitLog", "mappedFileSizeTimerLog", "maxMessageSize",
	"defaultTopicQueueNums", "autoCreateTopicEnable", "messageDelayLevel", "enabledAppendPropCRC", "enableLmq",
	"timerMaxDelaySec", "transactionCheckMax", "messageIndexEnable", "maxHashSlotNum", "maxIndexNum", "slaveReadEnable",
	"accessMessageInMemoryMaxRatio", "haTransferBatchSize", "haSlaveFallbehindMax", "haFlowControlEnable",
	"maxHaTransferByteInSecond",
}

// millisInStorage are those that broker.conf has in milliseconds, and the storage as durations.
var millisInStorage = []string{
	"flushIntervalCommitLog", "flushCommitLogThoroughInterval", "syncFlushTimeout", "slaveTimeout",
	"haSendHeartbeatInterval", "haHousekeepingInterval", "cleanResourceInterval", "transactionTimeOut",
	"transactionCheckInterval",
}

// renamed are the keys of broker.conf that only have another name.
var renamed = map[string]string{
	"haMaxGapNotInSync":           "storage.haSlaveFallbehindMax",
	"autoCreateSubscriptionGroup": "proxy.autoCreateSubscriptionGroup",
}

// refusal is about a key of broker.conf that protects access or data, and that a broker cannot honour.
type refusal struct {
	harmless    []string // the values that ask for nothing, besides the empty one
	why, remedy string
}

// anyHosts stands for the nodes of a group in a remedy.
const anyHosts = "HOST,HOST,HOST"

// Reasons and remedies that several keys have.
const (
	useRights = "replace it by rights.mode=enforce and rights.keyFile, and take the accounts over with `tandemctl rights import`"
	ownRights = "Tandem has other keys for accounts and rights"
	useTLS    = "replace it by proxy.tls.certFile, proxy.tls.keyFile and proxy.allowPlainText=false for clients, " +
		"and by storage.tls.* between the nodes"
	ownTLS  = "Tandem has other keys for TLS"
	rocksDB = "Tandem reads no RocksDB"
	drain   = "stop the consumers, let RocketMQ run for their longest invisible time or retry pause, then remove the key"
	pop     = "messages that RocketMQ has handed out would not be delivered again"
	toFiles = "export the tables with `mqadmin rocksDBConfigToJson`, have RocketMQ write files, then remove the key"
)

// refusals returns all such keys but the folders, whose harmless value depends on storePathRootDir.
func refusals() map[string]refusal {
	off := []string{"false"}
	all := map[string]refusal{
		"aclEnable":             {off, ownRights, useRights},
		"authenticationEnabled": {off, ownRights, useRights},
		"authorizationEnabled":  {off, ownRights, useRights},
		"brokerPermission": {
			[]string{"6", "7"},
			"the permission is saved with the topics of a broker group, not in a file",
			"remove the key, and use `mqadmin updateBrokerConfig` or `tandemctl topic update --perm`",
		},
		"rejectTransactionMessage": {off, "transactional messages cannot be refused", "remove the key to allow them"},

		"useTLS":                      {off, ownTLS, useTLS},
		"tls.enable":                  {off, ownTLS, useTLS},
		"tls.server.mode":             {[]string{"disabled", "permissive"}, ownTLS, useTLS},
		"tls.server.need.client.auth": {[]string{"none"}, ownTLS, useTLS},
		"tls.server.authClient":       {off, ownTLS, useTLS},
		"tls.client.authServer":       {off, ownTLS, useTLS},

		"enableControllerMode": {
			off, "Tandem's nodes elect their master without a controller",
			"remove this key, brokerId and brokerRole, and list the group with its last master first; a pair also needs " +
				"a witness: nodes=" + anyHosts,
		},
		"enableDLegerCommitLog": {
			off, "Tandem has no log in DLedger",
			"make a new storePathRootDir with `broker import-dledger OLD... NEW`, remove this key, brokerId and " +
				"brokerRole, and add these lines, with the node that has the new folder first: nodes=" + anyHosts,
		},
		"duplicationEnable":  {off, "Tandem replicates the log itself", "remove the key, and list the group in nodes"},
		"messageStorePlugIn": {nil, "Tandem reads no tiered store or other plug-in", "remove the key if the local log is enough"},
		"readOnlyCommitLogStorePaths": {
			nil, "the log is in one folder", "move their files to commitlog/ below storePathRootDir, then remove the key",
		},

		"storeType":                  {[]string{"default"}, rocksDB, toFiles},
		"configManagerVersion":       {[]string{"v1"}, rocksDB, toFiles},
		"rocksdbCQDoubleWriteEnable": {off, rocksDB, "run RocketMQ with its queues in files only, then remove the key"},
		"combineCQUseRocksdbForLmq":  {off, rocksDB, "run RocketMQ with its queues in files only, then remove the key"},
		"timerRocksDBEnable":         {off, rocksDB, "let RocketMQ deliver its timed messages, then remove the key"},
		"transRocksDBEnable":         {off, rocksDB, "let RocketMQ end its open transactions, then remove the key"},
		"popConsumerKVServiceEnable": {off, pop, drain},
		"enablePopBufferMerge":       {off, pop, drain},

		"brokerConfigPaths": {nil, "this is the file of a broker container", "start a broker with each file that it names"},
	}
	for _, key := range []string{"keyPath", "keyPassword", "certPath", "trustCertPath"} {
		all["tls.server."+key], all["tls.client."+key] = refusal{nil, ownTLS, useTLS}, refusal{nil, ownTLS, useTLS}
	}
	all["tls.config.file"] = refusal{nil, ownTLS, useTLS}
	for _, key := range []string{"controllerDLegerGroup", "supportActingMaster", "kvConfigPath"} {
		all[key] = refusal{nil, "this is the file of a name server or a controller", "Tandem needs neither: name a broker's file"}
	}
	return all
}

// foreign says what takes the place of RocketMQ's keys in YAML and -set.
func foreign() map[string]string {
	all := map[string]string{
		"brokerId":        "leave it out: the id is the node's place in nodes; or write storage.brokerId",
		"brokerRole":      "leave it out: the first of nodes is the first master; or write storage.brokerRole",
		"listenPort":      "write HOST:PORT in nodes, or storage.listen",
		"bindAddress":     "write storage.listen, as HOST:PORT",
		"haListenPort":    "write storage.haListen, as HOST:PORT",
		"brokerIP2":       "write storage.haAdvertise, as HOST:PORT",
		"haMasterAddress": "list the group in nodes; for a RocketMQ master write storage.master and configsync.master",
		"inSyncReplicas":  "write storage.ha.required, the number of slaves without the master; for 0, ASYNC_MASTER",
		"namesrvAddr":     "leave it out: the proxy's endpoint is the name server of classic clients",
		"grpcServerPort":  "write proxy.listen, as HOST:PORT",

		"flushConsumerOffsetInterval": "write configsync.flushConsumerOffsetInterval, with a unit such as ms",
	}
	for _, key := range slices.Concat(sameInStorage, []string{
		"brokerIP1", "mappedFileSizeConsumeQueue", "deleteWhen", "diskMaxUsedSpaceRatio", "diskSpaceCleanForciblyRatio",
	}) {
		all[key] = "write storage." + key
	}
	for _, key := range millisInStorage {
		all[key] = "write storage." + key + ", with a unit such as ms"
	}
	for key, own := range renamed {
		all[key] = "write " + own
	}
	for key, r := range refusals() {
		all[key] = r.why + ": " + r.remedy
	}
	return all
}
