package sim

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
)

// situationAfter makes a situation from steps such as "down a0". The first node is the master.
func situationAfter(t *testing.T, layoutName, steps string) *situation {
	layout, err := world.FindLayout(layoutName)
	if err != nil {
		t.Fatal(err)
	}
	w := world.New(world.Options{Layout: layout, Form: world.Services})
	s := newSituation(w)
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
			s.promote(s.world.Groups[0], 0)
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
		{"sync", "promoted a1", false, false, true},
		{"async", "down a1", true, true, true},
		{"async", "rebooted a0", false, false, false},
		{"async", "promoted a1", false, false, false},
	} {
		s := situationAfter(t, tc.layout, tc.steps)
		group, clients, keeps := s.mustServe(s.world.Groups[0]), s.mustServeClients(), !s.mayLoseMessages()
		if group != tc.group || clients != tc.clients || keeps != tc.keeps {
			t.Errorf("%+v: the group must serve: %t, its clients: %t; it keeps all messages: %t",
				tc, group, clients, keeps)
		}
	}
}
