# Every key of the proxy service with its default, as `proxy -print-config` writes them. An unknown key is an
# error, a key that is left out has this value. Then count the environment, TANDEM_PROXY_<KEY> as in
# TANDEM_PROXY_STORAGES=a:10911,b:10911,c:10911, and last -set key=value.
telemetry:
  # where spans and metrics go: none, stdout or otlp
  exporter: none
  # where spans go: none, stdout or otlp; empty: as OTEL_TRACES_EXPORTER says, or else exporter
  tracesExporter: ""
  # where metrics go besides /metrics: none or otlp; empty: as OTEL_METRICS_EXPORTER says, or else exporter
  metricsExporter: ""
  # OTLP collector (gRPC), host:port or http(s)://host:port; empty: that of OTEL_EXPORTER_OTLP_ENDPOINT
  endpoint: ""
  # part of the traces that begin here that is recorded, 0 to 1
  sampleRatio: 1.0
  # info, debug, warn or error
  logLevel: info
  # text or json
  logFormat: text
  # address of metrics, health and pprof; empty: none
  debugListen: "127.0.0.1:8083"
  # /metrics, which has no login, leaves out the series that name a topic or a consumer group
  hideNames: false
  # service.instance.id; empty: made of host and process
  instance: ""
  # bounds the last flush of telemetry; 0: 2s
  shutdownTimeout: 2s
# bounds a stop; 0: 9s, below the ten seconds after which container engines kill
shutdownTimeout: 9s
# address on this host: the endpoint of RocketMQ's gRPC clients, and the name server of its classic ones
listen: "127.0.0.1:8081"
# gRPC addresses of the storages; of several broker groups: NAME/host:port, the same on all proxies
storages: ["127.0.0.1:10911"]
# gRPC addresses of the config sync nodes, written like those of the storages
configsyncs: ["127.0.0.1:10921"]
# create a topic that a client asks for, of type MIXED, in every broker group
autoCreateTopicEnable: false
# queues of such a topic in each broker group
defaultTopicQueueNums: 8
# create a consumer group at its first receive
autoCreateSubscriptionGroup: true
# refuse a message whose type is not the attribute message.type of its topic
enableTopicMessageTypeCheck: true
# largest body; at most maxMessageSize of the storages
maxMessageSize: 4MiB
# how far ahead a delivery time may be; the storages have a limit of their own
maxDelayTime: 24h0m0s
# shortest invisible time that a receive may ask for
minInvisibleTime: 10s
# how long a receive of a push consumer waits for messages; its close() waits as long
longPollingTimeout: 5s
# receives that may wait at a time; more are answered with TOO_MANY_REQUESTS
maxReceives: 10000
# time for which a stopping proxy is not ready and still serves, so that a balancer notices
drainDelay: 0s
classic:
  # further addresses for classic clients; NAME/host:port serves only that broker group
  listen: []
  # [NAME/]host:port that their routes name; empty: the address at which the connection arrived
  advertise: []
  # the cluster's name in routes, as `mqadmin -c` takes it
  clusterName: DefaultCluster
  # let every client change topics, groups and offsets, as mqadmin does; enforced rights replace it
  allowAdmin: false
  # also listen two ports lower, where Java clients up to 4.5.0 send: below 8081, or once one asks
  vipChannel: true
  # messages in the answer to a pull, at most; RocketMQ's maxTransferCountOnMessageInMemory
  maxPullMessages: 32
  # bytes in that answer, unless its first message has more; maxTransferBytesOnMessageInMemory
  maxPullBytes: 256KiB
  # that of the producers: a send waits for a master, a flush or a slave nearly that long
  sendMsgTimeout: 3s
# take plain text beside TLS on the port
allowPlainText: true
tls:
  # certificate (PEM) of the port; empty: a self-signed one is made at each start
  certFile: ""
  # its private key (PEM)
  keyFile: ""
  # authorities (PEM) that clients' certificates are checked with
  caFile: ""
  # refuse clients without a certificate of tls.caFile; needs allowPlainText: false
  requireClientCert: false
brokerTls:
  # speak TLS to storages and config sync nodes although no file is named
  enable: false
  # client certificate (PEM) for them
  certFile: ""
  # its private key (PEM)
  keyFile: ""
  # authorities (PEM) that their certificates are checked with; empty: the system's
  caFile: ""
rights:
  # off: every caller may do everything; audit: denials are logged and the calls served; enforce
  mode: "off"
  # the cluster key (`tandemctl rights keygen`), the same for all processes; read again when it changes
  keyFile: ""
  # config sync nodes of the broker group that takes changes of accounts; empty: this group. Only config sync uses it
  home: []
  # config sync nodes from which this process takes the accounts; empty: those that it knows
  source: []
  # the accounts as `tandemctl rights export` writes them, for a process without config sync
  file: ""
  # where changes, admin calls and denials are appended as JSON lines; empty: the log
  auditFile: ""
  # allow rights without TLS beyond loopback, where tokens can be read on the network
  allowPlainText: false
# addresses or CIDR ranges whose PROXY header gives a client's address for the rules of rights
trustedBalancers: []
