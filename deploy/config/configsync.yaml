# Every key of the program configsync with its default, as `configsync -print-config` prints it.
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
  debugListen: "127.0.0.1:10923"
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
# The name of the cluster. Use the same value as in this node's storage.
brokerClusterName: DefaultCluster
# The name of the broker group. Use the same value as in this node's storage.
brokerName: broker-a
# The number of this node within its broker group. Use the same value as in this node's storage.
brokerId: 0
# The data directory. Topics, consumer groups and offsets are saved in its subdirectory config/, as
# in RocketMQ. It may be the storage's data directory.
storePathRootDir: ./data
# The address of config sync's gRPC port, which other nodes, proxies and tandemctl use.
listen: "127.0.0.1:10921"
# The address at which other nodes reach the gRPC port. If it is empty, `listen` is used.
advertise: "127.0.0.1:10921"
# The gRPC addresses of all config sync nodes of the broker group, including this node's
# `advertise`. If the list is empty, the node is alone.
peers: []
# The gRPC address of the config sync node of the broker group's standby, as a list with one entry.
# Set it on the nodes and on the standby, and leave the standby out of `peers`.
standby: []
# Starts the standby's config sync node for a drill, together with its storage. It changes no
# accounts, and registers with no name server. Afterwards its data directory must be emptied.
drill: false
storage:
  # The gRPC address of this node's storage. The config sync node is the master whenever its storage
  # is. If it is empty, `brokerRole` and `epoch` set the role.
  address: ""
  # How often the config sync node asks its storage for the role.
  interval: 250ms
  # How long the storage may be silent before the config sync node stops acting as the master. It
  # must be longer than `storage.interval`.
  timeout: 3s
master:
  # If true, this node copies topics, consumer groups and offsets from the RocketMQ broker at
  # `master.address`.
  legacy: false
  # The address at which that RocketMQ broker serves clients, usually on port 10911. It needs
  # `master.legacy`.
  address: ""
  # If true, the node also copies consumer offsets from the RocketMQ broker that are lower than its
  # own, as they are after an offset reset. Otherwise it only reports them.
  takeLowerOffsets: false
  # A YAML file with the accessKey and secretKey of a user of the RocketMQ broker, in the format of
  # RocketMQ's tools.yml. If it is empty, requests to that broker are not signed.
  credentialsFile: ""
  # If true, the node calls the RocketMQ broker with TLS.
  tls: false
  # The PEM file with the certificate authorities that sign the RocketMQ broker's certificate. If it
  # is empty, the system's authorities are used.
  tlsCaFile: ""
remoting:
  # The address at which RocketMQ's slaves can fetch topics, consumer groups and offsets. The node
  # also listens two ports lower, for RocketMQ's VIP channel. If it is empty, both ports stay
  # closed.
  listen: ""
  # The address at which RocketMQ's slaves reach that port. If it is empty, `remoting.listen` is
  # used.
  brokerAddr: ""
  # The address at which RocketMQ's slaves reach the replication port of this node's storage.
  haServerAddr: ""
  # The address at which classic clients reach the proxy. If it is set, the master registers this
  # address and its topics with `remoting.nameServers`, as a RocketMQ broker does. It cannot be
  # combined with `remoting.listen`.
  proxyAddr: ""
  # The RocketMQ name servers with which the master registers. If the list is empty, it registers
  # nowhere. It must be equal on all nodes of the broker group.
  nameServers: []
  # The IP addresses from which RocketMQ's slaves may connect to `remoting.listen`. That setting
  # needs at least one.
  legacyPeers: []
  # How many connections `remoting.listen` accepts at a time.
  maxConnections: 256
  # The largest request or response that the node exchanges with RocketMQ. The range is 64KiB to
  # 1GiB. By default, RocketMQ accepts at most 16MiB.
  maxFrame: 16MiB
# The role of a config sync node that has no `storage.address`: ASYNC_MASTER, SYNC_MASTER or SLAVE.
brokerRole: ASYNC_MASTER
# The number of the master's term, for a config sync node that has no `storage.address`. Each new
# master needs a higher number than the master before it.
epoch: 1
# How long a new master waits for config sync nodes that do not answer before it accepts changes.
startWait: 3s
# How often a slave compares its topics, consumer groups and offsets with the master's. Changes
# normally arrive within a second, without this comparison.
syncInterval: 1m0s
# How long the node waits for another node that has stopped answering a request.
syncTimeout: 10s
# How often changed tables are written to their JSON files, at most 5s. A large file waits this time
# for each 512 KiB of its size, as the journal has all changes. Committed offsets reach the journal
# on the disk within this time or 200ms, whichever is shorter.
flushConsumerOffsetInterval: 5s
# The most queues that a topic may have in this broker group. The range is 1 to 65535. It must be
# equal on all nodes of the broker group, and on its standby.
maxTopicQueueNums: 65535
# How long proxies still accept sends to a queue after it was closed for writing. Keep it above the
# interval at which clients refresh their routes, which is 30s by default. The maximum is 1h. It
# must be equal on all nodes of the broker group, and on its standby.
routeGraceTime: 45s
# If true, consumer offsets are also saved in the form that a RocketMQ broker with enableLmq reads.
# A data directory that comes from such a broker does not need this setting.
enableLmq: false
# For tests: how long one minute of the topic attribute lite.topic.expiration lasts. The shortest
# expiry (15 minutes) and the pause between two checks (2 minutes) shrink with it. It must be equal
# on all nodes of the broker group, and on its standby.
liteExpiryMinute: 1m0s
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
