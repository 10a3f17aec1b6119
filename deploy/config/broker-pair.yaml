# A pair with a witness. All three machines get this file as /etc/tandem/broker.yaml.
# The two nodes run tandem.service, and the witness runs tandem-witness.service.
# `broker -print-config` shows all keys.
brokerName: broker-a
nodes: [mq-0, mq-1] # Write host or host:port, in the same order everywhere.
witness: mq-2 # This machine stores no messages. It lets the pair fail over by itself.
storePathRootDir: /var/lib/tandem
fileReservedTime: 72h # Without this key, messages are kept for ever.
telemetry:
  debugListen: ":10913" # Metrics and health checks need no login, so keep this port in a private network.
rights:
  keyFile: /etc/tandem/cluster.key # `tandemctl rights keygen` makes this file. All machines get the same one.
