# Every key of the program storage with its default, as `storage -print-config` prints it.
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
  debugListen: "127.0.0.1:10913"
  # If true, /metrics names no topic and no consumer group. Unless you set it, it is true where
  # `rights.mode` is enforce.
  # hideNames: false
  # The value of service.instance.id in traces and metrics. If it is empty, the value is made from
  # the host name and the process id.
  instance: ""
  # How long a stopping process may take to send its last traces and metrics. 0 means 2s.
  shutdownTimeout: 2s
# How long the process may take to stop. 0 means 9s, which is below the 10s after which container
# engines kill a process.
shutdownTimeout: 9s
# The name of the cluster. It is the same on all nodes, and may have letters, digits and the
# characters `-_.%|`.
brokerClusterName: DefaultCluster
# The name of the broker group. It is the same on the master and its slaves, and may have letters,
# digits and the characters `-_.%|`.
brokerName: broker-a
# The number of this node, which is unique within its broker group. A node that starts as a slave
# can have 0 only if you set this key and `ha.peers`.
brokerId: 0
# The role at the first start: ASYNC_MASTER, SYNC_MASTER or SLAVE. If it is empty, the node starts
# as a master with `ha.masterRole`. Later, the last failover or promotion decides whether the node
# is the master. With WITNESS, the process stores no messages and only serves as the witness of
# pairs.
brokerRole: ""
# The IP address that this node writes into stored messages and their ids. If it is empty, the node
# uses the address of `advertise`, or else an address of its machine.
brokerIP1: ""
# The data directory, which holds the commit log, the queues and the state of this node.
storePathRootDir: ./data
# The address of the storage's gRPC port, which other nodes, proxies and tandemctl use.
listen: "127.0.0.1:10911"
# The address of the port from which slaves copy the commit log.
haListen: "127.0.0.1:10912"
# The address at which other nodes reach the gRPC port. If it is empty, `listen` is used.
advertise: "127.0.0.1:10911"
# The address at which slaves reach the replication port. If it is empty, `haListen` is used.
haAdvertise: "127.0.0.1:10912"
# The size of each file of the commit log. With 0, the node uses the size of its existing files or
# of the master's files, or else 1GiB. A size that differs from these files is an error.
mappedFileSizeCommitLog: "0"
# The size of each file of a queue, which must be a multiple of 20 bytes. With 0, the node uses the
# size of its existing files, or else RocketMQ's default.
mappedFileSizeConsumeQueue: "0"
# With SYNC_FLUSH, a send is confirmed after its message is on the disk. With ASYNC_FLUSH, it is
# confirmed while the message is still in the page cache, so a loss of power can lose the last
# confirmed messages. It must be equal on all nodes of the broker group, and on its standby.
flushDiskType: SYNC_FLUSH
# How often a node with ASYNC_FLUSH checks whether it has enough new data to flush.
flushIntervalCommitLog: 500ms
# How many pages of 4KiB must be new before a node with ASYNC_FLUSH flushes them at such a check.
flushCommitLogLeastPages: 4
# The time after which a node with ASYNC_FLUSH flushes new data, however little it is.
flushCommitLogThoroughInterval: 10s
# How long a send waits for the disk with SYNC_FLUSH. After that time it is answered with
# FLUSH_DISK_TIMEOUT. It must be equal on all nodes of the broker group.
syncFlushTimeout: 5s
# How much of its disk's work a node may leave unflushed, from 100ms to 1m. Beyond that, a master
# delays or refuses sends, and a slave copies no faster than its disk writes. With 0, the page cache
# absorbs bursts. With SYNC_FLUSH, the bound is always 300ms or less.
maxUnflushedTime: 0s
# How long messages are kept, such as 72h or 3d. Older files of the commit log expire and are
# deleted once the consumer groups have read them. With 0, no file expires. It must be equal on all
# nodes of the broker group.
fileReservedTime: "0"
# Deletes expired messages from the commit log and the archive even if a consumer group has yet to
# read them, if they are dead letters, or if they have just been restored. Set it if you must erase
# data after `fileReservedTime`. It must be equal on all nodes of the broker group.
strictRetention: false
# The hours of the day in which expired files are deleted, in local time, such as "04;16". If it is
# empty, they are deleted at any hour. It needs `fileReservedTime`. It must be equal on all nodes of
# the broker group.
deleteWhen: ""
# When more than this percentage of the disk is used, expired files are deleted also outside the
# hours of `deleteWhen`. The range is 10 to 95, and 0 turns the rule off. It must be equal on all
# nodes of the broker group.
diskMaxUsedSpaceRatio: 0
# When more than this percentage of the disk is used, the oldest files are deleted even if they have
# not expired. The range is 30 to 95, and 0 turns the rule off. It must be equal on all nodes of the
# broker group.
diskSpaceCleanForciblyRatio: 0
# When the commit log is larger than this, its oldest files are deleted even if they have not
# expired. The size must hold at least two files. 0 turns the rule off. It must be equal on all
# nodes of the broker group.
maxLogSize: "0"
# How often the node looks for files to delete. The range is 1ms to 30m.
cleanResourceInterval: 1s
archive:
  # Where the broker group archives its messages, topics, consumer groups, offsets and accounts: a
  # directory that all nodes have mounted, or an S3-compatible bucket as s3://BUCKET/PREFIX, with
  # options such as ?endpoint=https://HOST&region=NAME. If it is empty, nothing is archived. It must
  # be equal on all nodes of the broker group, and on its standby.
  url: ""
  # A file that sets AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY for the bucket. If the key is
  # empty, the node uses the environment variables of these names.
  credentialsFile: ""
  # How often the master uploads new messages. The loss of all nodes loses the messages of about
  # this time. The range is 100ms to 10m. It must be equal on all nodes of the broker group.
  interval: 5s
  # How long the archive keeps messages, such as 365d, unless their topic has its own retention. It
  # also keeps what a restore within `archive.restoreWindow` needs. With 0, `fileReservedTime`
  # applies, and if that is 0 too, no message expires. It must be equal on all nodes of the broker
  # group, and on its standby.
  keep: "0"
  # How far back in time a restore can go, such as 7d. The minimum is 1h. It must be equal on all
  # nodes of the broker group, and on its standby.
  restoreWindow: 168h
  # How much of a backlog the master uploads in a second, such as after the archive was turned on or
  # could not be reached. New messages do not count against it. 0 means no limit.
  backlogRate: 32MiB
