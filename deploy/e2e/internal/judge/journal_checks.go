package judge

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// ConsumerGroup is a group of steady clients, which consumes one topic.
type ConsumerGroup struct {
	Name, Topic string
	// Tags is its filter, such as "a||b"; empty: it takes all messages. The tag of a message is its kind.
	Tags    string
	Retries int
	// Ordered says that it consumes each stream in order.
	Ordered bool
	// NotesAcks says that it writes "consumed" only after its acknowledgement was confirmed.
	NotesAcks bool
}

func (g ConsumerGroup) takes(kind string) bool {
	return g.Tags == "" || slices.Contains(strings.Split(g.Tags, "||"), kind)
}

// Unconsumed returns the messages that were confirmed before a time, and that a group has not consumed. It is for runs
// in which each group consumes every message of its topic. Other runs need an Inventory.
func (j *Journal) Unconsumed(before time.Time, groups ...ConsumerGroup) (all []Finding) {
	for _, m := range j.Sent {
		for _, g := range groups {
			if at := j.SentAt[m]; g.Topic == m.Topic() && at.Before(before) {
				fate := Fate{Owed: true, Consumed: j.Handling(g.Name, m).Consumed}
				all = append(all, fate.Judge("%v in group %s, sent at %v,", m, g.Name, timeOfDay(at))...)
			}
		}
	}
	return all
}

// OutOfOrder returns the confirmed messages that an ordered group has consumed before an earlier one of their stream.
func (j *Journal) OutOfOrder(groups ...ConsumerGroup) (all []Finding) {
	for _, g := range groups {
		if g.Ordered {
			all = append(all, j.OutOfLane(g, func(m Numbered, _ Handling) string { return m.Stream })...)
		}
	}
	return all
}

// OutOfLane is OutOfOrder for a run that says which messages share a lane. It leaves out those whose lane is empty.
func (j *Journal) OutOfLane(g ConsumerGroup, laneOf func(Numbered, Handling) string) (all []Finding) {
	lanes := map[string]Lane{}
	for _, m := range j.Sent {
		h := j.Handling(g.Name, m)
		if name := laneOf(m, h); h.Consumed > 0 && name != "" {
			lane := lanes[name]
			all = append(all, lane.Next(fmt.Sprintf("%v in group %s (line %d)", m, g.Name, h.line), h.line)...)
			lanes[name] = lane
		}
	}
	return all
}

// SameStream reports whether two events concern one stream. It is the usual conflict for Overlaps.
func SameStream(a, b Event) bool { return a.Message.Stream == b.Message.Stream }

// SameQueue returns the conflict of two members that work in one queue, or of two listeners of one stream there.
func SameQueue(queues map[Numbered]BrokerQueue) func(a, b Event) bool {
	return func(a, b Event) bool {
		queue, known := queues[a.Message]
		return known && queue == queues[b.Message] && (a.Client != b.Client || SameStream(a, b))
	}
}

// Overlaps returns the listeners of the ordered groups that began while a conflicting listener of their group ran.
func (j *Journal) Overlaps(conflict func(began, running Event) bool, groups ...ConsumerGroup) (all []Finding) {
	for _, g := range groups {
		var running []Event
		for _, e := range j.Events {
			if !g.Ordered || e.Group != g.Name {
				continue
			}
			for _, other := range running {
				if e.What == "began" && conflict(e, other) {
					all = append(all, Findingf(Overlapping, "%v began at %s beside %v at %s, in group %s at %v",
						e.Message, e.Client, other.Message, other.Client, g.Name, timeOfDay(e.At)))
				}
			}
			running = slices.DeleteFunc(running, func(r Event) bool { return r.Client == e.Client && SameStream(r, e) })
			if e.What == "began" {
				running = append(running, e)
			}
		}
	}
	return all
}

// MovedKeys returns the confirmed FIFO messages that are in another queue than the one before them in their stream,
// although none of the times at which the topic got other queues can be the reason.
func (j *Journal) MovedKeys(queues map[Numbered]BrokerQueue, remaps []time.Time) (all []Finding) {
	// routeAge is the time after which every client has read a topic's route again.
	const routeAge = 40 * time.Second
	last := map[string]Numbered{}
	for _, m := range j.Sent {
		at, known := queues[m]
		if !known {
			continue
		}
		before, follows := last[m.Stream]
		explains := func(t time.Time) bool { return t.Before(j.SentAt[m]) && j.SentAt[before].Sub(t) < routeAge }
		last[m.Stream] = m
		if follows && queues[before] != at && !slices.ContainsFunc(remaps, explains) {
			all = append(all, Findingf(KeyMoved, "%v went to %v at %v, and %v to %v",
				m, at, timeOfDay(j.SentAt[m]), before, queues[before]))
		}
	}
	return all
}

// RetryCopies describes the retries and dead letters that are stored of a message for one group.
type RetryCopies struct{ Count, HighestRetry int }

// ExcessRetries returns the messages of which a group has stored more retries and dead letters than its listeners have
// failed, or a retry beyond its limit.
func (j *Journal) ExcessRetries(g ConsumerGroup, stored map[Numbered]RetryCopies) (all []Finding) {
	for m, copies := range stored {
		if failed := j.Handling(g.Name, m).Failed; copies.Count > failed || copies.HighestRetry > g.Retries {
			all = append(all, Findingf(RetriedTooOften, "%v has %d copies, up to retry %d, after %d failures in %s",
				m, copies.Count, copies.HighestRetry, failed, g.Name))
		}
	}
	return all
}
