package app

import (
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
)

// docs describe the keys, for -print-config and the reference page. Run `make reference` after a change.
var docs = groupKeys.WithDocs(authz.WithDocs(grpcx.WithTLSDocs(map[string]string{
	"brokerClusterName": "The name of the cluster. Use the same value as in this node's storage.",
	"brokerName":        "The name of the broker group. Use the same value as in this node's storage.",

	"brokerId": "The number of this node within its broker group. Use the same value as in this node's storage.",
	"storePathRootDir": "The data directory. Topics, consumer groups and offsets are saved in its subdirectory " +
		"config/, as in RocketMQ. It may be the storage's data directory.",
	"listen":    "The address of config sync's gRPC port, which other nodes, proxies and tandemctl use.",
	"advertise": "The address at which other nodes reach the gRPC port. If it is empty, `listen` is used.",
	"peers": "The gRPC addresses of all config sync nodes of the broker group, including this node's `advertise`. " +
		"If the list is empty, the node is alone.",
	"standby": "The gRPC address of the config sync node of the broker group's standby, as a list with one entry. " +
		"Set it on the nodes and on the standby, and leave the standby out of `peers`.",
	"drill": "Starts the standby's config sync node for a drill, together with its storage. It changes no " +
		"accounts, and registers with no name server. Afterwards its data directory must be emptied.",
	"storage.address": "The gRPC address of this node's storage. The config sync node is the master whenever its " +
		"storage is. If it is empty, `brokerRole` and `epoch` set the role.",
	"storage.interval": "How often the config sync node asks its storage for the role.",
	"storage.timeout": "How long the storage may be silent before the config sync node stops acting as the master. " +
		"It must be longer than `storage.interval`.",
	"master.legacy": "If true, this node copies topics, consumer groups and offsets from the RocketMQ broker at " +
		"`master.address`.",
	"master.address": "The address at which that RocketMQ broker serves clients, usually on port 10911. It needs " +
		"`master.legacy`.",
	"master.takeLowerOffsets": "If true, the node also copies consumer offsets from the RocketMQ broker that are " +
		"lower than its own, as they are after an offset reset. Otherwise it only reports them.",
	"master.credentialsFile": "A YAML file with the accessKey and secretKey of a user of the RocketMQ broker, in " +
		"the format of RocketMQ's tools.yml. If it is empty, requests to that broker are not signed.",
	"master.tls": "If true, the node calls the RocketMQ broker with TLS.",
	"master.tlsCaFile": "The PEM file with the certificate authorities that sign the RocketMQ broker's " +
		"certificate. If it is empty, the system's authorities are used.",
	"remoting.listen": "The address at which RocketMQ's slaves can fetch topics, consumer groups and offsets. The " +
		"node also listens two ports lower, for RocketMQ's VIP channel. If it is empty, both ports stay closed.",
	"remoting.brokerAddr": "The address at which RocketMQ's slaves reach that port. If it is empty, " +
		"`remoting.listen` is used.",
	"remoting.haServerAddr": "The address at which RocketMQ's slaves reach the replication port of this node's " +
		"storage.",
	"remoting.proxyAddr": "The address at which classic clients reach the proxy. If it is set, the master " +
		"registers this address and its topics with `remoting.nameServers`, as a RocketMQ broker does. It cannot be " +
		"combined with `remoting.listen`.",
	"remoting.nameServers": "The RocketMQ name servers with which the master registers. If the list is empty, it " +
		"registers nowhere.",
	"remoting.legacyPeers": "The IP addresses from which RocketMQ's slaves may connect to `remoting.listen`. That " +
		"setting needs at least one.",
	"remoting.maxConnections": "How many connections `remoting.listen` accepts at a time.",
	"remoting.maxFrame": "The largest request or response that the node exchanges with RocketMQ. The range is " +
		"64KiB to 1GiB. By default, RocketMQ accepts at most 16MiB.",
	"brokerRole": "The role of a config sync node that has no `storage.address`: ASYNC_MASTER, SYNC_MASTER or " +
		"SLAVE.",
	"epoch": "The number of the master's term, for a config sync node that has no `storage.address`. Each new " +
		"master needs a higher number than the master before it.",
	"startWait": "How long a new master waits for config sync nodes that do not answer before it accepts changes.",
	"syncInterval": "How often a slave compares its topics, consumer groups and offsets with the master's. Changes " +
		"normally arrive within a second, without this comparison.",
	"syncTimeout": "How long the node waits for another node that has stopped answering a request.",
	"flushConsumerOffsetInterval": "How often changed tables are written to their JSON files, at most 5s. A large " +
		"file waits this time for each 512 KiB of its size, as the journal has all changes. Committed " +
		"offsets reach the journal on the disk within this time or 200ms, whichever is shorter.",
	"maxTopicQueueNums": "The most queues that a topic may have in this broker group. The range is 1 to 65535.",
	"routeGraceTime": "How long proxies still accept sends to a queue after it was closed for writing. Keep it " +
		"above the interval at which clients refresh their routes, which is 30s by default. The maximum is 1h.",
	"liteExpiryMinute": "For tests: how long one minute of the topic attribute lite.topic.expiration lasts. The " +
		"shortest expiry (15 minutes) and the pause between two checks (2 minutes) shrink with it.",
	"enableLmq": "If true, consumer offsets are also saved in the form that a RocketMQ broker with enableLmq " +
		"reads. A data directory that comes from such a broker does not need this setting.",
})))
