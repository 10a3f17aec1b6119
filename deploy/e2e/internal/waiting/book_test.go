package waiting

import (
	"testing"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/pkg/client"
)

func TestJudge(t *testing.T) {
	const due = 1000
	type found struct{ lost, early, forbidden, repeats int }
	for _, tc := range []struct {
		name    string
		kind    Kind
		promise judge.Promise
		copies  []int64 // their store times
		want    found
	}{
		{"on time", Timer, judge.MustBeStored, []int64{due}, found{}},
		{"lost", Level, judge.MustBeStored, nil, found{lost: 1}},
		{"unconfirmed", Level, judge.MayBeStored, nil, found{}},
		{"early", Timer, judge.MayBeStored, []int64{due - 1, due}, found{early: 1}},
		{"repeated", Timer, judge.MustBeStored, []int64{due, due + 1}, found{repeats: 1}},
		{"repeated without a reason", Level, judge.MustBeStored, []int64{due, due}, found{forbidden: 1}},
		{"recalled", Recalled, judge.Withdrawn, nil, found{}},
		{"recalled in vain", Recalled, judge.Withdrawn, []int64{due}, found{forbidden: 1}},
		{"committed twice", Committed, judge.MustBeStored, []int64{due, due}, found{forbidden: 1}},
	} {
		var b Book
		n, m := b.add(Entry{Kind: tc.kind})
		b.note(n, true, tc.promise, due)
		for _, at := range tc.copies {
			b.Saw(&client.StoredMessage{Message: m, StoreTimestamp: at})
		}
		v := b.Judge(func(e Entry) bool { return e.Kind != Level })
		count := func(checks ...judge.Check) int { return len(judge.Texts(v.Findings, checks...)) }
		got := found{count(judge.Lost), count(judge.Early), count(judge.Uncommitted, judge.StoredTwice), v.Repeats}
		if got != tc.want {
			t.Errorf("%s: %+v, want %+v", tc.name, got, tc.want)
		}
	}
	var b Book
	b.Saw(&client.StoredMessage{})
	if len(b.Judge(nil).Findings) != 1 {
		t.Error("a message that was never sent passes")
	}
}
