package store_test

import (
	"slices"
	"testing"

	"github.com/tandemlog/tandem/services/storage/internal/store"
)

func TestHintsNameSlavesThatHaveTheMessages(t *testing.T) {
	fill := func(o store.SlaveReads) *rig {
		r := newRig(t, store.Options{SlaveReads: o}, newSlaves(0))
		if _, err := r.PutBatch(t.Context(), slices.Repeat([]store.Message{*msg("m")}, 20), byStore); err != nil {
			t.Fatal(err)
		}
		r.show(t)
		return r
	}
	size := fill(store.SlaveReads{}).log.End() / 20
	r := fill(store.SlaveReads{Cached: 8 * size, Slaves: func() []store.SlaveLog {
		return []store.SlaveLog{{}, {Address: "lags", To: 7*size + 1}, {Address: "cleaned", From: 3 * size, To: 20 * size}}
	}})
	lags, cleaned := store.SlaveHint{Address: "lags", Until: 7}, store.SlaveHint{Address: "cleaned", Until: 16}
	for at, want := range map[int64][]store.SlaveHint{
		0: {lags}, 3: {lags, cleaned}, 5: {cleaned}, 11: {cleaned}, 12: nil, 20: nil,
	} {
		got, err := r.Get(t.Context(),
			&store.Get{Topic: "T", QueueOffset: at, MaxMessages: 1, MaxBytes: 1 << 20, MaxFirstBytes: 1 << 20})
		if err != nil || !slices.Equal(got.Hints, want) {
			t.Errorf("at %d: %v, %v; want %v", at, got.Hints, err, want)
		}
	}
}
