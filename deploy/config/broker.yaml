# A broker group of three. Each node gets this file, and runs: broker -config broker.yaml
# broker -print-config shows all keys.
brokerName: broker-a
nodes: [mq-0, mq-1, mq-2] # host or host:port, in the same order everywhere
# witness: mq-2           # with only two nodes: a third process, with which the pair fails over
storePathRootDir: /var/lib/tandem
fileReservedTime: 72h # without it, messages are kept for ever
telemetry:
  debugListen: ":10913" # metrics and probes; 127.0.0.1 by default
# rights:                            # off by default; storage, config sync and proxy inherit this section
#   mode: enforce                    # or audit: denials are logged, and the calls are served
#   keyFile: /etc/tandem/cluster.key # from `tandemctl rights keygen`, the same on all nodes
#   allowPlainText: true             # only without TLS, in a network that you trust
