package app

import (
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
)

// docs say in one line what each key of the config means; -print-config prints them.
var docs = authz.WithDocs(map[string]string{
	"brokerClusterName": "cluster of this broker; the same as its storage's",
	"brokerName":        "name of this broker; the same as its storage's",
	"brokerId":          "of this node; the same as its storage's",
	"storePathRootDir":  "folder whose config/ has the tables, as RocketMQ's; it may be the storage's",
	"listen":            "address of gRPC",
	"advertise":         "how other nodes reach listen; empty: listen",
	"peers":             "gRPC addresses of the config sync nodes of the group, this one's advertise included; empty: it is alone",

	"storage.address":  "gRPC address of this node's storage, which has the role; empty: none, then brokerRole and epoch count",
	"storage.interval": "time between two looks at its role",
	"storage.timeout":  "silence of the storage after which a master is none any more",

	"master.legacy":           "follow a RocketMQ broker, as the storage does with its key of the same name",
	"master.address":          "remoting port of that broker, HOST:10911",
	"master.takeLowerOffsets": "take that broker's offsets also where they are lower: it has no word for a reset",
	"master.credentialsFile":  "YAML file with the accessKey and secretKey of a user of that broker, as RocketMQ's tools.yml; empty: requests are not signed",
	"master.tls":              "call that broker by TLS",
	"master.tlsCaFile":        "authorities (PEM) that its certificate is checked with; empty: it is not checked, as by RocketMQ's own clients",

	"remoting.listen":         "address on which RocketMQ's slaves are answered, as is the port two below it; empty: none",
	"remoting.brokerAddr":     "how they reach it; empty: remoting.listen",
	"remoting.haServerAddr":   "how they reach the storage's raw port",
	"remoting.proxyAddr":      "address at which classic clients reach the proxy; the master registers it with its topics, as a broker does; empty: none",
	"remoting.nameServers":    "name servers at which the master registers; empty: none",
	"remoting.legacyPeers":    "IP addresses of the RocketMQ slaves that may connect to remoting.listen; empty: any",
	"remoting.maxConnections": "most connections of RocketMQ's",
	"remoting.maxFrame":       "largest frame either way; RocketMQ takes none above 16MiB unless configured to",

	"brokerRole":                  "without a storage: ASYNC_MASTER, SYNC_MASTER or SLAVE",
	"epoch":                       "without a storage: the epoch of the master; the next master needs a higher one",
	"startWait":                   "how long a new master waits for peers that do not answer",
	"syncInterval":                "time between two rounds of a slave",
	"syncTimeout":                 "longest silence of a node that is asked",
	"flushConsumerOffsetInterval": "gathered offset commits are saved, and RocketMQ's JSON files rewritten, at least that often",
	"maxTopicQueueNums":           "most queues that a topic may have",
	"routeGraceTime":              "proxies store sends by a topic's old route that long; above the clients' interval for routes, 30s",
	"enableLmq":                   "also write the offsets for a RocketMQ broker with enableLmq; a folder that such a broker had needs no key",

	"tls.certFile":          "certificate (PEM) of the gRPC port; empty: no TLS",
	"tls.keyFile":           "its private key (PEM)",
	"tls.caFile":            "authorities (PEM) that other nodes' and clients' certificates are checked with; empty: the system's",
	"tls.requireClientCert": "refuse gRPC clients without a certificate of tls.caFile",
	"tls.mode":              grpcx.TLSModeDoc,
})
