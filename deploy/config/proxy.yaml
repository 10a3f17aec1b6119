# Every key of the program proxy with its default, as `proxy -print-config` prints it.
# Your own file needs only the keys that you change. `make reference` generates this file.
telemetry:
  # Selects where traces and metrics are sent: none, stdout or otlp. The debug port serves /metrics
  # in any case.
  exporter: none
  # Selects where traces are sent: none, stdout or otlp. If it is empty, the variable
  # OTEL_TRACES_EXPORTER decides, and then `telemetry.exporter`.
  tracesExporter: ""
  # Selects where metrics are pushed: none or otlp. If it is empty, the variable
  # OTEL_METRICS_EXPORTER decides, and then `telemetry.exporter`.
  metricsExporter: ""
  # The address of an OTLP collector, as host:port or as an http or https URL. If it is empty, the
  # variable OTEL_EXPORTER_OTLP_ENDPOINT is used.
  endpoint: ""
  # How the collector is called: grpc, http/protobuf or http/json. If it is empty, the variable
  # OTEL_EXPORTER_OTLP_PROTOCOL decides. The default is grpc, unless the endpoint ends in
  # /v1/traces.
  protocol: ""
  # The fraction of new traces that the process records, from 0 to 1. Rare events, such as
  # elections, are recorded at any ratio.
  sampleRatio: 1.0
  # The most traces that the process begins each second by its sample ratio, and for slow or failed
  # sends, which come first. Rare events, and traces that a caller has sampled or requested, do not
  # count. 100 suits production. With 0, only the traces of slow and failed sends are limited, to
  # 100.
  maxTracesPerSecond: 0
  # A send that takes this long in a proxy or a storage has a trace at any sample ratio, as a failed
  # send has. With 0, no send counts as slow.
  slowSend: 100ms
  # The lowest level of the lines that the process logs: debug, info, warn or error.
  logLevel: info
  # The format of the lines that the process logs: text or json.
  logFormat: text
  # The address of the debug port, which has no login. It serves health checks to everyone, metrics
  # to private addresses and `rights.openTo`, and profiles to loopback. An empty value closes the
  # port.
  debugListen: "127.0.0.1:8083"
  # If true, /metrics names no topic and no consumer group. Unless you set it, it is true where
  # `rights.mode` is enforce.
  # hideNames: false
  # The value of service.instance.id in traces and metrics. If it is empty, the value is made from
  # the host name and the process id.
  instance: ""
  # How long a stopping process may take to send its last traces and metrics. 0 means 2s.
  shutdownTimeout: 2s
# How long the proxy may take to stop. Unless you set it, it is raised to 10s more than
# classic.drainTimeout, which makes 45s.
shutdownTimeout: 45s  # from classic.drainTimeout
# The address to which applications connect. It is the endpoint for RocketMQ's gRPC clients, and the
# name server for its classic clients.
listen: "127.0.0.1:8081"
# A second address like `listen`, for applications that come through a port mapping. If it is set,
# `classic.advertise` does not apply to the clients of `listen`.
externalListen: ""
# The gRPC addresses of all storages. With several broker groups, write each entry as
# NAME/host:port, where NAME is the name of the broker group. Use the same list on all proxies.
storages: ["127.0.0.1:10911"]
# The gRPC addresses of all config sync nodes, written like the entries of `storages`.
configsyncs: ["127.0.0.1:10921"]
# If true, a topic is created in every broker group when a client asks for it. The topic has the
# type MIXED, so it accepts all messages except those with a priority or a lite topic. It must be
# equal on all brokers of a broker group, but may differ between separate proxies.
autoCreateTopicEnable: false
# The number of queues that an automatically created topic gets in each broker group. It must be
# equal on all brokers of a broker group, but may differ between separate proxies.
defaultTopicQueueNums: 8
# If true, a consumer group is created when its first consumer asks for messages. It must be equal
# on all brokers of a broker group, but may differ between separate proxies.
autoCreateSubscriptionGroup: true
# If true, a message is refused if its type differs from the attribute message.type of its topic. It
# must be equal on all brokers of a broker group, but may differ between separate proxies.
enableTopicMessageTypeCheck: true
# The largest message body that the proxy accepts. It must not be above the limit of the storages.
# It must be equal on all brokers of a broker group, but may differ between separate proxies.
maxMessageSize: 4MiB
# How far in the future the delivery time of a message may be. The storages have a limit of their
# own, which applies too. It must be equal on all brokers of a broker group, but may differ between
# separate proxies.
maxDelayTime: 24h0m0s
# The shortest invisible time that a gRPC consumer may ask for when it receives messages. It must be
# equal on all brokers of a broker group, but may differ between separate proxies.
minInvisibleTime: 10s
# How long a request of a gRPC push consumer waits for messages. Closing such a consumer can take as
# long.
longPollingTimeout: 5s
# How many receive requests may wait at the config sync nodes at a time. Further requests wait
# behind them in the proxy, where they take less memory.
maxReceives: 10000
# How long a stopping proxy keeps serving after it has reported that it is not ready. Set it to the
# time that your load balancer needs to notice. The maximum is one third of the time that the proxy
# has to stop.
drainDelay: 0s
# Whether the proxy serves the gRPC admin API to its clients: auto, on or off. With auto, it does if
# it has the cluster key, unless `rights.mode` is off. Without a key, it does if all its client
# ports are on loopback and it has no client certificate and no trusted balancer. With on and
# without enforced ACLs, every client may administer the cluster without credentials, even if the
# nodes enforce ACLs.
adminAPI: auto
classic:
  # Further addresses on which the proxy serves classic clients, such as port 9876. An entry of the
  # form NAME/host:port serves only the broker group NAME.
  listen: []
  # The broker addresses that classic clients get in their routes, as host:port or NAME/host:port.
  # Set it if clients connect through NAT or a load balancer. If it is empty, a client gets an IP
  # address on the network at which its connection arrived.
  advertise: []
  # Which proxy the routes of classic clients name: auto, shared or local. With shared, all proxies
  # name the same one to a client, so clients must be able to reach every proxy. With local, this
  # proxy names itself. auto means shared, unless a broker group was created by version 0.5.0 or
  # older.
  routes: auto
  # The cluster name that classic clients see in routes, that `mqadmin -c` takes, and with which the
  # reply topic begins. If it is empty, the proxy takes the nodes' brokerClusterName. Set it if the
  # broker groups have different cluster names.
  clusterName: ""
  # If true, every classic client, such as mqadmin, may change topics, consumer groups and offsets.
  # While ACLs are enforced, they decide instead.
  allowAdmin: false
  # If true, the proxy also listens two ports lower, where Java clients up to version 4.5.0 send.
  # Port 8079, below 8081, opens at the start. The port below any other one opens when such a client
  # first asks for a route.
  vipChannel: true
  # The most messages in the response to one pull request. RocketMQ calls this setting
  # maxTransferCountOnMessageInMemory.
  maxPullMessages: 32
  # The most bytes in the response to one pull request, unless its first message alone is larger.
  # RocketMQ calls this setting maxTransferBytesOnMessageInMemory.
  maxPullBytes: 256KiB
  # The send timeout of your classic producers. The proxy lets a send wait for a master, the disk or
  # a slave until shortly before this time is over. An overloaded proxy refuses a send that it could
  # not confirm within this time.
  sendMsgTimeout: 3s
  # How long a stopping proxy with shared routes keeps serving while classic clients may still have
  # a route to it. If you set only drainDelay, that value applies here too. The wait ends 10s before
  # shutdownTimeout at the latest.
  drainTimeout: 35s
