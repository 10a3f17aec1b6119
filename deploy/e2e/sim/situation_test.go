package sim

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
)

// situationAfter makes a situation from steps such as "down a0". The first node is the master.
func situationAfter(t *testing.T, layoutName, steps string) *situation {
	layout, err := world.FindLayout(layoutName)
	if err != nil {
		t.Fatal(err)
	}
	w := world.New(world.Options{Layout: layout, Form: world.Services, AsyncFlush: true})
	s := newSituation(w)
	for _, v := range s.views {
		v.serves = true
	}
	for step := range strings.SplitSeq(steps, ", ") {
		verb, name, _ := strings.Cut(step, " ")
		m := w.Machines[slices.IndexFunc(w.Machines, func(m *world.Machine) bool { return m.Name == name })]
		switch v := s.views[w.Groups[0]]; verb {
		case "down":
			s.add(&harm{machines: []*world.Machine{m}})
		case "restarted":
			s.touch([]*world.Machine{m})
		case "rebooted":
			s.losePower(m)
		case "emptied":
			s.loseFolder(m)
		case "promoted":
			s.promote(w.Groups[0], m, 0, false)
		case "forced":
			s.promote(w.Groups[0], m, 2, true)
			v.master = m
		case "crawls":
			s.add(&harm{machines: []*world.Machine{m}, severe: true})
		case "alone":
			s.wasAlone[m], v.serves, v.aloneSince = true, true, time.Now().Add(-time.Minute)
		}
	}
	return s
}

func TestWhatTheLayoutsPromise(t *testing.T) {
	for _, tc := range []struct {
		layout, steps         string
		group, clients, keeps bool
	}{
		{"3", "down a0", true, true, true},
		{"3", "down a0, down a1", false, false, true},
		{"3", "restarted a1, down a0", true, false, true},
		{"3", "rebooted a1, down a0", false, false, true},
		{"3", "rebooted a1, emptied a0", false, false, false},
		{"3", "down p0", true, true, true},
		{"3", "down p0, down p1", true, false, true},
		{"5", "down a0, down a1", true, true, true},
		{"5", "rebooted a0, rebooted a1", true, true, true},
		{"5", "rebooted a0, rebooted a1, rebooted a2", false, false, false},
		{"witness", "down a0", true, true, true},
		{"witness", "down a0, down w", false, false, true},
		{"witness", "alone a0, down a0", false, false, true},
		{"witness", "alone a0, emptied a0", false, false, true},
		{"witness", "down a1, alone a0, rebooted a0", true, true, true},
		{"mutual", "down a1, down b1", true, true, true},
		{"mutual", "down a1, down b0", false, false, true},
		{"sync", "down a1", false, false, true},
		{"sync", "promoted a1", true, true, true},
		{"3", "promoted a1, down a1", true, true, true},
		{"3", "crawls a1", true, true, true},
		{"3", "crawls a0", false, false, true},
		{"3", "crawls p0", true, false, true},
		{"witness", "crawls w", true, true, true},
		{"witness", "crawls a1", false, false, true},
		{"witness", "restarted a1, alone a0, down a0, forced a1", true, true, false},
		{"mutual", "crawls b1", true, false, true},
		{"async", "down a1", true, true, true},
		{"async", "rebooted a0", false, false, false},
		{"async", "promoted a1", true, true, false},
		{"async", "promoted a1, down a1", false, false, false},
	} {
		s := situationAfter(t, tc.layout, tc.steps)
		group, clients, keeps := s.mustServe(s.world.Groups[0]), s.mustServeClients(), !s.mayLoseChanges(s.world.Groups[0])
		if group != tc.group || clients != tc.clients || keeps != tc.keeps {
			t.Errorf("%+v: the group must serve: %t, its clients: %t; it keeps all changes: %t",
				tc, group, clients, keeps)
		}
	}
}

func TestAnUnrelatedFaultRestartsNoClock(t *testing.T) {
	for _, tc := range []struct {
		layout, steps  string
		group, clients bool
	}{
		{"3", "down a0", true, true},
		{"3", "down a1", false, false},
		{"3", "restarted a2, down a1", true, true},
		{"3", "down p0", false, true},
		{"witness", "down w", false, false},
		{"witness", "down a1", true, true},
		{"mutual", "down b1", false, true},
		{"async", "down a1", false, false},
	} {
		s := situationAfter(t, tc.layout, tc.steps)
		group, clients := !s.views[s.world.Groups[0]].disturbed.IsZero(), !s.clientsDisturbed.IsZero()
		if group != tc.group || clients != tc.clients {
			t.Errorf("%+v: the group's clock restarts: %t, the clients' clock: %t", tc, group, clients)
		}
	}
}

func TestStallsThatBreakABound(t *testing.T) {
	for _, tc := range []struct {
		layout, steps, who string
		stall              time.Duration
	}{
		{"3", "down a0", "broker-a", 20 * time.Second},
		{"3", "down a0", "plain/producer", 45 * time.Second},
		{"3", "down a0", "plain/consumer", 75 * time.Second},
		{"witness", "down a1, down w", "the probes' consumer", 70 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := situationAfter(t, tc.layout, tc.steps)
			served := map[string]time.Time{"plain/producer": time.Now(), "plain/consumer": time.Now()}
			demands := append(s.groupDemands(), s.clientDemands(served)...)
			if slices.ContainsFunc(demands, demand.broken) {
				t.Errorf("%+v: a demand is broken at once", tc)
			}
			time.Sleep(tc.stall)
			if !slices.ContainsFunc(demands, func(d demand) bool { return d.who == tc.who && d.broken() }) {
				t.Errorf("%+v: the stall passes", tc)
			}
		})
	}
}

func TestALossOfPowerExcusesNothingWithTheDefaultFlush(t *testing.T) {
	s := situationAfter(t, "3", "restarted a0")
	s.world.AsyncFlush = false
	g := s.world.Groups[0]
	for _, m := range g.Nodes {
		s.losePower(m)
	}
	if s.mayLoseChanges(g) {
		t.Error("a loss of power risks changes")
	}
}

func TestOnlyForceLetsAnAsynchronousSlavePrevail(t *testing.T) {
	for steps, want := range map[string]bool{"promoted a1": false, "forced a1": true} {
		s := situationAfter(t, "async", steps)
		if g := s.world.Groups[0]; s.prevails(g, g.Nodes[1], 3) != want {
			t.Errorf("after %q, a loss is excused: %t", steps, !want)
		}
	}
}

func TestAForgottenPromotionExcusesNothing(t *testing.T) {
	s := situationAfter(t, "standby", "forced dr")
	g := s.world.Groups[0]
	if !s.mayLoseChanges(g) {
		t.Error("the promotion of the standby risks no change")
	}
	if s.forgetPromotions(); s.mayLoseChanges(g) || s.prevails(g, g.Standby, 3) {
		t.Error("the promotion still excuses a loss")
	}
}

func TestABrokerGroupThatNoProxyKnowsHasNoLastNode(t *testing.T) {
	s := situationAfter(t, "mutual", "down a0, down a1")
	if s.world.AddsGroup = true; s.hasLastNode() {
		t.Error("the new broker group must serve before it is added")
	}
	if s.world.ListAllGroups(); !s.hasLastNode() {
		t.Error("the new broker group need not serve after it is added")
	}
}
