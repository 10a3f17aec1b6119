# Node "n0" of the ledger of deploy/compose.yaml. The group is begun once, by an operator: see there.
group: demo
selfId: n0
peers: [n0-ledger0:20911, n1-ledger1:20911, n2-ledger2:20911]
storePath: /data
listen: 0.0.0.0:20911
mappedFileSizeForEntryData: 64MiB
mappedFileSizeForEntryIndex: 8MiB
rights:
  keyFile: /etc/tandem/cluster.key
telemetry:
  instance: ledger0
  maxTracesPerSecond: 100
  debugListen: 0.0.0.0:20913
