package judge

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestAnOrdinaryDayAllowsOnlyWhatItsStepsExplain(t *testing.T) {
	const lasts = 10 * time.Second
	events := map[rune]func(story, *Audience){
		'.': func(story, *Audience) { time.Sleep(6 * time.Second) },
		'!': func(s story, _ *Audience) {
			s.Allow(Allowance{"crash", m.Topic, time.Now(), lasts, lasts, lasts, false, time.Time{}})
		},
		'?': func(s story, _ *Audience) {
			s.Allow(Allowance{"silence", m.Topic, time.Now(), lasts, lasts, lasts, true, time.Time{}})
		},
		'p': func(s story, _ *Audience) { s.Allow(Allowance{Step: "planned", Topic: m.Topic, At: time.Now()}) },
		't': func(s story, _ *Audience) { s.Try(m) },
		's': func(s story, _ *Audience) { s.send(m) },
		'f': func(s story, _ *Audience) { s.FailSend(m.Topic) },
		'c': func(s story, _ *Audience) { s.consume(m.ID) },
		'r': func(s story, _ *Audience) { // The listener fails, and a classic consumer stores a retry.
			s.Deliver(m.ID, true)()
			retries := Queue{Topic: "%RETRY%" + m.Topic}
			s.store("a", Record{ID: m.ID, Topic: retries.Topic, Places: []Place{{Queue: retries}}, Retry: true})
		},
		'b': func(_ story, a *Audience) { a.Deliver(m.ID) },
		'a': func(_ story, a *Audience) { a.Away(lasts) },
	}
	for name, tc := range map[string]struct {
		events string
		want   []Check
	}{
		"a send fails in a crash":        {"!.f", nil},
		"sends fail after it":            {"!..ff", []Check{Noticed}},
		"a send fails in a planned step": {"pf", []Check{Noticed}},
		"a slow send":                    {"t.s", []Check{Noticed}},
		"a message waits in a crash":     {"s!..cb", nil},
		"it waits for longer":            {"s!...cb", []Check{Noticed, Noticed}},
		"it has waited before":           {"s.!c", []Check{Noticed}},
		"only the broadcaster is away":   {"as.cb", []Check{Noticed}},
		"a recent message comes again":   {"sc.!c", nil},
		"it comes a third time":          {"sc.!cc", []Check{Repeated}},
		"two retries come again":         {"srrc.!cc", nil},
		"they come more often":           {"srrc.!cccc", []Check{Repeated}},
		"an old message comes again":     {"sc..!c", []Check{Repeated}},
		"a repeat in a planned step":     {"scpc", []Check{Repeated}},
		"repeats after a stand-in":       {"scb?ccbb", nil},
		"old ones after a stand-in":      {"scb..?cb", []Check{Repeated, Repeated}},
		"two copies":                     {"ssccbb", nil},
		"a broadcaster goes back":        {"sb!b", []Check{Repeated}},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := story{History: New(), Stored: Stored{Copies: map[string][]string{}}}
			broadcaster := s.Broadcaster("b", m.Topic)
			for _, event := range tc.events {
				events[event](s, broadcaster)
			}
			wantChecks(t, name, s.BeyondAllowances(3*time.Second), tc.want...)
		})
	}
}

func TestASimpleConsumerWorksItsBacklogOffAtItsOwnPace(t *testing.T) {
	for wasAway, want := range map[bool][]Check{true: nil, false: {Noticed}} {
		synctest.Test(t, func(t *testing.T) {
			s := story{History: New(), Stored: Stored{Copies: map[string][]string{}}}
			if wasAway {
				s.Away(m.Topic, time.Second)
			}
			s.send(Message{ID: "first", Topic: m.Topic})
			s.send(m)
			first := s.Receive(Handout{ID: "first", Until: time.Now().Add(time.Minute)})
			<-time.After(6 * time.Second)
			first.Acked()
			s.consume(m.ID)
			wantChecks(t, "a backlog", s.BeyondAllowances(3*time.Second), want...)
		})
	}
}

func TestElections(t *testing.T) {
	wantChecks(t, "one", CheckElections(broker, "crash", 1, 1))
	wantChecks(t, "two", CheckElections(broker, "crash", 2, 1), NeedlessElection)
}

func TestOnlyAGroupBehindTheLocalLogWaitsForTheBucket(t *testing.T) {
	for first, behind := range map[int64]bool{0: false, 2: true} {
		synctest.Test(t, func(t *testing.T) {
			s := story{History: New(), Stored: Stored{Copies: map[string][]string{}}}
			s.sendInOrder("1")
			s.consume("1")
			s.pass(1, complete)
			s.sendInOrder("2", "3")
			s.SeeLog(broker, "b", first, nil)
			s.pass(5, complete)
			pauses := s.Pauses("t", s.began, time.Now(), time.Second)
			if got := s.RemovedSince(s.Position("t")); got != behind || (len(pauses) == 0) != behind {
				t.Errorf("in a log from %d on, the group is behind: %t; its pauses are %v", first, got, pauses)
			}
		})
	}
}
