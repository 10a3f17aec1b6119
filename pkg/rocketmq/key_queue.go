package rocketmq

import "unicode/utf16"

// KeyQueue chooses among n queues as RocketMQ's proxy does, by Guava's consistentHash of Java's hashCode of the key:
// a key keeps its queue when a broker is taken over or given back.
func KeyQueue(key string, n int32) int32 {
	var hash int32
	for _, unit := range utf16.Encode([]rune(key)) {
		hash = 31*hash + int32(unit)
	}
	state, queue := uint64(hash), int32(0)
	for {
		state = 2862933555777941757*state + 1
		next := float64(queue+1) / (float64(int32(state>>33)+1) / (1 << 31))
		if next < 0 || next >= float64(n) {
			return queue
		}
		queue = int32(next)
	}
}
