package route

import "testing"

func TestABrokerGroupIsASpareUntilAPollFindsItDown(t *testing.T) {
	chosen, other := &Broker{}, &Broker{}
	topic := Topic{QueueDatas: []QueueData{{Broker: chosen, WriteQueues: 1}, {Broker: other, WriteQueues: 1}}}
	if !topic.CanSendElsewhere(chosen) {
		t.Error("a broker group that has not been polled yet is no spare")
	}
	other.health.down.Store(true)
	if topic.CanSendElsewhere(chosen) {
		t.Error("a broker group that is down is a spare")
	}
}
