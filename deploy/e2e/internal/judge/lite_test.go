package judge

import (
	"testing"
	"time"
)

var (
	lite1 = Message{ID: "lite1", Topic: "t", Key: "a", Lite: true, Expiry: time.Minute}
	lite2 = Message{ID: "lite2", Topic: "t", Key: "a", Lite: true, Expiry: time.Minute}
)

// subscriber adds a member that has subscribed to a lite topic a second ago.
func (s story) subscriber(name, liteTopic string, exclusive bool) *LiteMember {
	s.pass(1, complete)
	member := s.LiteMember(name, LiteGroup{Topic: "t", Exclusive: exclusive})
	subscribe(member, liteTopic)
	s.pass(1, complete)
	return member
}

func subscribe(member *LiteMember, liteTopic string) {
	member.Call(Subscribe, liteTopic)(true)
	member.Believe(liteTopic, true)
}

func notify(member *LiteMember) {
	member.Notify("a")
	member.Believe("a", false)
}

// expire writes the record that ends the lite topic "a".
func (s story) expire() { s.store("a", Record{ID: "a", Topic: LiteExpiryTopic}) }

// deliver has lite1 sent, and consumed by a member whose receive has begun at a time.
func (s story) deliver(to *LiteMember, began time.Time) {
	s.send(lite1)
	to.Received(broker, began, true, lite1.ID)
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
		"a takeover, then a failover": func(s story) { s.deliver(takeOver(s, true, ledByB), time.Now()) },
		"a takeover from a member that a crash has made unknown": func(s story) {
			first := s.subscriber("first", "a", true)
			s.pass(1, forced)
			s.subscriber("second", "a", true)
			s.deliver(first, time.Now())
		},
		"it was taken over": func(s story) { s.deliver(takeOver(s, true, complete), time.Now()) },
	})
	tell(t, "", map[string]func(story){
		"a subscriber":           func(s story) { s.deliver(s.subscriber("m", "a", true), time.Now()) },
		"a shared group":         func(s story) { s.deliver(takeOver(s, false, complete), time.Now()) },
		"a takeover, then force": func(s story) { s.deliver(takeOver(s, true, forced), time.Now()) },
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
		"a saved list, then a failover":     func(s story) { listed(s, 5, 1) },
		"the new holder has left":           func(s story) { takenOver(s, complete, 1, complete) },
		"a saved takeover, then a failover": func(s story) { takenOver(s, complete, 1, ledByB) },
	})
	tell(t, "", map[string]func(story){
		"a failed call may have worked":         func(s story) { failed(s, Subscribe, 15, func(*LiteMember) {}) },
		"the fault may still hold a call back":  func(s story) { failed(s, List, 2, leave) },
		"a list just after a change":            func(s story) { listed(s, 0, 15) },
		"a takeover before a forced change":     func(s story) { takenOver(s, complete, 1, forced) },
		"the takeover may not have known of it": func(s story) { takenOver(s, forced, 15, complete) },
	})
}

