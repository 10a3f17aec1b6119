# The proxy of deploy/compose.yaml.
listen: 0.0.0.0:8081
storages: [master:10911, slave1:10911, slave2:10911]
configsyncs: [config-master:10921, config-slave1:10921, config-slave2:10921]
autoCreateTopicEnable: true
adminAPI: "on" # The compose file publishes the port only on the loopback address of the host.
classic:
  allowAdmin: true
rights:
  keyFile: /etc/tandem/cluster.key
telemetry:
  instance: proxy
  maxTracesPerSecond: 100
  debugListen: 0.0.0.0:8083
