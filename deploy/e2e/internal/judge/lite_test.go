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
	member.Call(Subscribe, liteTopic)(true)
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
	leave := func(s story, member *LiteMember) { member.Call(Unsubscribe, "a")(true); s.pass(1, complete) }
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
		"it has left after a forced change": func(s story) {
			member := s.subscriber("m", "a", false)
			s.Split(time.Now())
			s.pass(1, complete)
			leave(s, member)
			s.deliver(member, time.Now())
		},
		"it was taken over": func(s story) { s.deliver(takeOver(s, true, complete), time.Now()) },
	})
	tell(t, "", map[string]func(story){
		"a subscriber":             func(s story) { s.deliver(s.subscriber("m", "a", true), time.Now()) },
		"a shared group":           func(s story) { s.deliver(takeOver(s, false, complete), time.Now()) },
		"a takeover, then a fault": func(s story) { s.deliver(takeOver(s, true, ledByB), time.Now()) },
		"it has left while there were two masters": func(s story) {
			member, began := s.subscriber("m", "a", false), time.Now()
			leave(s, member)
			s.Split(began)
			s.deliver(member, time.Now())
		},
		"it has taken it back": func(s story) {
			first := takeOver(s, true, complete)
			first.Call(Subscribe, "a")(true)
			s.deliver(first, time.Now())
		},
		"it has left during the receive": func(s story) {
			member, began := s.subscriber("m", "a", false), time.Now()
			leave(s, member)
			s.deliver(member, began)
		},
		"an earlier call may come late": func(s story) {
			member := s.subscriber("m", "a", false)
			member.Call(List, "a")(false)
			leave(s, member)
			s.deliver(member, time.Now())
		},
	})
}

func TestUnsubscribedAcrossFaults(t *testing.T) {
	// failed lets a call for "a" fail in a fault, after which the cluster is healthy for some seconds.
	failed := func(s story, action LiteAction, healthy int, then func(*LiteMember)) {
		member := s.subscriber("m", "b", false)
		member.Call(action, "a")(false)
		s.pass(20, ledByA)
		s.pass(healthy, complete)
		then(member)
		s.pass(1, complete)
		s.deliver(member, time.Now())
	}
	leave := func(member *LiteMember) { member.Call(Unsubscribe, "a")(true) }
	list := func(member *LiteMember) { member.Call(List, "b")(true) }
	// listed lets a member drop "a" by a list, so many seconds after its subscription and before a failover.
	listed := func(s story, after, before int) {
		member := s.subscriber("m", "a", false)
		s.pass(after, complete)
		list(member)
		s.pass(before, complete)
		s.pass(2, ledByB)
		s.deliver(member, time.Now())
	}
	// takenOver has a state before the takeover, and then a second member that leaves again.
	takenOver := func(s story, before State, healthy int, after State) {
		first := s.subscriber("first", "a", true)
		s.pass(1, before)
		s.pass(1, complete)
		leave(s.subscriber("second", "a", true))
		first.Call(List, "a")(true)
		s.pass(healthy, complete)
		s.pass(2, after)
		s.deliver(first, time.Now())
	}
	tell(t, Unsubscribed, map[string]func(story){
		"it has left after a failed list":   func(s story) { failed(s, List, 15, leave) },
		"a list after a failed call":        func(s story) { failed(s, Subscribe, 15, list) },
		"only a call to leave has failed":   func(s story) { failed(s, Unsubscribe, 0, func(*LiteMember) {}) },
		"a saved list, then a failover":     func(s story) { listed(s, 5, 15) },
		"the new holder has left":           func(s story) { takenOver(s, complete, 1, complete) },
		"a saved takeover, then a failover": func(s story) { takenOver(s, complete, 15, ledByB) },
	})
	tell(t, "", map[string]func(story){
		"a failed call may have worked":         func(s story) { failed(s, Subscribe, 15, func(*LiteMember) {}) },
		"the fault may still hold a call back":  func(s story) { failed(s, List, 2, leave) },
		"a list just after a change":            func(s story) { listed(s, 0, 15) },
		"a list just before a failover":         func(s story) { listed(s, 5, 1) },
		"a takeover just before a failover":     func(s story) { takenOver(s, complete, 1, ledByB) },
		"the takeover may not have known of it": func(s story) { takenOver(s, ledByB, 15, complete) },
	})
}

func TestExercised(t *testing.T) {
	h := New()
	for _, m := range []Message{lite1, lite2, {ID: "b", Topic: "t", Key: "b", Expiry: time.Minute}} {
		h.Try(m)
		for range 2 { // a repeat is no new life
			h.BeginsLiteTopic(m.ID)
			h.Deliver(m.ID, false)
		}
	}
	for _, m := range []Message{{ID: "urgent", Prioritized: true}, {ID: "fifo", Key: "a"}} {
		h.Try(m)
		h.Deliver(m.ID, false)
	}
	want := Exercised{LiteDeliveries: 6, LiteExpiries: 1, PriorityDeliveries: 1}
	if got := h.Exercised(); got != want {
		t.Errorf("the counts are %+v, want %+v", got, want)
	}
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
	tell(t, Reordered, map[string]func(story){
		"it is passed": pass,
		"a dead letter of a FIFO topic": func(s story) {
			s.send(Message{ID: "1", Key: "k"})
			s.send(Message{ID: "2", Key: "k"})
			s.consume("2")
			s.consume("1")
			s.Dead["1"] = true
		},
	})
	tell(t, "", map[string]func(story){"it was a dead letter": func(s story) { pass(s); s.Dead[lite1.ID] = true }})
}
