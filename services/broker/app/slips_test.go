package app

import "testing"

func TestANodeOfAGroupMayListenOnOneInterface(t *testing.T) {
	load(t, "b.yaml", "nodes: [mq-0, mq-1, mq-2]", "storage.listen=10.0.0.5:10911").
		has(t, "configsync.listen=10.0.0.5:10921", "configsync.advertise=mq-1:10921", "proxy.listen=10.0.0.5:8081")
}

func TestAWitnessWithTheFileOfItsPairLearnsItsRole(t *testing.T) {
	const start = "start it with -set storage.brokerRole=WITNESS"
	load(t, "b.yaml", "nodes: [a, b]\nwitness: mq-1").refuses(t, "nodes", "mq-1 is the witness of this pair: "+start)
	load(t, "b.yaml", "nodes: [a, b]\nwitness: w", "node=w").refuses(t, "nodes", "w is the witness of this pair: "+start)
	load(t, "b.yaml", "nodes: [a, b]\nwitness: w").refuses(t, "nodes", "if this process is the witness, "+start)
}
