package admin

import "testing"

func TestResentLiteMessagesThatNoMemberHasTakenAreExplained(t *testing.T) {
	for state, want := range map[State]int{StateWaiting: 1, StateDue: 1, StatePostponed: 0} {
		d, q := &GroupDescription{}, GroupQueue{Topic: "%RETRY%g_t", Oldest: &Unfinished{}}
		q.Oldest.State = state
		d.Group, d.MemberCount, d.Lite, d.Queues = "g", 1, &LiteLag{Parent: "t"}, []GroupQueue{q}
		e := &examination{GroupDescription: d, alike: map[string]int{}}
		if e.liteTopics(); e.alike[FindingNoSubscriber] != want {
			t.Errorf("for a message that is %s, the findings are %v", state, e.found)
		}
	}
}
