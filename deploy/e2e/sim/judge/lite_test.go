package judge

import (
	"testing"
	"time"
)

var (
	lite1 = Message{ID: "lite1", Topic: "t", Key: "a", Expiry: time.Minute}
	lite2 = Message{ID: "lite2", Topic: "t", Key: "a", Expiry: time.Minute}
)

// subscriber adds a member that has subscribed to a lite topic a second ago.
func (s story) subscriber(name, liteTopic string, exclusive bool) *LiteMember {
	s.pass(1, complete)
	member := s.LiteMember(name, "t", exclusive)
	member.Subscribe(liteTopic)()
	s.pass(1, complete)
	return member
}

// deliver has lite1 sent, and consumed by a member whose receive has begun at a time.
func (s story) deliver(to *LiteMember, began time.Time) {
	s.send(lite1)
	to.Received(broker, began, lite1.ID)
	s.consume(lite1.ID)
	s.pass(5, complete)
}

func TestUnsubscribed(t *testing.T) {
	leave := func(s story, member *LiteMember) { member.Unsubscribed("a"); s.pass(1, complete) }
	takeOver := func(s story, exclusive bool, state State) *LiteMember {
		first := s.subscriber("first", "a", exclusive)
		s.subscriber("second", "a", exclusive)
		s.pass(1, state)
		return first
	}
	tell(t, Unsubscribed, map[string]func(story){
		"another lite topic": func(s story) { s.deliver(s.subscriber("m", "b", false), time.Now()) },
		"it has left": func(s story) {
			member := s.subscriber("m", "a", false)
			leave(s, member)
			s.deliver(member, time.Now())
		},
		"it was taken over": func(s story) { s.deliver(takeOver(s, true, complete), time.Now()) },
	})
	tell(t, "", map[string]func(story){
		"a subscriber":             func(s story) { s.deliver(s.subscriber("m", "a", true), time.Now()) },
		"a shared group":           func(s story) { s.deliver(takeOver(s, false, complete), time.Now()) },
		"a takeover, then a fault": func(s story) { s.deliver(takeOver(s, true, ledByB), time.Now()) },
		"it has taken it back": func(s story) {
			first := takeOver(s, true, complete)
			first.Subscribe("a")()
			s.deliver(first, time.Now())
		},
		"it has left during the receive": func(s story) {
			member, began := s.subscriber("m", "a", false), time.Now()
			leave(s, member)
			s.deliver(member, began)
		},
		"an earlier call may come late": func(s story) {
			member := s.subscriber("m", "a", false)
			member.Doubt("a")
			leave(s, member)
			s.deliver(member, time.Now())
		},
	})
}

func TestExpiry(t *testing.T) {
	findNothing := func(s story, liteTopic string) {
		member := s.subscriber("m", liteTopic, false)
		s.send(lite1)
		s.pass(1, complete)
		member.Received(broker, time.Now())
		s.pass(70, complete)
	}
	tell(t, Skipped, map[string]func(story){
		"too soon": func(s story) { s.send(lite1); s.pass(50, complete) },
		"with an offset": func(s story) {
			s.send(lite1)
			s.consume(lite1.ID)
			s.pass(9, complete)
			s.send(lite2)
			s.pass(70, complete)
		},
		"it was passed": func(s story) {
			s.send(lite1)
			s.pass(1, complete)
			s.send(lite2)
			s.consume(lite2.ID)
			s.pass(70, complete)
		},
		"with a subscriber": func(s story) { findNothing(s, "a") },
	})
	tell(t, "", map[string]func(story){
		"no member wants it": func(s story) { findNothing(s, "b") },
		"the name is used again": func(s story) {
			s.send(lite1)
			s.pass(70, complete)
			s.send(lite2)
			s.consume(lite2.ID)
		},
		"the offset has expired": func(s story) {
			s.send(lite1)
			s.consume(lite1.ID)
			s.pass(70, complete)
			s.send(lite2)
			s.pass(70, complete)
		},
	})
}

func TestASuspendedMessageIsNotPassed(t *testing.T) {
	pass := func(s story) {
		s.send(lite1)
		s.send(lite2)
		s.Deliver(lite1.ID, true)
		s.consume(lite2.ID)
		s.consume(lite1.ID)
	}
	tell(t, Reordered, map[string]func(story){"it is passed": pass})
	tell(t, "", map[string]func(story){"it was a dead letter": func(s story) { pass(s); s.Dead[lite1.ID] = true }})
}
