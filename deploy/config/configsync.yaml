# Every key of the config sync service with its default, as `configsync -print-config` writes them. An unknown key is an
# error, a key that is left out has this value. Then count the environment, TANDEM_CONFIGSYNC_<KEY> as in
# TANDEM_CONFIGSYNC_PEERS=a:10921,b:10921, and last -set key=value.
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
  debugListen: "127.0.0.1:10923"
  # /metrics, which has no login, leaves out the series that name a topic or a consumer group
  hideNames: false
  # service.instance.id; empty: made of host and process
  instance: ""
  # bounds the last flush of telemetry; 0: 2s
  shutdownTimeout: 2s
# bounds a stop; 0: 9s, below the ten seconds after which container engines kill
shutdownTimeout: 9s
# cluster of this broker; the same as its storage's
brokerClusterName: DefaultCluster
# name of this broker; the same as its storage's
brokerName: broker-a
# of this node; the same as its storage's
brokerId: 0
# folder whose config/ has the tables, as RocketMQ's; it may be the storage's
storePathRootDir: ./data
# address of gRPC
listen: "127.0.0.1:10921"
# how other nodes reach listen; empty: listen
advertise: "127.0.0.1:10921"
# gRPC addresses of the config sync nodes of the group, this one's advertise included; empty: it is alone
peers: []
storage:
  # gRPC address of this node's storage, which has the role; empty: none, then brokerRole and epoch count
  address: ""
  # time between two looks at its role
  interval: 250ms
  # silence of the storage after which a master is none any more
  timeout: 3s
master:
  # follow a RocketMQ broker, as the storage does with its key of the same name
  legacy: false
  # remoting port of that broker, HOST:10911
  address: ""
  # take that broker's offsets also where they are lower: it has no word for a reset
  takeLowerOffsets: false
  # YAML file with the accessKey and secretKey of a user of that broker, as RocketMQ's tools.yml; empty: requests are not signed
  credentialsFile: ""
  # call that broker by TLS
  tls: false
  # authorities (PEM) that its certificate is checked with; empty: it is not checked, as by RocketMQ's own clients
  tlsCaFile: ""
remoting:
  # address on which RocketMQ's slaves are answered, as is the port two below it; empty: none
  listen: ""
  # how they reach it; empty: remoting.listen
  brokerAddr: ""
  # how they reach the storage's raw port
  haServerAddr: ""
  # address at which classic clients reach the proxy; the master registers it with its topics, as a broker does; empty: none
  proxyAddr: ""
  # name servers at which the master registers; empty: none
  nameServers: []
  # IP addresses of the RocketMQ slaves that may connect to remoting.listen; empty: any
  legacyPeers: []
  # most connections of RocketMQ's
  maxConnections: 256
  # largest frame either way; RocketMQ takes none above 16MiB unless configured to
  maxFrame: 16MiB
# without a storage: ASYNC_MASTER, SYNC_MASTER or SLAVE
brokerRole: ASYNC_MASTER
# without a storage: the epoch of the master; the next master needs a higher one
epoch: 1
# how long a new master waits for peers that do not answer
startWait: 3s
# time between two rounds of a slave
syncInterval: 1m0s
# longest silence of a node that is asked
syncTimeout: 10s
# gathered offset commits are saved, and RocketMQ's JSON files rewritten, at least that often
flushConsumerOffsetInterval: 5s
# most queues that a topic may have
maxTopicQueueNums: 65535
# proxies store sends by a topic's old route that long; above the clients' interval for routes, 30s
routeGraceTime: 45s
# also write the offsets for a RocketMQ broker with enableLmq; a folder that such a broker had needs no key
enableLmq: false
tls:
  # certificate (PEM) of the gRPC port; empty: no TLS
  certFile: ""
  # its private key (PEM)
  keyFile: ""
  # authorities (PEM) that other nodes' and clients' certificates are checked with; empty: the system's
  caFile: ""
  # refuse gRPC clients without a certificate of tls.caFile
  requireClientCert: false
  # require (or empty): only TLS; for a rolling change, accept: take plain text too, and call in plain text; dial: take both, and call by TLS
  mode: ""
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
