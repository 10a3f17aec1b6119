package rocketmq

import "testing"

func TestTopicsOfTheSystem(t *testing.T) {
	for topic, want := range map[string]bool{
		"TopicTest":                false,
		"TBW102":                   false,
		"SCHEDULE_TOPIC_XXXX":      true,
		"RMQ_SYS_TRANS_HALF_TOPIC": true,
		"RMQ_SYS_TRACE_TOPIC":      false,
		"rmq_sys_wheel_timer":      true,
		"rmq_sys":                  false,
		"%RETRY%g":                 false,
	} {
		if IsInternalTopic(topic) != want {
			t.Errorf("%s: internal %v", topic, IsInternalTopic(topic))
		}
	}
}