func TestExercised(t *testing.T) {
	h := New()
	for _, m := range []Message{lite1, lite2, {ID: "b", Topic: "t", Key: "b", Lite: true, Expiry: time.Minute}} {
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
	// unread lets lite2 expire after some seconds.
	unread := func(seconds int, before func(story)) func(story) {
		return func(s story) {
			s.pass(1, complete)
			before(s)
			s.send(lite2)
			s.pass(seconds, complete)
			s.expire()
			s.pass(5, complete)
		}
	}
	readFirst := func(s story) { s.send(lite1); s.consume(lite1.ID) }
	subscribed := unread(70, func(s story) { s.subscriber("m", "a", false) })
	tell(t, Skipped, map[string]func(story){
		"it has not expired":      func(s story) { s.send(lite1); s.pass(70, complete) },
		"too soon":                unread(50, func(story) {}),
		"with an offset":          unread(70, readFirst),
		"with a subscriber":       subscribed,
		"in a wildcard group":     unread(70, func(s story) { s.LiteMember("m", LiteGroup{Topic: "t", Wildcard: true}) }),
		"beside a wildcard group": unread(70, func(s story) { s.WildcardGroup("all", "t") }),
		"it was passed": func(s story) {
			s.send(lite1)
			s.send(lite2)
			s.consume(lite2.ID)
			s.pass(70, complete)
			s.expire()
		},
	})
	tell(t, "", map[string]func(story){
		"no member wants it":     unread(70, func(s story) { s.subscriber("m", "b", false) }),
		"its group was deleted":  func(s story) { subscribed(s); s.Unbind("t", s.began) },
		"the name is used again": func(s story) { unread(70, func(story) {})(s); readFirst(s) },
		"the offset has expired": unread(70, func(s story) { readFirst(s); s.pass(70, complete); s.expire() }),
	})
}

func TestRemovedLiteMessagesAreCounted(t *testing.T) {
	remove := func(read, subscribed string) func(story) {
		return func(s story) {
			s.subscriber("m", subscribed, false)
			s.send(Message{ID: "read", Topic: "t", Key: read, Lite: true})
			s.consume("read")
			s.send(lite1)
			s.pass(20, complete)
			s.Removed[lite1.ID], s.Counted["t"] = Removal{Seen: time.Now()}, 0
			s.pass(20, complete)
		}
	}
	tell(t, Uncounted, map[string]func(story){
		"with an offset": remove("a", "b"), "with a subscriber": remove("b", "a"),
		"with a late subscriber": func(s story) {
			remove("b", "b")(s)
			s.send(lite2)
			s.consume(lite2.ID)
			s.pass(20, complete)
		},
	})
	tell(t, "", map[string]func(story){
		"with neither": remove("b", "b"), "the count has expired": func(s story) { remove("a", "a")(s); s.expire() },
	})
}

// sendElsewhere has a lite message stored in a second broker group.
func (s story) sendElsewhere(m Message) {
	s.Try(m)
	places := []Place{{Queue: Queue{Topic: m.Key}}}
	s.SeeLog("broker-b", "c", 0, []Record{{ID: m.ID, Topic: m.Topic, Stored: time.Now(), Places: places}})
	s.Confirm(m.ID)
	s.Copies[m.ID] = []string{"broker-b"}
}

func TestALiteTopicKeepsItsHome(t *testing.T) {
	moves := func(before func(story)) func(story) {
		return func(s story) {
			s.send(lite1)
			s.consume(lite1.ID)
			before(s)
			s.sendElsewhere(lite2)
			s.consume(lite2.ID)
		}
	}
	tell(t, KeyMoved, map[string]func(story){"while it lives": moves(func(story) {})})
	tell(t, "", map[string]func(story){
		"after its expiry": moves(story.expire), "from a retired group": moves(func(s story) { s.Retire(broker) }),
	})
}

func TestNotices(t *testing.T) {
	// takeOver lets the story go on from some seconds after a takeover.
	takeOver := func(seconds int, listens bool, then func(s story, loser *LiteMember)) func(story) {
		return func(s story) {
			s.pass(25, complete)
			loser := s.subscriber("first", "a", true)
			s.subscriber("second", "a", true)
			s.pass(seconds, complete)
			then(s, loser)
			if s.pass(5, complete); listens {
				loser.Listen(s.began)
			}
		}
	}
	learns := func(_ story, loser *LiteMember) { notify(loser) }
	returns := func(s story, loser *LiteMember) {
		notify(loser)
		s.pass(1, complete)
		subscribe(loser, "a")
		s.pass(1, complete)
	}
	hidden := func(lists int) func(story) {
		return func(s story) {
			members := []*LiteMember{s.subscriber("first", "a", true), s.subscriber("second", "a", true)}
			s.pass(1, forced)
			for i := range lists {
				s.pass(15, complete)
				members[i%2].Call(List, "a")(true)
			}
			s.pass(5, complete)
			members[0].Listen(s.began)
			members[1].Listen(s.began)
		}
	}
	tell(t, Unnotified, map[string]func(story){
		"too late": takeOver(5, true, learns), "after a fault has hidden the takeover": hidden(3),
	})
	tell(t, Evicted, map[string]func(story){
		"by an old notice": takeOver(1, true, func(s story, loser *LiteMember) { returns(s, loser); notify(loser) }),
	})
	tell(t, "", map[string]func(story){
		"in time": takeOver(1, true, learns), "without a stream": takeOver(5, false, learns),
		"the user returns": takeOver(1, true, returns), "the holder has yet to list it": hidden(2),
		"the late notice also ends a wish that the client has not sent": func(s story) {
			late := story{History: New()}
			takeOver(5, true, func(_ story, loser *LiteMember) { loser.WishAgain("a"); notify(loser) })(late)
			wantChecks(t, "an unsent wish", late.Wrong(s.Stored), Unnotified, Evicted)
		},
	})
}

func TestWithheld(t *testing.T) {
	// waits lets a receive end empty beside a message, 5 s after something else has happened.
	waits := func(liteTopic string, proxyIsSound bool, before func(story)) func(story) {
		return func(s story) {
			member := s.subscriber("m", liteTopic, true)
			s.pass(25, complete)
			s.send(lite1)
			before(s)
			began := time.Now()
			s.pass(5, complete)
			member.Received(broker, began, proxyIsSound)
			s.pass(5, complete)
			s.consume(lite1.ID)
		}
	}
	failover := func(seconds int) func(story) {
		return func(s story) { s.pass(4, State{}); s.pass(seconds, complete) }
	}
	behindBacklog := func(answers int) func(story) {
		return func(s story) {
			member := s.LiteMember("m", LiteGroup{Topic: "t", Wildcard: true})
			s.pass(25, complete)
			s.send(lite1)
			s.sendElsewhere(Message{ID: "backlog", Topic: "t", Key: "b", Lite: true})
			for range answers {
				member.Received("broker-b", time.Now(), true, "backlog")
			}
			s.pass(5, complete)
			s.consume("backlog")
			s.consume(lite1.ID)
		}
	}
	tell(t, Withheld, map[string]func(story){
		"in a healthy cluster": waits("a", true, func(story) {}), "20 s after a failover": waits("a", true, failover(20)),
		"behind the backlog of another broker group": behindBacklog(turnsBound + 1),
	})
	tell(t, "", map[string]func(story){
		"another lite topic":    waits("b", true, func(story) {}),
		"a proxy with a fault":  waits("a", false, func(story) {}),
		"just after a failover": waits("a", true, failover(10)),
		"a batch is in flight":  waits("a", true, func(s story) { s.Deliver(lite1.ID, true) }),
		"an answer was lost":    waits("a", true, func(s story) { s.Miss("t", time.Now()) }),
		"it was taken over":     waits("a", true, func(s story) { s.subscriber("other", "a", true) }),
		"it gets its turn":      behindBacklog(2),
		"a new broker group":    waits("a", true, func(s story) { s.JoinLiteTopics(broker); s.pass(10, complete) }),
	})
}

func TestLiteMoves(t *testing.T) {
	// move sends two messages, of which some are consumed before a move and some after it.
	move := func(before string, start LiteStart, ok bool, after string) func(story) {
		return func(s story) {
			consume := func(numbers string) {
				for _, n := range numbers {
					s.work("m", "lite"+string(n))
				}
			}
			s.send(lite1)
			s.send(lite2)
			consume(before)
			s.pass(10, complete)
			s.MoveLite("t", start, "a")(ok)
			s.pass(10, complete)
			consume(after)
		}
	}
	first, last, end := LiteStart{}, LiteStart{Tail: new(1)}, LiteStart{Tail: new(0)}
	tell(t, AckUndone, map[string]func(story){"long after a move": func(s story) {
		move("", first, true, "12")(s)
		s.pass(10, complete)
		s.work("m", lite2.ID)
		s.pass(1, complete)
	}})
	tell(t, ResetUndone, map[string]func(story){"no replay": move("12", last, true, "")})
	tell(t, Reordered, map[string]func(story){"a replay out of order": move("12", first, true, "21")})
	tell(t, OldMessage, map[string]func(story){"more than the tail": move("12", last, true, "12")})
	tell(t, Skipped, map[string]func(story){
		"less than the tail": move("", last, true, ""), "a move back passes nothing": move("", first, true, "2"),
	})
	tell(t, "", map[string]func(story){
		"a replay": move("12", first, true, "12"), "the tail": move("", last, true, "2"),
		"an offset": move("", LiteStart{Offset: 1}, true, "2"), "the end": move("", end, true, ""),
		"a failed move has worked": move("", end, false, ""), "a failed move has not": move("12", first, false, ""),
	})
}

func TestTwoMembersInOneLiteTopic(t *testing.T) {
	overlap := func(second Message) func(story) {
		return func(s story) {
			s.send(lite1)
			if second != lite1 {
				s.send(second)
			}
			d := s.Receive(Handout{ID: lite1.ID, Member: "x", Asked: time.Now()})
			d.Begin()
			s.work("y", second.ID)
			s.pass(1, complete)
			d.End(false)
		}
	}
	removed := func(second Message) func(story) {
		return func(s story) { overlap(second)(s); s.SeeLog(broker, "b", 1, nil) }
	}
	tell(t, Overlapping, map[string]func(story){
		"side by side": overlap(lite2), "in one message that retention removes": removed(lite1),
		"retention has removed the first message": removed(lite2),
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

func TestAnOverdueLiteMessageKeepsItsPlaceUnlessItIsRemoved(t *testing.T) {
	overdue := func(firstOffset int64) func(story) {
		return func(s story) {
			s.send(lite1)
			s.send(lite2)
			d := s.Receive(Handout{ID: lite1.ID, Member: "x", Asked: time.Now(), Until: time.Now().Add(time.Second)})
			s.SeeLog(broker, "b", firstOffset, nil)
			s.pass(2, complete)
			s.work("y", lite2.ID)
			d.Begin()
			d.End(false)
		}
	}
	tell(t, Reordered, map[string]func(story){"the log has it": overdue(0)})
	tell(t, "", map[string]func(story){"retention has removed it": overdue(1)})
}

func TestARestoreMayBringARemovedLiteMessageBack(t *testing.T) {
	returns := func(firstAfterwards int64) func(story) {
		return func(s story) {
			s.send(lite1)
			s.send(lite2)
			s.SeeLog(broker, "b", 1, nil)
			s.pass(2, complete)
			s.work("x", lite2.ID)
			s.SeeLog(broker, "b", firstAfterwards, nil)
			s.logsOf(broker).winner = "b"
			s.Settle(broker, "b")
			s.work("x", lite1.ID)
		}
	}
	tell(t, Reordered, map[string]func(story){"the winner has removed it": returns(1)})
	tell(t, "", map[string]func(story){"the winner's log was restored": returns(0)})
}
