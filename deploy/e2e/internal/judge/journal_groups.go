package judge

import (
	"cmp"
	"time"
)

// GroupPause returns the longest time between from and to in which a group has consumed nothing, or for which a message
// that was confirmed in that period has waited for the group. So one queue that stands still counts too.
func (j *Journal) GroupPause(g ConsumerGroup, from, to time.Time) time.Duration {
	longest, _ := LongestPause(j.Times("", "consumed", g.Name), from, to)
	for _, m := range j.Sent {
		if sent := j.SentAt[m]; m.Topic() == g.Topic && !sent.Before(from) && sent.Before(to) {
			longest = max(longest, cmp.Or(j.Handling(g.Name, m).First, to).Sub(sent))
		}
	}
	return longest
}
