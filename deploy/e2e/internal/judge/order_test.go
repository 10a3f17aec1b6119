package judge

import (
	"testing"
	"testing/synctest"
	"time"
)

func (s story) sendInOrder(ids ...string) {
	for _, id := range ids {
		s.send(Message{ID: id, Topic: "t", Key: "k"})
	}
}

// work has a member get one answer, and succeed with its messages.
func (s story) work(member string, ids ...string) {
	time.Sleep(time.Millisecond)
	for _, id := range ids {
		d := s.Receive(Handout{ID: id, Member: member, Attempt: 1, Asked: time.Now()})
		d.Begin()
		d.End(false)
		d.Acked()
	}
}

func TestTheOrderOfRepeatsAndReplays(t *testing.T) {
	again := func(cause func(story), answers ...[]string) func(story) {
		return func(s story) {
			s.pass(1, complete)
			s.sendInOrder("1", "2")
			s.work("x", "1", "2")
			s.pass(1, complete)
			cause(s)
			for _, ids := range answers {
				s.work("x", ids...)
			}
		}
	}
	crash := func(s story) { s.pass(1, ledByB) }
	reset := func(s story) { s.Reset(Reset{Broker: broker, Topic: "t", To: s.began, Asked: time.Now(), Saved: true}) }
	tell(t, Reordered, map[string]func(story){
		"a repeated batch":       again(crash, []string{"2", "1"}),
		"a replay":               again(reset, []string{"2"}, []string{"1"}),
		"a step without a cause": again(func(story) {}, []string{"1"}),
	})
	tell(t, "", map[string]func(story){
		"a repeated batch":           again(crash, []string{"1", "2"}),
		"a new member":               again(func(s story) { s.Away("t", 0) }, []string{"1", "2"}),
		"a replay that begins later": again(reset, []string{"2"}, []string{"1"}, []string{"2"}),
	})
}

// A push consumer begins the receives for all its queues at one moment, and each of them may get any queue.
func TestReceivesThatBeginTogetherHaveTheirOwnAnswers(t *testing.T) {
	stepBack := func(secondCall int64) func(story) {
		return func(s story) {
			s.pass(1, complete)
			s.sendInOrder("1", "2")
			s.work("x", "1", "2")
			s.pass(1, ledByB)
			s.Receive(Handout{ID: "2", Member: "x", Asked: time.Now(), Call: 1})
			s.Receive(Handout{ID: "1", Member: "x", Asked: time.Now(), Call: secondCall})
		}
	}
	tell(t, Reordered, map[string]func(story){"within one answer": stepBack(1)})
	tell(t, "", map[string]func(story){"from one answer to the next": stepBack(2)})
}

func TestTheOrderOfALiteMessageThatOneMasterHasRemoved(t *testing.T) {
	overtake := func(remover string, keptMeanwhile bool, lastWinner string) func(story) {
		return func(s story) {
			see := func(first int64) {
				time.Sleep(time.Second)
				s.SeeLog(broker, remover, first, []Record{s.logsOf(broker).ends[remover].Record})
			}
			for _, id := range []string{"1", "2"} {
				s.send(Message{ID: id, Topic: "t", Key: "k", Lite: true})
			}
			s.follow("b", "a")
			if !keptMeanwhile {
				see(1)
			}
			if s.work("x", "2"); keptMeanwhile {
				see(0)
				see(1)
			}
			s.prevail("b")
			s.work("x", "1")
			s.prevail(lastWinner)
			s.Settle(broker, lastWinner)
		}
	}
	removeEarlier := func(firstOfWinner int64) func(story) {
		return func(s story) {
			for _, id := range []string{"1", "2"} {
				s.send(Message{ID: id, Topic: "t", Key: "k", Lite: true})
			}
			last := []Record{s.logsOf(broker).ends["a"].Record}
			s.SeeLog(broker, "a", 1, last)
			s.SeeLog(broker, "b", firstOfWinner, last)
			s.Settle(broker, "a")
			s.work("x", "2")
			s.prevail("b")
			s.work("x", "1")
			s.Settle(broker, "b")
		}
	}
	tell(t, Reordered, map[string]func(story){
		"the loser still had it":    overtake("a", true, "b"),
		"the winner has removed it": overtake("b", false, "b"),
		"both had removed it":       removeEarlier(1),
	})
	tell(t, "", map[string]func(story){
		"the loser had removed it": overtake("a", false, "b"),
		"that loser wins later":    overtake("a", false, "a"),
		"in an earlier episode":    removeEarlier(0),
	})
}

