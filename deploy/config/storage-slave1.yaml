# Node "slave1" of deploy/compose.yaml.
brokerClusterName: demo
brokerName: broker-a
brokerId: 1
brokerRole: SLAVE
storePathRootDir: /data
listen: 0.0.0.0:10911
haListen: 0.0.0.0:10912
advertise: slave1:10911
haAdvertise: slave1:10912
ha:
  peers: [master:10911, slave1:10911, slave2:10911]
  failover: true
configsync:
  address: config-slave1:10921
rights:
  keyFile: /etc/tandem/cluster.key
telemetry:
  instance: slave1
  maxTracesPerSecond: 100
  debugListen: 0.0.0.0:10913
