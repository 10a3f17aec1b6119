package proxyfaults

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
)

// countRecords counts the records of each message of the scene once. The record that delivers a waiting message is no
// send: it is made at least once. A delayed message that arrives after its time does not wait, and is both.
func countRecords(log []entry) (sends, deliveries map[message]int) {
	sends, deliveries = map[message]int{}, map[message]int{}
	for _, e := range log {
		switch {
		case e.goal != e.message.Topic():
		case waits(e.message) && e.Queue.Topic == e.goal:
			deliveries[e.message]++
			if !e.waited {
				sends[e.message]++
			}
		default:
			sends[e.message]++
		}
	}
	return sends, deliveries
}

// tally is what has become of some messages of the scene once.
type tally struct {
	sends, confirmed, repeats, duplicates, redelivered int
	lost, excess, renamed                              []string
}

// add adds a message, with the id in each of its requests, and the records in the log that its sends and its deliveries
// have made. A window stores each half message of a client, and drops the repeats among them at their commits.
func (t *tally) add(m message, confirmed bool, ids []string, copies, deliveries int) {
	t.sends++
	t.repeats += max(len(ids)-1, 0)
	t.redelivered += max(deliveries-copies, 0)
	counted := copies
	if transactional(m) {
		counted = deliveries
	}
	t.duplicates += max(counted-1, 0)
	if confirmed {
		t.confirmed++
	}
	sends := judge.Fate{Copies: copies, ExtraCopies: max(len(ids)-1, 0)}
	if len(ids) == 0 {
		sends = judge.Fate{Promise: judge.NotStored, Copies: max(copies, counted)}
	}
	delivered := judge.Fate{Promise: judge.PromiseIf(confirmed), Copies: counted}
	if m.Topic() != windowTopic {
		delivered.ExtraCopies = sends.ExtraCopies
	}
	about := fmt.Sprintf("%v, with %d records and %d deliveries after requests with the ids %v,",
		m, copies, deliveries, ids)
	found := delivered.Judge("%s", about)
	if len(found) == 0 {
		found = sends.Judge("%s", about)
	}
	t.lost = append(t.lost, judge.Texts(found, judge.Lost)...)
	t.excess = append(t.excess, judge.Texts(found, judge.StoredTwice, judge.Phantom)...)
	if slices.ContainsFunc(ids, func(id string) bool { return id != ids[0] }) {
		t.renamed = append(t.renamed, about+" has several ids")
	}
}

// tally counts the messages whose streams have a part in their names.
func (o *once) tally(part string) (t tally) {
	for m := range o.load.kinds {
		if strings.Contains(m.Stream, part) {
			t.add(m, !o.history.SentAt[m].IsZero(), o.tap.requests(m), o.sends[m], o.deliveries[m])
		}
	}
	return t
}

func (o *once) judge() {
	if o.sends == nil { // the scene has failed before it read the log
		return
	}
	with, without := o.tally(windowTopic), o.tally(plainTopic)
	both := func(a, b any) string { return fmt.Sprintf("%6v %7v", a, b) }
	some := func(what string, a, b int) { o.Check("once: "+what, both(a, b), "some in each", min(a, b) > 0) }
	o.Note("once: the topic with a window, and the one without", "%s", both("with", "without"))
	o.Note("once: sends", "%s", both(with.sends, without.sends))
	some("confirmed", with.confirmed, without.confirmed)
	some("repeats that clients sent", with.repeats, without.repeats)
	// Without a duplicate in the other topic, no fault has hit between a record and its answer.
	o.Check("once: duplicates in the log", both(with.duplicates, without.duplicates), "0; some",
		with.duplicates == 0 && without.duplicates > 0)
	dropped := [2]int{o.dropped[windowTopic], o.dropped[plainTopic]}
	if len(o.toStorages) > 0 {
		some("repeats dropped, by the metric", dropped[0], dropped[1])
		o.Check("once: answers to proxies that were dropped", o.lostAnswers, "some", o.lostAnswers > 0)
	} else {
		o.Check("once: repeats dropped, by the metric", both(dropped[0], dropped[1]), "some; any", dropped[0] > 0)
	}
	o.Note("once: waiting messages that were delivered again", "%s", both(with.redelivered, without.redelivered))
	o.Check("once: masters that were killed and replaced", o.failovers, "some", o.failovers > 0)
	for _, name := range slices.Sorted(maps.Keys(ways)) {
		var counts []string
		for _, way := range ways[name] {
			counts = append(counts, fmt.Sprint(way, " ", o.tally(streamOf(windowTopic, name, way)).repeats))
		}
		o.Check("once: repeats of the client "+name+" in the window", strings.Join(counts, ", "), "some",
			o.tally(streamOf(windowTopic, name, "")).repeats > 0)
	}
	o.None("once: repeats with another message id", append(with.renamed, without.renamed...))
	o.None("once: confirmed messages that the log lacks", append(with.lost, without.lost...))
	o.None("once: with a window, messages that are stored again", with.excess)
	o.None("once: without one, more records than the client's requests", without.excess)
}
