# A broker group of three nodes. Each node gets this file as /etc/tandem/broker.yaml, and runs tandem.service.
# For two nodes and a witness, use broker-pair.yaml. `broker -print-config` shows all keys.
brokerName: broker-a
nodes: [mq-0, mq-1, mq-2] # Write host or host:port, in the same order everywhere.
storePathRootDir: /var/lib/tandem
fileReservedTime: 72h # Without this key, messages are kept for ever.
telemetry:
  debugListen: ":10913" # Metrics and health checks need no login, so keep this port in a private network.
rights:
  keyFile: /etc/tandem/cluster.key # `tandemctl rights keygen` makes this file. All machines get the same one.
