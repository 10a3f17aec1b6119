package judge

import "slices"

// RushedSend is the outcome of one of many overlapping sends to a queue, which its producer does not repeat.
type RushedSend struct {
	// Stored says that the client has reported no error: the send was Confirmed, or got FLUSH_SLAVE_TIMEOUT.
	Stored, Confirmed bool
	Answer            string
}

// CheckRush judges the sends of one connection, which are indexed by the messages' numbers, by the numbers in their
// queue. No slave may have been slow, so each message that was reported as stored must be there, once and in its
// order. Only the first mayFail sends may have failed.
func CheckRush(sends []RushedSend, queue []int, mayFail int) (all []Finding) {
	last := -1
	for n, s := range sends {
		if !s.Confirmed && n >= mayFail {
			all = append(all, Findingf(Noticed, "the overlapping send %d has failed: %s", n, s.Answer))
		}
		switch place := slices.Index(queue, n); {
		case !s.Stored:
		case place < 0:
			all = append(all, Findingf(Lost, "the overlapping send %d is not in its queue: %s", n, s.Answer))
		case place < last:
			all = append(all, Findingf(Reordered, "the overlapping send %d is stored before the send %d", n, queue[last]))
		case slices.Contains(queue[place+1:], n):
			all = append(all, Findingf(StoredTwice, "the overlapping send %d is in its queue twice", n))
		default:
			last = place
		}
	}
	return all
}
