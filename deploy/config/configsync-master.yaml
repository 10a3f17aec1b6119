# The config sync node beside the storage "master" of deploy/compose.yaml.
brokerClusterName: demo
brokerName: broker-a
brokerId: 0
storePathRootDir: /data
listen: 0.0.0.0:10921
advertise: config-master:10921
peers: [config-master:10921, config-slave1:10921, config-slave2:10921]
storage:
  address: master:10911
rights:
  keyFile: /etc/tandem/cluster.key
telemetry:
  instance: config-master
  debugListen: 0.0.0.0:10923
