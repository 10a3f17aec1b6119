# Node "slave2" of deploy/compose.yaml.
brokerClusterName: demo
brokerName: broker-a
brokerId: 2
brokerRole: SLAVE
storePathRootDir: /data
listen: 0.0.0.0:10911
haListen: 0.0.0.0:10912
advertise: slave2:10911
haAdvertise: slave2:10912
ha:
  peers: [master:10911, slave1:10911, slave2:10911]
  failover: true
configsync:
  address: config-slave2:10921
rights:
  keyFile: /etc/tandem/cluster.key
telemetry:
  instance: slave2
  maxTracesPerSecond: 100
  debugListen: 0.0.0.0:10913
