package store_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/services/internal/mappedfile"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

// newSparseRig has 100 messages, and every tenth one has the tag "wanted".
func newSparseRig(t *testing.T) *rig {
	t.Helper()
	r := newRig(t, store.Options{AppendPropCRC: true}, newSlaves(0))
	for i := range 100 {
		m, tag := msg(fmt.Sprint(i)), "others"
		if i%10 == 0 {
			tag = "wanted"
		}
		m.Properties = record.AppendProperty(nil, record.PropertyTags, tag)
		_, err := r.Put(t.Context(), m, byStore)
		testkit.Must(t, err)
	}
	r.show(t)
	return r
}

func isWanted(properties []byte) bool { return bytes.Contains(properties, []byte("wanted")) }

func TestAReadPassesOverWhatIsRejectedWithinItsSpan(t *testing.T) {
	r := newSparseRig(t)
	for _, c := range []struct {
		span, next int64
		want       []int64
	}{
		{span: 0, next: 100, want: []int64{60, 70, 80, 90}},
		{span: 21, next: 81, want: []int64{60, 70, 80}},
		{span: 20, next: 80, want: []int64{60, 70}},
	} {
		g := get(55)
		g.Select, g.MaxSpan = isWanted, c.span
		got, err := r.Get(t.Context(), g)
		var offsets []int64
		for i := range got.Records {
			offsets = append(offsets, got.Records[i].View.QueueOffset)
		}
		if err != nil || !slices.Equal(offsets, c.want) || got.Next != c.next {
			t.Errorf("with a span of %d, the read has %v and goes on at %d; error: %v", c.span, offsets, got.Next, err)
		}
	}
}

func TestARecordWithDamagedPropertiesIsNotPassedOver(t *testing.T) {
	r := newSparseRig(t)
	f, err := r.fs.OpenFile(filepath.Join("data", "commitlog", mappedfile.Name(0)), os.O_RDWR, 0)
	testkit.Must(t, err)
	start := make([]byte, 256)
	_, readErr := f.ReadAt(start, 0)
	_, writeErr := f.WriteAt([]byte("x"), int64(bytes.Index(start, []byte("wanted"))))
	testkit.Must(t, errors.Join(readErr, writeErr, f.Close()))
	g := get(0)
	g.Select = isWanted
	if got, err := r.Get(t.Context(), g); err == nil {
		t.Errorf("the read has passed over the damage, and goes on at %d", got.Next)
	}
}
