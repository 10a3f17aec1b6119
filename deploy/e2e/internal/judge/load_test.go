package judge

import (
	"slices"
	"testing"
	"time"
)

func expectLoadChecks(t *testing.T, name string, found []Finding, want ...Check) {
	t.Helper()
	if !slices.EqualFunc(found, want, func(f Finding, c Check) bool { return f.Check == c }) {
		t.Errorf("%s: the findings are %v, want the checks %v", name, found, want)
	}
}

func TestOverload(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	served := func(sent, consumed int64, bytes int) LoadSend {
		return LoadSend{Bytes: bytes, Sent: at(sent), Answered: at(sent + 1), Consumed: at(consumed), Confirmed: true}
	}
	enough := served(12, 16, 800)
	for name, tc := range map[string]struct {
		sends LoadSends
		want  []Check
	}{
		"the excess is refused":     {LoadSends{enough, {Sent: at(12), Busy: true}, {Sent: at(23)}}, nil},
		"too little is confirmed":   {LoadSends{served(12, 13, 799), {Bytes: 9, Answered: at(13)}}, []Check{Collapse}},
		"confirmed at other times":  {LoadSends{served(5, 6, 800), served(19, 20, 800)}, []Check{Collapse}},
		"a light send fails":        {LoadSends{enough, {Light: true, Sent: at(12)}}, []Check{CrowdedOut}},
		"it fails at the beginning": {LoadSends{enough, {Light: true, Sent: at(9)}}, nil},
		"a late consumer":           {LoadSends{served(12, 17, 800)}, []Check{ClientStalls}},
		"no consumer":               {LoadSends{enough, {Sent: at(12), Confirmed: true}}, []Check{ClientStalls}},
		"a failure after the end":   {LoadSends{enough, {Sent: at(24), Busy: true}}, []Check{NoRecovery}},
	} {
		o := Overload{
			Sends: tc.sends, Capacity: 100, LeastShare: 0.8, Settled: at(10), End: at(20), Patience: 3 * time.Second,
		}
		expectLoadChecks(t, name, o.Check(), tc.want...)
	}
}

func TestTheSendsOfALoad(t *testing.T) {
	sends := LoadSends{{ID: "confirmed", Confirmed: true}, {ID: "refused", Busy: true}, {ID: "late"}}
	expectLoadChecks(t, "a late send is stored", sends.CheckStored(map[string]int{"confirmed": 1, "late": 1}))
	expectLoadChecks(t, "the wrong send is stored", sends.CheckStored(map[string]int{"refused": 1}), Lost, Phantom)
	expectLoadChecks(t, "a duplicate", sends.CheckStored(map[string]int{"confirmed": 2}), StoredTwice)
	expectLoadChecks(t, "a confirmed burst", sends[:1].CheckBursts(false))
	expectLoadChecks(t, "a burst", sends.CheckBursts(false), NeedlessRefusal, Noticed)
	expectLoadChecks(t, "a burst in a pause", sends.CheckBursts(true), NeedlessRefusal)
	timedOut := LoadSends{{Busy: true, Answered: time.Time{}.Add(2300 * time.Millisecond)}}
	expectLoadChecks(t, "a send runs out of time in a pause", timedOut.CheckBursts(true))
	expectLoadChecks(t, "it does so without a pause", timedOut.CheckBursts(false), NeedlessRefusal)
}
