package record

import "maps"

// retryRoom is the most that a storage adds to the properties of a retry: its topic, its queue and a checksum.
const retryRoom = 320

// Fit removes the notes of servers and clients from the properties of a retry or a dead letter, if a record might not
// hold them all. Otherwise a large message could not be given up, and would block an ordered queue.
func Fit(props map[string]string) {
	size := retryRoom
	for name, value := range props {
		size += len(name) + len(value) + 2
	}
	if size > MaxProperties {
		maps.DeleteFunc(props, func(name, _ string) bool { return isNote(name) })
	}
}

// isNote reports whether a property only describes an earlier delivery, or is set anew by the next one.
func isNote(name string) bool {
	switch name {
	case "REAL_TOPIC", "REAL_QID", "MIN_OFFSET", "MAX_OFFSET", "CONSUME_START_TIME", "MSG_REGION", "TRACE_ON", "CLUSTER",
		"RECONSUME_TIME", "MAX_RECONSUME_TIMES", "TRANSACTION_CHECK_TIMES", "__transactionId__",
		KeptPrefix + "TIMER_OUT_MS":
		return true
	}
	return false
}