func TestWorkSideBySide(t *testing.T) {
	overlap := func(invisible time.Duration, seconds int, state State) func(story) {
		return func(s story) {
			s.sendInOrder("1", "2")
			handout := Handout{ID: "1", Member: "x", Asked: time.Now()}
			if invisible > 0 {
				handout.Until = time.Now().Add(invisible)
			}
			d := s.Receive(handout)
			d.Begin()
			s.pass(seconds, state)
			s.work("y", "2")
			s.pass(1, state)
			d.End(false)
		}
	}
	tell(t, Overlapping, map[string]func(story){
		"within the invisible time": overlap(time.Minute, 40, ledByB),
		"soon after a failover":     overlap(0, 5, ledByB),
		"without a fault":           overlap(0, 40, complete),
		"just after a reset": func(s story) {
			s.Reset(Reset{Broker: broker, Topic: "t", Asked: time.Now()})
			overlap(time.Minute, 5, complete)(s)
		},
	})
	tell(t, "", map[string]func(story){
		"after the invisible time":     overlap(time.Second, 2, complete),
		"the member may be cut off":    overlap(0, 40, ledByB),
		"each has a master of its own": func(s story) { overlap(0, 5, ledByB)(s); s.Split(s.began) },
	})
}

func TestTheOrderOfPriorities(t *testing.T) {
	backlog := func(seconds int, state State, consume func(story)) func(story) {
		return func(s story) {
			s.send(Message{ID: "low", Topic: "t", Prioritized: true})
			s.send(Message{ID: "high", Topic: "t", Prioritized: true, Priority: 1})
			s.pass(seconds, state)
			consume(s)
		}
	}
	lowFirst := func(s story) { s.work("x", "low"); s.work("x", "high") }
	promotedAndBack := func(s story) {
		s.prevail("b")
		s.work("x", "low")
		s.prevail("a")
		s.work("x", "high")
	}
	afterAFreeze := func(seconds int) func(story) {
		return backlog(2, ledByA, func(s story) {
			s.pass(90, State{})
			s.pass(seconds, ledByA)
			lowFirst(s)
		})
	}
	behindPoison := func(isArchived, isDeadBefore bool) func(story) {
		return func(s story) {
			deadLetter := Record{ID: "poison", Topic: "%DLQ%t", Retry: true}
			s.send(Message{ID: "poison", Topic: "t", Prioritized: true, Priority: 1})
			s.work("x", "poison")
			if isDeadBefore {
				s.store("a", deadLetter)
			}
			backlog(2, ledByA, func(s story) {
				if isArchived {
					s.SeeLog(broker, "a", 1, nil)
				}
				s.pass(2, ledByA)
				s.work("x", "low")
				if !isDeadBefore {
					s.store("a", deadLetter)
				}
				s.work("x", "high")
			})(s)
		}
	}
	tell(t, "", map[string]func(story){"a dead letter is copied from the archive": behindPoison(true, false)})
	tell(t, PassedOver, map[string]func(story){
		"it is copied from the local log": behindPoison(false, false), "it was copied before": behindPoison(true, true),
	})
	tell(t, "", map[string]func(story){"a frozen leader has just served an old request": afterAFreeze(5)})
	tell(t, PassedOver, map[string]func(story){"that lease has run out": afterAFreeze(12)})
	tell(t, "", map[string]func(story){"the promoted node lacked it": backlog(2, ledByB, promotedAndBack)})
	tell(t, PassedOver, map[string]func(story){
		"the promoted node had it": backlog(2, ledByB, func(s story) { s.follow("b", "a"); promotedAndBack(s) }),
		"it was back by then":      backlog(2, ledByA, func(s story) { s.prevail("b"); s.prevail("a"); lowFirst(s) }),
		"in one answer":            backlog(2, standIn, func(s story) { s.work("x", "low", "high") }),
		"in two answers":           backlog(2, ledByA, lowFirst),
	})
	tell(t, "", map[string]func(story){
		"the urgent one first":   backlog(2, complete, func(s story) { s.work("x", "high", "low") }),
		"it has just been sent":  backlog(0, complete, lowFirst),
		"a stand-in may lack it": backlog(2, standIn, lowFirst),
		"an answer was lost":     backlog(2, complete, func(s story) { s.Miss("t", time.Now()); lowFirst(s) }),
	})
}

func TestWhatApplicationsNotice(t *testing.T) {
	const bound = 3 * time.Second
	for name, tc := range map[string]struct {
		play func(*History)
		want int
	}{
		"nothing":         {func(h *History) { h.Confirm("m"); h.Deliver("m", false) }, 0},
		"a failed send":   {func(h *History) { h.FailSend("t") }, 1},
		"a slow send":     {func(h *History) { time.Sleep(2 * bound); h.Confirm("m"); h.Deliver("m", false) }, 1},
		"a pause":         {func(h *History) { h.Confirm("m"); time.Sleep(2 * bound); h.Deliver("m", false) }, 1},
		"an absent group": {func(h *History) { h.Confirm("m"); h.Away("t", bound) }, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			h := New()
			h.Try(m)
			tc.play(h)
			time.Sleep(2 * bound)
			got := append(h.Disturbances("t", h.began, bound), h.Pauses("t", h.began, time.Now(), bound)...)
			if len(got) != tc.want || tc.want > 0 && got[0].Check != Noticed {
				t.Errorf("%s: the findings are %v", name, got)
			}
		})
	}
}
