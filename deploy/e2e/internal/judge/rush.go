package judge

import "slices"

// RushedSend is the outcome of one of many overlapping sends to a queue, which its producer does not repeat.
type RushedSend struct {
	// Stored says that the client has reported no error: the send was Confirmed, or got FLUSH_SLAVE_TIMEOUT.
	Stored, Confirmed bool
	Answer            string
}

// CheckRush judges the sends of one connection, which are indexed by the messages' numbers, by the numbers in their
// queue. No slave may have been slow, so each message that was reported as stored must be there, in its order.
func CheckRush(sends []RushedSend, queue []int, mayFail bool) (all []Finding) {
	last := -1
	for n, s := range sends {
		if !s.Confirmed && !mayFail {
			all = append(all, Findingf(Noticed, "the overlapping send %d has failed: %s", n, s.Answer))
		}
		switch place := slices.Index(queue, n); {
		case !s.Stored:
		case place < 0:
			all = append(all, Findingf(Lost, "the overlapping send %d is not in its queue: %s", n, s.Answer))
		case place < last:
			all = append(all, Findingf(Reordered, "the overlapping send %d is stored before the send %d", n, queue[last]))
		default:
			last = place
		}
	}
	return all
}
