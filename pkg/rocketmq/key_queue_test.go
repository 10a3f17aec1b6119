package rocketmq

import "testing"

// The queues come from Guava's Hashing.consistentHash(key.hashCode(), n) for 4, 16 and 65,535 queues.
func TestKeysGetRocketMQsQueues(t *testing.T) {
	for key, want := range map[string][3]int32{
		"group0":             {1, 7, 9773},
		"order-1234567890":   {1, 7, 21728},
		"polygenelubricants": {2, 2, 39408},
		"你好 🚀":               {3, 15, 59262},
	} {
		if got := [3]int32{KeyQueue(key, 4), KeyQueue(key, 16), KeyQueue(key, 65535)}; got != want {
			t.Errorf("%s: %v, want %v", key, got, want)
		}
	}
}
