# Node "master" of deploy/compose.yaml.
brokerClusterName: demo
brokerName: broker-a
brokerId: 0
brokerRole: SYNC_MASTER
storePathRootDir: /data
listen: 0.0.0.0:10911
haListen: 0.0.0.0:10912
advertise: master:10911
haAdvertise: master:10912
ha:
  peers: [master:10911, slave1:10911, slave2:10911]
  failover: true
configsync:
  address: config-master:10921
rights:
  keyFile: /etc/tandem/cluster.key
telemetry:
  instance: master
  maxTracesPerSecond: 100
  debugListen: 0.0.0.0:10913
