package core

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

func TestAListOfLiteTopicsUndoesNoChangeThatHasOvertakenIt(t *testing.T) {
	m, now := NewLiteMember(Subscription{"g", "t"}, "c", nil), time.Now()
	m.apply(&coordinator.LiteChange{Add: []string{"a", "b"}, Replace: true}, now)
	m.apply(&coordinator.LiteChange{Add: []string{"c"}, Asked: true}, now)
	m.apply(&coordinator.LiteChange{Remove: []string{"a"}, Asked: true}, now)
	for _, c := range []struct {
		list  []string
		after time.Duration
		want  bool
	}{
		{[]string{"a", "b"}, 0, true},
		{[]string{"b"}, time.Second, true},
		{[]string{"c"}, time.Second, false},
		{[]string{"b", "d"}, time.Second, false},
		{[]string{"a", "b"}, overtakeTime + time.Second, false},
	} {
		if got := m.isOvertaken(c.list, now.Add(c.after)); got != c.want {
			t.Errorf("%q after %v is overtaken: %v", c.list, c.after, got)
		}
	}
}

func TestAnIncompleteCopyRepeatsOnlyWhatItHasSeen(t *testing.T) {
	var notices []string
	m := NewLiteMember(Subscription{"g", "t"}, "c", func(lost []string) { notices = append(notices, lost...) })
	now := time.Now()
	m.expire(now)
	m.apply(&coordinator.LiteChange{Add: []string{"a", "lost"}, Asked: true}, now)
	m.undo(&coordinator.LiteChange{Add: []string{"a", "failed"}, Asked: true})
	m.lose(nil, []string{"lost"})
	m.lose(nil, []string{"lost"}) // from a second broker group
	got := m.repetition()
	slices.Sort(got.GetRemove())
	if got.GetReplace() || !slices.Equal(got.GetAdd(), []string{"a"}) ||
		!slices.Equal(got.GetRemove(), []string{"failed", "lost"}) || len(notices) != 1 {
		t.Errorf("it repeats %v, and has reported %q", got, notices)
	}
	m.apply(&coordinator.LiteChange{Add: []string{"a"}, Replace: true}, now)
	m.expire(now.Add(copyTime + time.Second))
	if got := m.repetition(); got.GetReplace() || len(got.GetAdd()) > 0 {
		t.Errorf("a copy that is out of date repeats %v", got)
	}
}

func TestACopyIsRepeatedAfterAChangeAtAStandIn(t *testing.T) {
	m := NewLiteMember(Subscription{"g", "t"}, "c", nil)
	m.answered(nil, &coordinator.LiteChange{Add: []string{"a"}}, &coordinator.LiteResult{Token: 7 << 32}, true)
	m.answered(nil, &coordinator.LiteChange{Remove: []string{"a"}, Asked: true}, &coordinator.LiteResult{}, false)
	if token := m.token(nil); token != 0 {
		t.Errorf("the next receive would go to the master with the token %x", token)
	}
}

// The copy may be outdated by then, and would remove lite topics that the member has taken again at another proxy.
func TestACopyThatHasBecomeSafeIsNotRepeatedAtTheNextMaster(t *testing.T) {
	for _, isSafe := range []bool{false, true} {
		m := NewLiteMember(Subscription{"g", "t"}, "c", nil)
		m.answered(nil, m.repetition(), &coordinator.LiteResult{Token: 7 << 32, Safe: new(false)}, true)
		m.answered(nil, m.emptyRepetition(), &coordinator.LiteResult{Token: 7 << 32, Safe: &isSafe}, false)
		m.answered(nil, m.emptyRepetition(), &coordinator.LiteResult{Token: 9 << 32, Safe: new(true), Intact: true}, false)
		if m.needsCopy(nil) == isSafe {
			t.Errorf("the copy was safe: %t, and is repeated: %t", isSafe, m.needsCopy(nil))
		}
	}
}

func TestACopyRepeatsNoLiteTopicOnceAChangeHasComeThroughAnotherProxy(t *testing.T) {
	const record = 7 << 32
	m := NewLiteMember(Subscription{"g", "t"}, "c", nil)
	sync := func(change *coordinator.LiteChange, token uint64) *coordinator.LiteChange {
		m.apply(change, time.Now())
		m.answered(nil, change, &coordinator.LiteResult{Token: token}, change.GetReplace())
		return m.repetition()
	}
	sync(&coordinator.LiteChange{Add: []string{"a"}, Replace: true}, record+5)
	if got := sync(&coordinator.LiteChange{Add: []string{"b"}, Asked: true}, record+6); len(got.GetAdd()) != 2 {
		t.Errorf("after its own change it repeats %v", got)
	}
	sync(&coordinator.LiteChange{Add: []string{"c"}, Asked: true}, record+8)
	got := sync(&coordinator.LiteChange{Add: []string{"c"}, Replace: true}, record+8)
	if got.GetReplace() || len(got.GetAdd()) > 0 {
		t.Errorf("it repeats %v", got)
	}
}

func TestTheMembersOfALiteGroupShareNoLine(t *testing.T) {
	ls := &lines{most: 10, front: 5}
	if l := ls.find(lineKey{client: "c", isLite: true}); l.key.client != "c" {
		t.Errorf("the line is %+v", l.key)
	}
}

func TestAProxyForgetsOldLiteGroups(t *testing.T) {
	r := &Receiver{c: &Core{}}
	for i := range 2*generationSize + 1 {
		r.c.liteGroups.Put(Subscription{strconv.Itoa(i), "t"}, true)
	}
	for i, want := range map[int]bool{0: false, generationSize: true, 2 * generationSize: true} {
		if got := r.keyOf(Terms{Subscription: Subscription{strconv.Itoa(i), "t"}}, "").isLite; got != want {
			t.Errorf("group %d counts as a lite group: %v", i, got)
		}
	}
}

func TestABacklogKeepsASubscriptionUntilItIsSafe(t *testing.T) {
	topic := route.Topic{QueueDatas: make([]route.QueueData, 1)}
	for name, c := range map[string]struct {
		result *coordinator.LiteResult
		isOwed bool
	}{
		"no answer":  {nil, true},
		"a stand-in": {&coordinator.LiteResult{Safe: new(false)}, true},
		"no slave":   {&coordinator.LiteResult{Token: 7 << 32, Safe: new(false)}, true},
		"safe":       {&coordinator.LiteResult{Token: 7 << 32, Safe: new(true)}, false},
	} {
		m := NewLiteMember(Subscription{"g", "t"}, "c", nil)
		change := &coordinator.LiteChange{Add: []string{"a"}, Asked: true}
		m.finish(topic, change, []*coordinator.LiteResult{c.result}, true, true)
		m.answered(nil, m.emptyRepetition(), &coordinator.LiteResult{Token: 9 << 32, Safe: new(true), Intact: true}, false)
		backlog, _ := m.backlogOf(topic, nil)
		if _, isOwed := backlog.GetAges()["a"]; isOwed != c.isOwed || (m.token(nil) == 0) != c.isOwed {
			t.Errorf("%s: the next master has the token %x and the backlog %v", name, m.token(nil), backlog)
		}
	}
}