# The largest message body that the storage accepts. It must be equal on all nodes of the broker
# group, and on its standby.
maxMessageSize: 4MiB
# The number of queues of a topic that a send creates. A storage without config sync gives every
# topic this many queues. It must be equal on all nodes of the broker group, and on its standby.
defaultTopicQueueNums: 8
# If true, a send to an unknown topic creates the topic, and otherwise the send is refused. This
# applies to tandemctl and Tandem's Go client. For RocketMQ's clients, the proxy has a setting of
# the same name. It must be equal on all nodes of the broker group, and on its standby.
autoCreateTopicEnable: true
# The delays of the delay levels 1, 2, 3 and so on, separated by spaces. It must be equal on all
# nodes of the broker group, and on its standby.
messageDelayLevel: 1s 5s 10s 30s 1m 2m 3m 4m 5m 6m 7m 8m 9m 10m 20m 30m 1h 2h
# If true, each stored message has a checksum of all its bytes, in the property `__CRC32#`. RocketMQ
# reads this checksum from version 5.2 on. It must be equal on all nodes of the broker group, and on
# its standby.
enabledAppendPropCRC: true
# If true, a message also enters the light message queues (LMQ) that its property
# INNER_MULTI_DISPATCH names. It must be equal on all nodes of the broker group, and on its standby.
enableLmq: false
# The largest number of lite topics in the broker group. Beyond it, the first message of a new lite
# topic is refused. Each lite topic takes up to 1 KiB of memory. It must be equal on all nodes of
# the broker group, and on its standby.
maxLiteTopics: 1000000
# Up to this number of lite topics, a clean stop writes RocketMQ's queue files for them, 12 KiB
# each. Only a RocketMQ broker that gets the data directory needs these files.
maxLiteTopicFiles: 20000
# How far in the future the delivery time of a message may be, in seconds. The maximum is 40 days.
# It must be equal on all nodes of the broker group, and on its standby.
timerMaxDelaySec: 259200
# The size of the files in timerlog/, which Tandem writes so that RocketMQ can take the data
# directory back. With 0, the node uses the size of the files that RocketMQ left, or else 100MiB.
mappedFileSizeTimerLog: "0"
# How long a transaction may stay open before the broker first asks a producer for its outcome. It
# must be equal on all nodes of the broker group, and on its standby.
transactionTimeOut: 6s
# How long the broker waits before it asks again for the outcome of an open transaction. It must be
# equal on all nodes of the broker group, and on its standby.
transactionCheckInterval: 30s
# How many times the broker asks producers for the outcome of a transaction. After that, the message
# goes to the topic TRANS_CHECK_MAX_TIME_TOPIC. With 0, the broker never gives up, and after 15
# checks it asks at growing intervals of up to an hour. It must be equal on all nodes of the broker
# group, and on its standby.
transactionCheckMax: 0
# The memory for the deduplication windows of all topics. Each message in a window takes 30 bytes,
# and windows get shorter when the memory is used up. 0 means 384MiB, but at most one eighth of the
# memory of the machine or container. It must be equal on all nodes of the broker group.
dedupMemory: "0"
# Whether the node builds the index for searches by message key: true, false or auto. With auto, it
# builds the index after the first search, or if the data directory already has one. It must be
# equal on all nodes of the broker group, and on its standby.
messageIndexEnable: auto
# The number of hash slots in each file of the message key index. A slot takes 4 bytes of memory.
# With 0, the node uses the number in its existing files, or else 5000000. A change rebuilds the
# index.
maxHashSlotNum: 0
# The number of message keys in each file of the message key index. With 0, the node uses the number
# in its existing files, or else 20000000. A change rebuilds the index.
maxIndexNum: 0
# If true, the master sends consumers that read old messages to a slave, so that these reads do not
# slow down sends. Slaves serve reads whatever the value is. It must be equal on all nodes of the
# broker group.
slaveReadEnable: false
# Defines old messages for `slaveReadEnable`. A message is old when the commit log after it is
# larger than this percentage of the memory of the machine or container.
accessMessageInMemoryMaxRatio: 40
# How often a heartbeat is sent on an idle replication connection. It must be equal on all nodes of
# the broker group.
haSendHeartbeatInterval: 5s
# How long a replication connection may be silent before it is closed. It must be longer than
# `haSendHeartbeatInterval`. It must be equal on all nodes of the broker group.
haHousekeepingInterval: 20s
# The most data that the master sends to a RocketMQ slave in one frame.
haTransferBatchSize: 32KiB
# How far a slave may be behind the master and still count as in sync. It must be equal on all nodes
# of the broker group.
haSlaveFallbehindMax: 256MiB
# If true, the master limits the rate to each slave or standby that is at least
# `haSlaveFallbehindMax` behind. A slave that is needed to confirm sends is not limited. It must be
# equal on all nodes of the broker group.
haFlowControlEnable: false
# The most data that a lagging slave gets in a second with `haFlowControlEnable`. It must exceed the
# rate at which the commit log grows, or the slave never catches up.
maxHaTransferByteInSecond: 100MiB
# How long a send waits for slaves to confirm it. After that time it is answered with
# FLUSH_SLAVE_TIMEOUT. It must be equal on all nodes of the broker group.
slaveTimeout: 5s
# If true, a slave reports that it is ready (/readyz) only while it has caught up with the master.
# Otherwise it is ready as soon as it is connected to the master.
readyOnlyInSync: false
ha:
  # The gRPC addresses of all storages of the broker group. This node's entry must be written
  # exactly as its `advertise` is. A slave that is not listed gets the messages, but does not count
  # as a copy. If the list is empty, the node is alone. It must be equal on all nodes of the broker
  # group.
  peers: []
  # The gRPC address of the broker group's standby, as a list with one entry. Set it on the nodes
  # and on the standby, and leave the standby out of `ha.peers`. The standby ignores the keys about
  # roles and failover, and its `brokerId` is 1000 unless you set one.
  standby: []
  # Starts the standby for a drill: it has no contact with its broker group, and only reads the
  # archive. Afterwards its data directory must be emptied.
  drill: false
  # The role that a node takes when it becomes the master: SYNC_MASTER or ASYNC_MASTER. If it is
  # empty, a master's role in `brokerRole` counts. Without one, it is SYNC_MASTER if `ha.peers`
  # names another node, and otherwise ASYNC_MASTER. It must be equal on all nodes of the broker
  # group.
  masterRole: ""
  # How many slaves must have a message before a SYNC_MASTER confirms the send. With automatic
  # failover, this is also how many nodes may fail at a time, and it must be less than half of the
  # nodes, except in a pair with a witness. With 0, it follows the number of nodes: it is 1 for up
  # to four nodes, 2 for five or six, 3 for seven or eight, and so on. It must be equal on all nodes
  # of the broker group.
  required: 0
  # If true, the master refuses sends while fewer than `ha.required` slaves are in sync. The master
  # of a pair with a witness then never confirms a send alone. It must be equal on all nodes of the
  # broker group.
  refuseWithoutReplicas: false
  # If true, the nodes elect a new master when the master fails. This needs SYNC_MASTER, and either
  # three or more nodes or a witness. It must be equal on all nodes of the broker group.
  failover: false
  # The gRPC address of the witness of a pair. The witness is a process with the role WITNESS, or a
  # node of another broker group. Setting it turns `ha.failover` on.
  witness: ""
  # How long the master may be silent before the other nodes replace it. The range is 500ms to 5m.
  # Choose a value above the longest pause that should not cause a failover. It must be equal on all
  # nodes of the broker group.
  failoverTimeout: 3s
  # How long the master's config sync node may be down before the master hands its role to a slave.
  # The range is 1s to 24h. Choose a value above the time that a restart of config sync takes. It
  # must be equal on all nodes of the broker group.
  configSyncTimeout: 10s
  # How much this node is preferred in an election, from 0 to 100. Among slaves whose commit logs
  # are nearly equal, the highest priority wins. A node with 0 is never elected.
  priority: 1
  # How long a starting ASYNC_MASTER waits for the other nodes of its broker group to answer.
  startWait: 3s
  # How much data the directory rollback/ may hold. A former master saves there the messages that it
  # must remove to follow the new master. If they do not fit, the node does not follow and reports
  # ROLLBACK_FULL.
  rollbackKeep: 1GiB
  # The most data that the master sends to a Tandem slave in one frame.
  frameSize: 256KiB
  # How many slaves may copy from this node at a time. It must be equal on all nodes of the broker
  # group.
  maxSlaves: 16
  # If true, RocketMQ's own slaves may copy the commit log from this node. They do not log in, so
  # `ha.legacyPeers` must list them.
  legacySlaves: false
  # The IP addresses from which RocketMQ's slaves may connect. If the list is empty, none may.
  legacyPeers: []
  # Whether an empty RocketMQ slave starts to copy at the first or at the last file of the commit
  # log. The values are first and last.
  startFrom: first
  # The TCP congestion control algorithm for replication connections, such as bbr. If it is empty,
  # the system's default is used.
  congestionControl: ""
  # Whether replication between Tandem nodes uses TLS, with the certificate in `tls.certFile`. The
  # values are off, prefer and require. With prefer, a connection uses TLS if both nodes can.
  tls: "off"
