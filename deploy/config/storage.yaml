# Every key of the storage service with its default, as `storage -print-config` writes them. An unknown key is an error, a key that
# is left out has this value. Then count the environment, TANDEM_STORAGE_<KEY> as in TANDEM_STORAGE_HA_PEERS=a:10911,b:10911, and
# last -set key=value.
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
  debugListen: "127.0.0.1:10913"
  # /metrics, which has no login, leaves out the series that name a topic or a consumer group
  hideNames: false
  # service.instance.id; empty: made of host and process
  instance: ""
  # bounds the last flush of telemetry; 0: 2s
  shutdownTimeout: 2s
# bounds a stop; 0: 9s, below the ten seconds after which container engines kill
shutdownTimeout: 9s
# cluster of this broker; the same on all its nodes; letters, digits and -_.%|
brokerClusterName: DefaultCluster
# name of this broker; the same on the master and its slaves; letters, digits and -_.%|
brokerName: broker-a
# of this node, unlike that of any other of the broker; a SLAVE's is not 0
brokerId: 0
# ASYNC_MASTER, SYNC_MASTER or SLAVE at the first start; after it the saved role holds, which promote and demote change. WITNESS: no log, only a witness of pairs
brokerRole: ASYNC_MASTER
# IP address of this store in records and message ids; empty: that of advertise, a name looked up once, else one of this machine
brokerIP1: ""
# folder of the log, the queues and this node's state
storePathRootDir: ./data
# address of gRPC: clients, other nodes, tandemctl
listen: "127.0.0.1:10911"
# address of the raw stream to slaves
haListen: "127.0.0.1:10912"
# how other nodes reach listen; empty: listen
advertise: "127.0.0.1:10911"
# how slaves reach haListen; empty: haListen
haAdvertise: "127.0.0.1:10912"
# length of each file of the log; 0: that of the files or of the master's, else 1GiB. Another size than theirs is an error
mappedFileSizeCommitLog: "0"
# length of each file of a queue, a multiple of 20; 0: that of the files, else RocketMQ's
mappedFileSizeConsumeQueue: "0"
# SYNC_FLUSH: PUT_OK means on the disk; ASYNC_FLUSH: in the page cache, on the disk soon
flushDiskType: ASYNC_FLUSH
# ASYNC_FLUSH: time between two looks at what is to be flushed
flushIntervalCommitLog: 500ms
# ASYNC_FLUSH: pages of 4KiB that are worth a flush
flushCommitLogLeastPages: 4
# ASYNC_FLUSH: time after which any byte is flushed
flushCommitLogThoroughInterval: 10s
# SYNC_FLUSH: longest wait of a put, then FLUSH_DISK_TIMEOUT
syncFlushTimeout: 5s
# age at which a file of the log expires, hours or with a unit, such as 72h; 0: never
fileReservedTime: "0"
# local hours in which expired files are removed, such as 04;16; empty: all
deleteWhen: ""
# percent of the disk above which expired files are removed in any hour; 0: off
diskMaxUsedSpaceRatio: 0
# percent of the disk above which the oldest files are removed, expired or not; 0: off
diskSpaceCleanForciblyRatio: 0
# size of the log above which its oldest files are removed, expired or not; 0: off
maxLogSize: "0"
# time between two looks for files to remove
cleanResourceInterval: 1s
# largest body of a message
maxMessageSize: 4MiB
# queues of a topic that a put creates, and of every topic without a topic table
defaultTopicQueueNums: 8
# a put to a topic that is not in the topic table creates it; else it is refused
autoCreateTopicEnable: true
# delays of the levels 1, 2, ... of delayed messages; the same on all nodes
messageDelayLevel: 1s 5s 10s 30s 1m 2m 3m 4m 5m 6m 7m 8m 9m 10m 20m 30m 1h 2h
# records carry a checksum of all their bytes (__CRC32#), which RocketMQ reads from 5.2 on
enabledAppendPropCRC: true
# a put enters the light queues (%LMQ%) that its property INNER_MULTI_DISPATCH names
enableLmq: false
# how far ahead the time of a message may be, seconds; 40 days at most
timerMaxDelaySec: 259200
# length of the files in timerlog/, written for RocketMQ; 0: as the broker left them, else 100MiB
mappedFileSizeTimerLog: "0"
# time from a half message to the first check of its transaction
transactionTimeOut: 6s
# time between two checks of an open transaction
transactionCheckInterval: 30s
# checks that producers get before a transaction is given up
transactionCheckMax: 15
# memory for the topics with a dedup.window, 30 bytes a message; 0: 384MiB, at most an eighth of the machine's or container's
dedupMemory: "0"
# build the key index: true, false, or auto: once the folder has one or a search asks for it
messageIndexEnable: auto
# slots of an index file, 4 bytes of memory each; 0: as the files, else 5000000
maxHashSlotNum: 0
# keys in an index file; 0: as the files, else 20000000. A change of either rebuilds the index
maxIndexNum: 0
# as master, send readers of old messages to a slave; slaves serve reads in any case
slaveReadEnable: false
# a message is old when more log follows it than this percentage of the memory
accessMessageInMemoryMaxRatio: 40
# time between two signs of life on a link without records
haSendHeartbeatInterval: 5s
# silence after which a link is given up; above haSendHeartbeatInterval
haHousekeepingInterval: 20s
# largest piece sent to a RocketMQ slave at once
haTransferBatchSize: 32KiB
# bytes that a slave may lack and still count as in sync
haSlaveFallbehindMax: 256MiB
# longest wait of a put for slaves, then FLUSH_SLAVE_TIMEOUT
slaveTimeout: 5s
# a slave is ready (/readyz) only while it is complete and in sync; else as soon as it has a link
readyOnlyInSync: false
ha:
  # gRPC addresses of all nodes of the group, each once and this one's advertise word for word; other slaves confirm no puts; empty: it is alone
  peers: []
  # what a node of this group becomes when it is promoted, SYNC_MASTER or ASYNC_MASTER; the same on all
  masterRole: ASYNC_MASTER
  # slaves that must confirm a put for PUT_OK on a SYNC_MASTER; the same on all nodes
  required: 1
  # refuse puts while fewer than ha.required slaves are in sync
  refuseWithoutReplicas: false
  # the nodes elect a new master by themselves; needs SYNC_MASTER, and 3 ha.peers or more or ha.witness; the same on all nodes
  failover: false
  # gRPC address of a storage or broker outside of this pair, which lets two nodes fail over; it turns ha.failover on
  witness: ""
  # how long a master may be silent before it is replaced, 500ms to 5m; the same on all nodes
  failoverTimeout: 3s
  # how long the master's config sync node may be away before the master hands over, 1s to 24h
  configSyncTimeout: 10s
  # 0 to 100: of slaves with nearly equal logs the highest is elected; 0 never is
  priority: 1
  # how long a starting ASYNC_MASTER waits for its peers
  startWait: 3s
  # bytes truncated from the log that may be kept under rollback/
  rollbackKeep: 1GiB
  # largest piece sent to a Tandem slave at once
  frameSize: 256KiB
  # slaves served at a time
  maxSlaves: 16
  # serve plain RocketMQ slaves
  legacySlaves: false
  # IP addresses that these may come from; empty: any
  legacyPeers: []
  # where an empty RocketMQ slave starts: first or last file
  startFrom: first
  # the kernel's congestion control for links, as bbr; empty: the system's
  congestionControl: ""
  # TLS on raw links with other Tandem storages, with the files of tls: off, prefer (where both ends can) or require
  tls: "off"
master:
  # of a SLAVE: gRPC address of the storage to follow, or with master.legacy the raw (HA) address of a RocketMQ broker; empty: the writable master among ha.peers
  address: ""
  # the master is a RocketMQ broker
  legacy: false
  # first offset of that broker's log where it is known to be later than 0
  firstOffset: 0
# an operator's word that what would have to be lost may be: a slave truncates what cannot be kept, a master goes on with its own log
allowDataLoss: false
configsync:
  # gRPC address of this node's config sync service; empty: none, every legal topic can be used
  address: ""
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
# largest reply of gRPC; 0: what the largest message needs
maxReplySize: "0"
