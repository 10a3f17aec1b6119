package core

import (
	"errors"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandemlog/tandem/services/proxy/internal/overload"
)

func keyOf(group, client int) lineKey {
	return lineKey{Subscription: Subscription{strconv.Itoa(group), "t"}, client: strconv.Itoa(client)}
}

func TestFewReceivesWaitAtTheCoordinatorAndEachLineHasOneThere(t *testing.T) {
	const most, groups, members, queues = 100, 10, 100, 10
	ls := &lines{most: most}
	places := make([]place, groups*members*queues)
	for i := range places {
		if front, wake := ls.enter(&places[i], keyOf(i/queues%groups, i/queues), true); !front && wake == nil {
			t.Fatalf("receive %d has no place", i)
		}
	}
	for i := range places {
		ls.leave(&places[i], i%3 == 0)
		for _, l := range ls.all {
			if l.front == 0 || ls.front > most {
				t.Fatalf("after %d receives, %d are in front of %v, and %d in all", i, l.front, l.key, ls.front)
			}
		}
	}
	if len(ls.all) > 0 || ls.front != 0 {
		t.Errorf("%d lines and %d receives are left", len(ls.all), ls.front)
	}
}

func TestMessagesMoveTwoReceivesUpAndALeaveNone(t *testing.T) {
	ls := &lines{most: 100}
	places := make([]place, 10)
	for i := range places {
		ls.enter(&places[i], keyOf(0, 0), true)
	}
	expect := func(what string, front, behind int) {
		t.Helper()
		if got := ls.all[keyOf(0, 0)].behind.Len(); ls.front != front || got != behind {
			t.Errorf("%s: %d in front and %d behind, want %d and %d", what, ls.front, got, front, behind)
		}
	}
	expect("idle", inFront, 8)
	ls.leave(&places[0], true)
	expect("after messages", inFront+1, 6)
	ls.leave(&places[1], false)
	expect("after an empty answer", inFront, 6)
	ls.dismiss("0", "another")
	expect("after another member has left", inFront, 6)
	ls.dismiss("0", "0")
	expect("after the member has left", inFront, 0)
	if front, dismissed := ls.stopQueuing(&places[2]); front || !dismissed {
		t.Errorf("a receive of that member is in front: %v, dismissed: %v", front, dismissed)
	}
}

func TestAtALimitAReceivePausesAndTheProxyReportsIt(t *testing.T) {
	for name, c := range map[string]struct {
		used        int64
		first, then error
		report      string
	}{
		"no place in front": {0, ErrParked, nil, "maxReceives"},
		"no memory":         {1 << 20, ErrParked, errBusy, "no memory"},
		"no reserve":        {2 << 20, ErrFull, nil, "no memory"},
	} {
		synctest.Test(t, func(t *testing.T) {
			core := &Core{lines: lines{most: 1, front: 1}}
			core.Waiting.Size = 1 << 20
			core.Waiting.TakeUpTo(c.used, c.used)
			r := core.Admit(0, nil)
			r.end = time.Now().Add(time.Minute)
			err := r.lineUp(t.Context(), keyOf(0, 0))
			if _, until := r.Pause(); !errors.Is(err, c.first) || r.parked && time.Until(until) != limitPause {
				t.Errorf("%s: %v, with a pause until %v", name, err, until)
			}
			r.Done()
			if !errors.Is(r.refusal, c.then) || core.Waiting.Used() != c.used {
				t.Errorf("%s: the answer is %v, and %d bytes are held", name, r.refusal, core.Waiting.Used())
			}
			if got := core.Limits.Report(); len(got) != 1 || !strings.Contains(got[0].GetProblem(), c.report) {
				t.Errorf("%s: the proxy reports %v", name, got)
			}
			<-time.After(overload.ReportedFor)
			if got := core.Limits.Report(); got != nil {
				t.Errorf("%s: the proxy still reports %v", name, got)
			}
		})
	}
}
