package main

import (
	"fmt"
	"strings"
	"time"
)

// message names one. A stream begins with the name of its topic, and is the message group of a FIFO message.
type message struct {
	stream string
	number int
}

func (m message) topic() string {
	topic, _, _ := strings.Cut(m.stream, "-")
	return topic
}

// event is a line of the clients' history.
type event struct {
	at                  time.Time
	client, what, group string
	message
}

type delivery struct {
	group string
	message
}

// account is the history up to some moment.
type account struct {
	events   []event
	consumed map[delivery]int // the place of its first consumption in events
}

func readAccount(history string) (*account, error) {
	a := &account{consumed: map[delivery]int{}}
	for line := range strings.Lines(history[:strings.LastIndex(history, "\n")+1]) {
		var e event
		var millis int64
		if _, err := fmt.Sscan(line, &millis, &e.client, &e.what, &e.group, &e.stream, &e.number); err != nil {
			return nil, fmt.Errorf("line %q of the history: %w", line, err)
		}
		e.at = time.UnixMilli(millis)
		d := delivery{e.group, e.message}
		if _, before := a.consumed[d]; e.what == "consumed" && !before {
			a.consumed[d] = len(a.events)
		}
		a.events = append(a.events, e)
	}
	return a, nil
}

// between returns the events of a kind in [from, to).
func (a *account) between(what string, from, to time.Time) (all []event) {
	for _, e := range a.events {
		if e.what == what && !e.at.Before(from) && e.at.Before(to) {
			all = append(all, e)
		}
	}
	return all
}

// missing returns the messages that were confirmed before a time, and that a consumer group has not consumed.
func (a *account) missing(before time.Time) (all []string) {
	for _, e := range a.between("sent", time.Time{}, before) {
		for group, topic := range consumerGroups {
			if _, ok := a.consumed[delivery{group, e.message}]; !ok && topic == e.topic() {
				all = append(all, fmt.Sprintf("%v in group %s, sent at %s", e.message, group, e.at.Format(time.TimeOnly)))
			}
		}
	}
	return all
}

// disordered returns the confirmed FIFO messages that were first consumed before an earlier one of their stream.
func (a *account) disordered() (all []string) {
	latest := map[string]int{}
	for _, e := range a.events {
		if place, ok := a.consumed[delivery{"fifo", e.message}]; ok && e.what == "sent" {
			if place < latest[e.stream] {
				all = append(all, fmt.Sprintf("%v in line %d of the history", e.message, place+1))
			}
			latest[e.stream] = max(latest[e.stream], place)
		}
	}
	return all
}

// repeats counts the consumptions after the first one.
func (a *account) repeats() int {
	return len(a.between("consumed", time.Time{}, time.Now())) - len(a.consumed)
}

// senders counts the pairs of a client and a topic with a confirmed send since a time.
func (a *account) senders(since time.Time) int {
	pairs := map[[2]string]bool{}
	for _, e := range a.between("sent", since, time.Now()) {
		pairs[[2]string{e.client, e.topic()}] = true
	}
	return len(pairs)
}

// longestPause returns the longest time between two confirmed sends of one client to one topic, since a time.
func (a *account) longestPause(since time.Time) (longest time.Duration) {
	last := map[[2]string]time.Time{}
	for _, e := range a.between("sent", time.Time{}, time.Now()) {
		pair := [2]string{e.client, e.topic()}
		if before, ok := last[pair]; ok && e.at.After(since) {
			longest = max(longest, e.at.Sub(before))
		}
		last[pair] = e.at
	}
	return longest
}
