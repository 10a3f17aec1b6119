package waiting

import (
	"testing"

	"github.com/tandemlog/tandem/pkg/client"
)

func TestJudge(t *testing.T) {
	const due = 1000
	type found struct{ lost, early, forbidden, repeats int }
	for _, tc := range []struct {
		name    string
		kind    Kind
		promise promise
		copies  []int64 // their store times
		want    found
	}{
		{"on time", Timer, always, []int64{due}, found{}},
		{"lost", Level, always, nil, found{lost: 1}},
		{"unconfirmed", Level, none, nil, found{}},
		{"early", Timer, none, []int64{due - 1, due}, found{early: 1}},
		{"repeated", Timer, always, []int64{due, due + 1}, found{repeats: 1}},
		{"recalled", Recalled, never, nil, found{}},
		{"recalled in vain", Recalled, never, []int64{due}, found{forbidden: 1}},
		{"committed twice", Committed, always, []int64{due, due}, found{forbidden: 1}},
	} {
		var b Book
		n, m := b.add(Entry{Kind: tc.kind})
		b.note(n, true, tc.promise, due)
		for _, at := range tc.copies {
			b.Saw(&client.StoredMessage{Message: m, StoreTimestamp: at})
		}
		v := b.Judge()
		if got := (found{len(v.Lost), len(v.Early), len(v.Forbidden), v.Repeats}); got != tc.want {
			t.Errorf("%s: %+v, want %+v", tc.name, got, tc.want)
		}
	}
	var b Book
	b.Saw(&client.StoredMessage{})
	if len(b.Judge().Forbidden) != 1 {
		t.Error("a message that was never sent passes")
	}
}