master:
  # Makes a slave follow one fixed node, given by its gRPC address. With `master.legacy`, it is the
  # replication (HA) address of a RocketMQ broker. If it is empty, the slave follows the current
  # master among `ha.peers`.
  address: ""
  # Set it to true if `master.address` names a RocketMQ broker.
  legacy: false
  # The offset at which the commit log of that RocketMQ broker begins, if you know that the broker
  # has deleted its oldest files.
  firstOffset: 0
# If true, a master starts with its own commit log even if that may lose confirmed messages. A slave
# then removes messages that do not fit into `ha.rollbackKeep` without saving them. Set it for one
# start only.
allowDataLoss: false
configsync:
  # The gRPC address of the config sync node that runs beside this storage. If it is empty, the
  # storage has no list of topics, and accepts every valid topic name.
  address: ""
tls:
  # The PEM file with this node's certificate, for its gRPC port and for its calls to other nodes.
  # If it is empty, the node does not use TLS.
  certFile: ""
  # The PEM file with the private key of `tls.certFile`.
  keyFile: ""
  # The PEM file with the certificate authorities that sign the certificates of other nodes and of
  # clients. If it is empty, the system's authorities are used.
  caFile: ""
  # If true, the gRPC port refuses callers that have no certificate from an authority in
  # `tls.caFile`.
  requireClientCert: false
  # Lets you turn TLS on one node at a time. With accept, the node accepts TLS and plain text, and
  # calls other nodes in plain text. With dial, it accepts both and calls with TLS. With require or
  # an empty value, a node that has a certificate uses only TLS.
  mode: ""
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
# The largest gRPC response that the storage sends. With 0, the limit is large enough for the
# largest message. It must be equal on all nodes of the broker group, and on its standby.
maxReplySize: "0"
