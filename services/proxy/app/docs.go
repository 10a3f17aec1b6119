package app

import "github.com/tandemlog/tandem/pkg/grpcx/authz"

// docs say in one line what each key of the config means; -print-config prints them.
var docs = authz.WithDocs(map[string]string{
	"listen":      "address on this host: the endpoint of RocketMQ's gRPC clients, and the name server of its classic ones",
	"storages":    "gRPC addresses of the storages; of several broker groups: NAME/host:port, the same on all proxies",
	"configsyncs": "gRPC addresses of the config sync nodes, written like those of the storages",

	"autoCreateTopicEnable":       "create a topic that a client asks for, of type MIXED, in every broker group",
	"defaultTopicQueueNums":       "queues of such a topic in each broker group",
	"autoCreateSubscriptionGroup": "create a consumer group at its first receive",
	"enableTopicMessageTypeCheck": "refuse a message whose type is not the attribute message.type of its topic",

	"maxMessageSize":     "largest body; at most maxMessageSize of the storages",
	"maxDelayTime":       "how far ahead a delivery time may be; the storages have a limit of their own",
	"minInvisibleTime":   "shortest invisible time that a receive may ask for",
	"longPollingTimeout": "how long a receive of a push consumer waits for messages; its close() waits as long",
	"maxReceives":        "receives that may wait at a time; more are answered with TOO_MANY_REQUESTS",
	"drainDelay":         "time for which a stopping proxy is not ready and still serves, so that a balancer notices",

	"classic.listen":      "further addresses for classic clients; NAME/host:port serves only that broker group",
	"classic.advertise":   "[NAME/]host:port that their routes name; empty: the address at which the connection arrived",
	"classic.clusterName": "the cluster's name in routes, as `mqadmin -c` takes it",
	"classic.allowAdmin":  "let every client change topics, groups and offsets, as mqadmin does; enforced rights replace it",
	"classic.vipChannel":  "also listen two ports lower, where Java clients up to 4.5.0 send: below 8081, or once one asks",

	"classic.maxPullMessages": "messages in the answer to a pull, at most; RocketMQ's maxTransferCountOnMessageInMemory",
	"classic.maxPullBytes":    "bytes in that answer, unless its first message has more; maxTransferBytesOnMessageInMemory",
	"classic.sendMsgTimeout":  "that of the producers: a send waits for a master, a flush or a slave nearly that long",

	"trustedBalancers": "addresses or CIDR ranges whose PROXY header gives a client's address for the rules of rights",

	"allowPlainText":        "take plain text beside TLS on the port",
	"tls.certFile":          "certificate (PEM) of the port; empty: a self-signed one is made at each start",
	"tls.keyFile":           "its private key (PEM)",
	"tls.caFile":            "authorities (PEM) that clients' certificates are checked with",
	"tls.requireClientCert": "refuse clients without a certificate of tls.caFile; needs allowPlainText: false",
	"brokerTls.enable":      "speak TLS to storages and config sync nodes although no file is named",
	"brokerTls.certFile":    "client certificate (PEM) for them",
	"brokerTls.keyFile":     "its private key (PEM)",
	"brokerTls.caFile":      "authorities (PEM) that their certificates are checked with; empty: the system's",
})

// foreign are keys of RocketMQ's proxy, and what takes their place.
var foreign = map[string]string{
	"grpcServerPort":             "set `listen`",
	"remotingListenPort":         "set `classic.listen`",
	"remotingAccessAddr":         "set `classic.advertise`",
	"namesrvAddr":                "name the nodes in `storages` and `configsyncs`",
	"rocketMQClusterName":        "set `classic.clusterName`; `storages` and `configsyncs` name the nodes",
	"proxyMode":                  "leave it out: the proxy is always a process of its own",
	"useEndpointPortFromRequest": "leave it out: routes always have the endpoints of the request",
	"maxDelayTimeMills":          "set `maxDelayTime`, such as 24h",
	"tlsCertPath":                "set `tls.certFile`",
	"tlsKeyPath":                 "set `tls.keyFile`",
}
