package table

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// edit makes the next version.
func edit(t testing.TB, own *Table, state, now int64, f func(*Edit)) *Table {
	t.Helper()
	e := own.Edit(state, now)
	f(e)
	next, d := e.Finish()
	verify(t, next)
	if d != nil && (d.From != own.Version() || d.To != next.Version() || d.TableHash != next.ContentHash()) {
		t.Fatalf("delta %v to %v of %v to %v", d.From, d.To, own.Version(), next.Version())
	}
	return next
}

// verify recomputes what a table knows of itself.
func verify(t testing.TB, own *Table) {
	t.Helper()
	b := NewBuilder(own.kind)
	for e := range own.Ascend("") {
		testkit.Must(t, b.Add(e))
		if e.Revision > own.version.Counter {
			t.Fatalf("%s was changed at %d, the table is %v", e.Key, e.Revision, own.version)
		}
	}
	again := b.Table(own.version, own.versionForm, own.unknownFields)
	if again.ContentHash() != own.ContentHash() || again.maxResetEpoch > own.maxResetEpoch || again.Len() != own.Len() {
		t.Fatalf("sum %x, epoch %d, %d entries; want %x, %d, %d",
			own.ContentHash(), own.maxResetEpoch, own.Len(), again.ContentHash(), again.maxResetEpoch, again.Len())
	}
}

func same(a, b *Table) bool {
	for range Diff(a, b) {
		return false
	}
	return a.ContentHash() == b.ContentHash()
}

func topics(t testing.TB, n int) *Table {
	t.Helper()
	return edit(t, New(entry.Topics), 1, 1, func(e *Edit) {
		for i := range n {
			testkit.Must(t, e.Put(entry.NewTopic(fmt.Sprintf("topic-%03d", i))))
		}
	})
}

func offsets(t testing.TB, commits ...Commit) *Table {
	t.Helper()
	return edit(t, New(entry.ConsumerOffsets), 1, 1, func(e *Edit) {
		for _, c := range commits {
			if e.CommitOffset(c) != Taken {
				t.Fatalf("%+v is not taken", c)
			}
		}
	})
}

func at(offset int64) Commit { return Commit{Topic: "T", Group: "G", Offset: offset} }

// follow lets a slave take what a master has, by delta where that goes.
func follow(t testing.TB, own, master *Table) (*Table, MergeReport) {
	t.Helper()
	d, ok := master.DeltaSince(own.Version())
	if !ok {
		d = master.FullDelta()
	}
	next, r, err := ApplyMasterDelta(own, d, ApplyOptions{})
	testkit.Must(t, err)
	verify(t, next)
	return next, r
}

// mutate makes a random change to a table of any kind.
func mutate(t testing.TB, rnd *rand.Rand, own *Table, state int64, resets bool) *Table {
	t.Helper()
	return edit(t, own, state, rnd.Int64N(1000), func(e *Edit) {
		for range rnd.IntN(4) + 1 {
			name := fmt.Sprintf("n%d", rnd.IntN(8))
			switch own.kind {
			case entry.Topics:
				c := entry.NewTopic(name)
				c.ReadQueues = rnd.Int32N(3) + 1
				if rnd.IntN(3) == 0 {
					e.Delete(name)
				} else {
					testkit.Must(t, e.Put(c))
				}
			case entry.Groups:
				c := entry.NewGroup(name)
				c.RetryMax = rnd.Int32N(3)
				if rnd.IntN(3) == 0 {
					e.Delete(name)
				} else {
					testkit.Must(t, e.Put(c))
				}
			case entry.ConsumerOffsets:
				epoch, err := e.NewResetEpoch()
				testkit.Must(t, err)
				if resets && rnd.IntN(4) == 0 {
					e.ResetOffsets([]Reset{{Topic: name, Group: "G", QueueID: rnd.Int32N(3), Offset: rnd.Int64N(10) - 1}}, epoch)
				} else {
					e.CommitOffset(Commit{Topic: name, Group: "G", QueueID: rnd.Int32N(3), Offset: rnd.Int64N(50)})
				}
			case entry.DelayOffsets:
				epoch, err := e.NewResetEpoch()
				testkit.Must(t, err)
				level := rnd.Int32N(5) + 1
				if resets && rnd.IntN(4) == 0 {
					testkit.Must(t, e.ResetDelayOffset(level, rnd.Int64N(10)-1, epoch))
				} else {
					_, err := e.CommitDelayOffset(level, rnd.Int64N(50))
					testkit.Must(t, err)
				}
			}
		}
	})
}

// lost returns the first offset of a table that another one lacks or has lowered.
func lost(before, after *Table) string {
	for e := range before.Ascend("") {
		now, _ := after.Get(e.Key)
		for _, q := range queuesOf(e.Value) {
			found := slices.IndexFunc(queuesOf(now.Value), func(o entry.QueueOffset) bool { return o.Queue == q.Queue })
			if found < 0 {
				return fmt.Sprintf("%s queue %d is gone", e.Key, q.Queue)
			}
			if o := queuesOf(now.Value)[found]; o.Join(q) != o {
				return fmt.Sprintf("%s: %+v after %+v", e.Key, o, q)
			}
		}
	}
	return ""
}

func queuesOf(v entry.Value) []entry.QueueOffset {
	switch v := v.(type) {
	case *entry.Offsets:
		return slices.Collect(v.All())
	case *entry.DelayOffset:
		return []entry.QueueOffset{{ResetEpoch: v.ResetEpoch, Offset: v.Offset}}
	}
	return nil
}
