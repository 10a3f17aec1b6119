package judge

import (
	"cmp"
	"slices"
	"time"
)

// Times returns the times of the events that CountOf counts, in ascending order.
func (j *Journal) Times(client, what, group string) (all []time.Time) {
	for _, e := range j.Events {
		if e.What == what && (client == "" || e.Client == client) && (group == "" || e.Group == group) {
			all = append(all, e.At)
		}
	}
	slices.SortFunc(all, time.Time.Compare)
	return all
}

// LongestPause returns the longest stretch between from and to that has none of the ascending times, and its end.
func LongestPause(times []time.Time, from, to time.Time) (longest time.Duration, end time.Time) {
	last, end := from, from
	for _, at := range append(slices.Clip(times), to) {
		if at.Before(from) || at.After(to) {
			continue
		}
		if pause := at.Sub(last); pause > longest {
			longest, end = pause, at
		}
		last = at
	}
	return longest, end
}

// BackAfter returns how long after a fault the ascending times went on: that is the end of the longest pause that
// began before until. A pause that has not ended yet lasts until now.
func BackAfter(times []time.Time, fault, until time.Time) time.Duration {
	to := time.Now()
	if i, _ := slices.BinarySearchFunc(times, until, time.Time.Compare); i < len(times) {
		to = times[i]
	}
	_, end := LongestPause(times, fault, to)
	return end.Sub(fault)
}

// Activity is what a client has done in a period, as the producer of one topic or as a member of one group.
type Activity struct {
	// Group is "-" for a producer.
	Client, Group, Topic string
	// Done counts confirmed sends or consumed messages, and Failed the sends or the listener's calls that failed.
	Done, Failed int
	// Pause is the longest time in which nothing was done, also at the beginning and at the end of the period.
	Pause    time.Duration
	PauseEnd time.Time
}

// Producers returns the activity in [from, to) of each producer that the journal has at any time, sorted by names.
func (j *Journal) Producers(from, to time.Time) []Activity {
	return j.activities("sent", "unsent", from, to)
}

// Consumers is Producers for the members of groups.
func (j *Journal) Consumers(from, to time.Time) []Activity {
	return j.activities("consumed", "failed", from, to)
}

func (j *Journal) activities(done, failed string, from, to time.Time) (all []Activity) {
	events := map[Activity][]Event{}
	for _, e := range j.Events {
		if e.What == done || e.What == failed {
			who := Activity{Client: e.Client, Group: e.Group, Topic: e.Message.Topic()}
			events[who] = append(events[who], e)
		}
	}
	for a, own := range events {
		var times []time.Time
		for _, e := range own {
			switch {
			case e.At.Before(from) || !e.At.Before(to):
			case e.What == done:
				times = append(times, e.At)
			default:
				a.Failed++
			}
		}
		slices.SortFunc(times, time.Time.Compare)
		a.Done = len(times)
		a.Pause, a.PauseEnd = LongestPause(times, from, to)
		all = append(all, a)
	}
	slices.SortFunc(all, func(a, b Activity) int {
		return cmp.Or(cmp.Compare(a.Client, b.Client), cmp.Compare(a.Group, b.Group), cmp.Compare(a.Topic, b.Topic))
	})
	return all
}

// Total returns the activity with the longest pause, with the counts of all activities.
func Total(all []Activity) (total Activity) {
	done, failed := 0, 0
	for _, a := range all {
		done, failed = done+a.Done, failed+a.Failed
		if a.Pause > total.Pause {
			total = a
		}
	}
	total.Done, total.Failed = done, failed
	return total
}
