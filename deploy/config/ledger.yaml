# Every key of the program ledger with its default, as `ledger -print-config` prints it.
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
  debugListen: "127.0.0.1:20913"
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
# The name of the ledger group. Use the same value on all members.
group: default
# The id of this member, as it is written in `peers`.
selfId: n0
# The first members of the ledger group, including this one, written as in DLedger: n0-host:port.
# Use the same list on all members. Leave it empty for a single member, or for a member that you
# will add to a running group.
peers: []
# The ids of the members that should lead when they can, in order of preference. It must be equal on
# all members.
preferredLeaderIds: []
# The data directory of this member. In DLedger, this directory is {storeBaseDir}/dledger-{selfId}.
storePath: ./data
# The address of the gRPC port on this machine. Other members use the address in `peers`, which may
# be a port mapping.
listen: "127.0.0.1:20911"
# With sync, an append is confirmed after a majority of the members has it on the disk. With async,
# it is confirmed when a majority has it in the page cache. It must be equal on all members.
flush: sync
# How often a member flushes its files when `flush` is async.
flushFileInterval: 10ms
# The size of each file of entries. With 0, the member uses the size of its existing files, or else
# 1GiB. New files are smaller than that if `maxLogSize` is below 8GiB.
mappedFileSizeForEntryData: "0"
# The size of each index file. With 0, the member uses the size of its existing files, or else
# 160MiB. New files are smaller than that if `maxLogSize` is below 8GiB.
mappedFileSizeForEntryIndex: "0"
# If true, the member checks all entries at its start. Otherwise it checks only the entries after
# the last checkpoint.
verifyOnStart: false
# How long entries are kept, such as 72h or 3d. With 0, entries are not deleted by age. It must be
# equal on all members.
fileReservedTime: "0"
# When the entries take more space than this, their oldest files are deleted. The size must hold at
# least two files. 0 turns the rule off. It must be equal on all members.
maxLogSize: "0"
# The shortest time for which the leader must be silent before a follower starts an election. It
# must be equal on all members.
minElectionTimeout: 1s
# The longest time that a follower waits for a silent leader. Each wait is chosen at random between
# `minElectionTimeout` and this value.
maxElectionTimeout: 2s
# How often the leader sends a heartbeat to its followers. It must be equal on all members.
heartBeatTimeInterval: 200ms
# If true, the leader answers linearizable reads without asking its followers, for as long as they
# cannot elect another leader. The clocks of the members must then run at rates that differ by less
# than a tenth.
leaderLease: true
# How long a leader that hands over its role waits for the next leader to get all entries.
leadershipTransferWaitTimeout: 1s
# How many entries a member may lack and still be chosen when the leader hands over its role.
maxLeadershipTransferWaitIndex: 1000
# How far a follower may be behind the leader before `peerPushQuota` applies to it.
peerPushThrottlePoint: 300MiB
# The most data that a follower beyond `peerPushThrottlePoint` gets in a second, unless a majority
# needs that follower. It must exceed the rate at which the log grows, or the follower never catches
# up. 0 turns the limit off.
peerPushQuota: "0"
# The largest body of an entry. With 0, the limit is what fits into an entry of 4MiB. It must be
# equal on all members.
maxBodySize: "4194228"
# The most entries in one append. It must be equal on all members.
maxBatchEntries: 4096
# The largest total size of the bodies in one append. It must be equal on all members.
maxBatchSize: 4MiB
# How long an append waits for a majority. After that time, the client gets the answer that the
# outcome is unknown.
appendTimeout: 5s
# How many entries may wait for a majority at a time. Further appends are refused.
maxPendingRequestsNum: 131072
# For how many of the latest entries the ledger remembers the idempotence keys, by which it drops
# duplicate appends. It must be equal on all members.
idempotenceWindow: 262144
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
# The largest gRPC response that the member sends. It must be equal on all members.
maxReplySize: 5MiB
