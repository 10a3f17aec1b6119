package store_test

import (
	"context"
	"errors"
	"math"
	"testing"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/storage/internal/derived"
	"github.com/tandemlog/tandem/services/storage/internal/derived/keyindex"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

// surplusKeys is a key index with an entry that points into the first record, and that no comparison removes.
type surplusKeys struct{ comparisons int }

func (k *surplusKeys) Read(_ context.Context, read func() error) error {
	if err := read(); !errors.Is(err, derived.ErrIndexDamaged) {
		return err
	}
	k.comparisons++
	return read()
}

func (*surplusKeys) Find(_ context.Context, _ keyindex.Query, yield func(offset int64) bool) error {
	if yield(1) {
		yield(0)
	}
	return nil
}

func TestASearchPassesOverASurplusEntry(t *testing.T) {
	keys := &surplusKeys{}
	r := newRig(t, store.Options{Keys: keys}, newSlaves(0))
	m := msg("x")
	m.Properties = record.AppendProperty(nil, record.PropertyKeys, "k")
	if _, err := r.Put(t.Context(), m, byStore); err != nil {
		t.Fatal(err)
	}
	r.show(t)
	search := &store.KeyGet{Query: keyindex.Query{Topic: "T", Key: "k", To: math.MaxInt64}, MaxFirstBytes: 1 << 20}
	for range 2 {
		if found, _, err := r.GetByKey(t.Context(), search); err != nil || len(found) != 1 || keys.comparisons != 1 {
			t.Fatalf("%d messages after %d comparisons, %v", len(found), keys.comparisons, err)
		}
	}
}
