# Every key of the ledger service with its default, as `ledger -print-config` writes them. An unknown key is an
# error, a key that is left out has this value. Then count the environment, TANDEM_LEDGER_<KEY> as in
# TANDEM_LEDGER_PEERS=n0-a:20911,n1-b:20911,n2-c:20911, and last -set key=value.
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
  debugListen: "127.0.0.1:20913"
  # /metrics, which has no login, leaves out the series that name a topic or a consumer group
  hideNames: false
  # service.instance.id; empty: made of host and process
  instance: ""
  # bounds the last flush of telemetry; 0: 2s
  shutdownTimeout: 2s
# bounds a stop; 0: 9s, below the ten seconds after which container engines kill
shutdownTimeout: 9s
# name of the group; the same on all members
group: default
# which of the members this node is
selfId: n0
# the first members, this node included, as DLedger writes them: n0-host:port; the same on all; empty: it is alone, or will be added
peers: []
# members that shall lead when they can, the first one first; the same on all
preferredLeaderIds: []
# folder of this node; DLedger's is {storeBaseDir}/dledger-{selfId}
storePath: ./data
# address of gRPC on this host; `peers` says where others reach it, through a port mapping too
listen: "127.0.0.1:20911"
# sync: an entry is on the disks of a majority before it is acknowledged; async: in their page caches
flush: sync
# async: time between two flushes
flushFileInterval: 10ms
# length of each file of entries; 0: that of the files, else DLedger's 1GiB, less with a maxLogSize below 8GiB
mappedFileSizeForEntryData: "0"
# length of each file of the index; 0: that of the files, else DLedger's 160MiB, less with a maxLogSize below 8GiB
mappedFileSizeForEntryIndex: "0"
# read the whole log at the start, not only what is newer than the last checkpoint
verifyOnStart: false
# age at which entries are purged, hours or with a unit, such as 72h; 0: never
fileReservedTime: "0"
# size of the entries above which their oldest files are purged; at least two files; 0: off
maxLogSize: "0"
# shortest silence of the leader after which a follower stands for election
minElectionTimeout: 1s
# longest such silence; each time it is random between the two
maxElectionTimeout: 2s
# time between two signs of life of the leader
heartBeatTimeInterval: 200ms
# answer reads without asking the followers while none of them may elect another leader; clock rates must not differ by a tenth
leaderLease: true
# longest wait for the target of a transfer to have all entries
leadershipTransferWaitTimeout: 1s
# entries that the target of a transfer may lack
maxLeadershipTransferWaitIndex: 1000
# largest body of an entry; 0: what fits into an entry of 4MiB
maxBodySize: "4194228"
# most entries of one append
maxBatchEntries: 4096
# largest append, bytes of its bodies
maxBatchSize: 4MiB
# longest wait of an append for a majority
appendTimeout: 5s
# entries that are not committed yet, above which appends are refused
maxPendingRequestsNum: 131072
# last entries of which the idempotence keys are remembered
idempotenceWindow: 262144
tls:
  # certificate (PEM) of the gRPC port; empty: no TLS
  certFile: ""
  # its private key (PEM)
  keyFile: ""
  # authorities (PEM) that other members' and clients' certificates are checked with; empty: the system's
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
# largest reply of gRPC
maxReplySize: 5MiB