# If true, the proxy accepts connections without TLS as well as connections with TLS. To set it to
# false, you need `tls.certFile`.
allowPlainText: true
tls:
  # The PEM file with the certificate that the proxy shows to applications. If it is empty, the
  # proxy makes a self-signed certificate at each start.
  certFile: ""
  # The PEM file with the private key of `tls.certFile`.
  keyFile: ""
  # The PEM file with the certificate authorities that sign the certificates of applications.
  caFile: ""
  # If true, the proxy refuses applications that have no certificate from an authority in
  # `tls.caFile`. It needs `allowPlainText` set to false.
  requireClientCert: false
brokerTls:
  # If true, the proxy calls storages and config sync nodes with TLS, even if no certificate file is
  # named for these calls.
  enable: false
  # The PEM file with the client certificate that the proxy shows to storages and config sync nodes.
  certFile: ""
  # The PEM file with the private key of `brokerTls.certFile`.
  keyFile: ""
  # The PEM file with the certificate authorities that sign the certificates of storages and config
  # sync nodes. If it is empty, the system's authorities are used.
  caFile: ""
rights:
  # Who may call. With protected, applications in private networks need no credentials, while nodes
  # and administrators need the cluster key. With enforce, every call needs a right in the ACLs.
  # With audit, an application's call that lacks one is logged, and served as with protected. With
  # off, every caller may do everything.
  mode: protected
  # The file with the cluster key, which `tandemctl rights keygen` makes. All processes of a cluster
  # need the same cluster key. The file is read again when it changes. Without it, only this machine
  # may administer the process or replicate from it.
  keyFile: ""
  # IP addresses or ranges, such as 203.0.113.0/24, from which callers without credentials are
  # served, in addition to private ranges and this machine's subnets.
  openTo: []
  # The config sync addresses of the broker group in which accounts are changed. Other broker groups
  # copy the accounts from there. If it is empty, this node's broker group keeps the accounts. Only
  # config sync reads this setting.
  home: []
  # The config sync addresses from which this process gets the accounts. If it is empty, the process
  # asks the config sync nodes that it already uses. A ledger, and a storage without config sync,
  # need this setting or `rights.file`.
  source: []
  # A file of accounts that `tandemctl rights export` has written. It is for a process that has no
  # config sync node to get the accounts from.
  file: ""
  # The file to which the audit log is appended, as lines of JSON. It records changes, even without
  # ACLs, and with ACLs also other administrative calls and denials. If it is empty, these lines go
  # to the log of the process, whatever its level.
  auditFile: ""
  # If true, ACLs may be on without TLS on an address that other machines reach. Anyone who can read
  # the network traffic can then read access tokens.
  allowPlainText: false
# The IP addresses or CIDR ranges of your load balancers. ACL rules use the client address in a
# PROXY protocol header only if the connection comes from one of them.
trustedBalancers: []
