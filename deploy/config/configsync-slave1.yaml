# The config sync node beside the storage "slave1" of deploy/compose.yaml.
brokerClusterName: demo
brokerName: broker-a
brokerId: 1
storePathRootDir: /data
listen: 0.0.0.0:10921
advertise: config-slave1:10921
peers: [config-master:10921, config-slave1:10921, config-slave2:10921]
storage:
  address: slave1:10911
rights:
  keyFile: /etc/tandem/cluster.key
telemetry:
  instance: config-slave1
  debugListen: 0.0.0.0:10923
