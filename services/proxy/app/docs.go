package app

import "github.com/tandemlog/tandem/pkg/grpcx/authz"

// docs describe the keys, for -print-config and the reference page. Run `make reference` after a change.
var docs = groupKeys.WithDocs(authz.WithDocs(map[string]string{
	"listen": "The address to which applications connect. It is the endpoint for RocketMQ's gRPC clients, and the " +
		"name server for its classic clients.",
	"externalListen": "A second address like `listen`, for applications that come through a port mapping. If it is " +
		"set, `classic.advertise` does not apply to the clients of `listen`.",
	"storages": "The gRPC addresses of all storages. With several broker groups, write each entry as " +
		"NAME/host:port, where NAME is the name of the broker group. Use the same list on all proxies.",
	"configsyncs": "The gRPC addresses of all config sync nodes, written like the entries of `storages`.",
	"autoCreateTopicEnable": "If true, a topic is created in every broker group when a client asks for it. The " +
		"topic has the type MIXED, so it accepts all messages except those with a priority or a lite topic.",
	"defaultTopicQueueNums": "The number of queues that an automatically created topic gets in each broker group.",
	"autoCreateSubscriptionGroup": "If true, a consumer group is created when its first consumer asks for " +
		"messages.",
	"enableTopicMessageTypeCheck": "If true, a message is refused if its type differs from the attribute " +
		"message.type of its topic.",
	"maxMessageSize": "The largest message body that the proxy accepts. It must not be above the limit of the " +
		"storages.",
	"maxDelayTime": "How far in the future the delivery time of a message may be. The storages have a limit of " +
		"their own, which applies too.",
	"minInvisibleTime": "The shortest invisible time that a gRPC consumer may ask for when it receives messages.",
	"longPollingTimeout": "How long a request of a gRPC push consumer waits for messages. Closing such a consumer " +
		"can take as long.",
	"maxReceives": "How many receive requests may wait at the config sync nodes at a time. Further requests wait " +
		"behind them in the proxy, where they take less memory.",
	"drainDelay": "How long a stopping proxy keeps serving after it has reported that it is not ready. Set it to " +
		"the time that your load balancer needs to notice. The maximum is one third of the time that the proxy has " +
		"to stop.",
	"adminAPI": "Whether the proxy serves the gRPC admin API to its clients: auto, on or off. With auto, it does if " +
		"it has the cluster key, unless `rights.mode` is off. Without a key, it does if all its client ports are on " +
		"loopback and it has no client certificate and no trusted balancer. With on and without enforced ACLs, every " +
		"client may administer the cluster without credentials, even if the nodes enforce ACLs.",
	"classic.listen": "Further addresses on which the proxy serves classic clients, such as port 9876. An entry of " +
		"the form NAME/host:port serves only the broker group NAME.",
	"classic.advertise": "The broker addresses that classic clients get in their routes, as host:port or " +
		"NAME/host:port. Set it if clients connect through NAT or a load balancer. If it is empty, a client gets an " +
		"IP address on the network at which its connection arrived.",
	"classic.routes": "Which proxy the routes of classic clients name: auto, shared or local. With shared, all " +
		"proxies name the same one to a client, so clients must be able to reach every proxy. With local, this proxy " +
		"names itself. auto means shared, unless a broker group was created by version 0.5.0 or older.",
	"classic.drainTimeout": "How long a stopping proxy with shared routes keeps serving while classic clients may " +
		"still have a route to it. If you set only drainDelay, that value applies here too. The wait ends 10s before " +
		"shutdownTimeout at the latest.",
	"shutdownTimeout": "How long the proxy may take to stop. Unless you set it, it is raised to 10s more than " +
		"classic.drainTimeout, which makes 45s.",
	"classic.clusterName": "The cluster name that classic clients see in routes, that `mqadmin -c` takes, and with " +
		"which the reply topic begins. If it is empty, the proxy takes the nodes' brokerClusterName. Set it if the " +
		"broker groups have different cluster names.",
	"classic.allowAdmin": "If true, every classic client, such as mqadmin, may change topics, consumer groups and " +
		"offsets. While ACLs are enforced, they decide instead.",
	"classic.vipChannel": "If true, the proxy also listens two ports lower, where Java clients up to version 4.5.0 " +
		"send. Port 8079, below 8081, opens at the start. The port below any other one opens when such a client " +
		"first asks for a route.",
	"classic.maxPullMessages": "The most messages in the response to one pull request. RocketMQ calls this setting " +
		"maxTransferCountOnMessageInMemory.",
	"classic.maxPullBytes": "The most bytes in the response to one pull request, unless its first message alone is " +
		"larger. RocketMQ calls this setting maxTransferBytesOnMessageInMemory.",
	"classic.sendMsgTimeout": "The send timeout of your classic producers. The proxy lets a send wait for a " +
		"master, the disk or a slave until shortly before this time is over. An overloaded proxy refuses a send " +
		"that it could not confirm within this time.",
	"allowPlainText": "If true, the proxy accepts connections without TLS as well as connections with TLS. To set " +
		"it to false, you need `tls.certFile`.",
	"tls.certFile": "The PEM file with the certificate that the proxy shows to applications. If it is empty, the " +
		"proxy makes a self-signed certificate at each start.",
	"tls.keyFile": "The PEM file with the private key of `tls.certFile`.",
	"tls.caFile":  "The PEM file with the certificate authorities that sign the certificates of applications.",
	"tls.requireClientCert": "If true, the proxy refuses applications that have no certificate from an authority " +
		"in `tls.caFile`. It needs `allowPlainText` set to false.",
	"brokerTls.enable": "If true, the proxy calls storages and config sync nodes with TLS, even if no certificate " +
		"file is named for these calls.",
	"brokerTls.certFile": "The PEM file with the client certificate that the proxy shows to storages and config " +
		"sync nodes.",
	"brokerTls.keyFile": "The PEM file with the private key of `brokerTls.certFile`.",
	"brokerTls.caFile": "The PEM file with the certificate authorities that sign the certificates of storages and " +
		"config sync nodes. If it is empty, the system's authorities are used.",
	"trustedBalancers": "The IP addresses or CIDR ranges of your load balancers. ACL rules use the client address " +
		"in a PROXY protocol header only if the connection comes from one of them.",
}))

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
