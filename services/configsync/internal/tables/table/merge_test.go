package table

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// TestMergeRejectsBadMasterTables answers a slave with whatever a broken master may say: each case has its reason, and
// the slave keeps what it has.
func TestMergeRejectsBadMasterTables(t *testing.T) {
	master := topics(t, 50)
	slave, _ := follow(t, New(entry.Topics), master)
	next := edit(t, master, 1, 2, func(e *Edit) { e.Delete("topic-007") })
	half := next.FullDelta()
	half.Entries = half.Entries[:25]
	empty := edit(t, New(entry.Topics), 9, 9, (*Edit).ForceNewVersion)
	other := edit(t, New(entry.Topics), 1, 1, func(e *Edit) { testkit.Must(t, e.Put(entry.NewTopic("foreign"))) })
	wrong, _ := next.DeltaSince(master.Version())
	wrong.Deleted = nil
	gap, _ := next.DeltaSince(master.Version())
	gap.From.Counter++
	back := &Delta{Kind: entry.Topics, From: slave.Version(), To: entry.Version{Epoch: 1}, TableHash: 1, UnknownFieldsUnchanged: true}
	stray, _ := next.DeltaSince(master.Version())
	stray.Entries = []Entry{{Key: "g", Value: entry.NewGroup("g")}}
	for name, c := range map[string]struct {
		d    *Delta
		want error
	}{
		"half table":         {half, ErrIncomplete},
		"empty table":        {empty.FullDelta(), ErrEmpty},
		"older version":      {New(entry.Topics).FullDelta(), ErrOlder},
		"other content":      {other.FullDelta(), ErrOtherContent},
		"delta with a hole":  {wrong, ErrOtherContent},
		"delta from nowhere": {gap, ErrGap},
		"delta back":         {back, ErrOlder},
		"another kind":       {New(entry.Groups).FullDelta(), ErrKind},
		"another entry":      {stray, ErrKind},
	} {
		got, r, err := ApplyMasterDelta(slave, c.d, ApplyOptions{})
		if !errors.Is(err, c.want) || got != slave || r.Changed {
			t.Errorf("%s: %v, %+v", name, err, r)
		}
	}
	got, r := follow(t, slave, next)
	if !same(got, next) || got.Version() != next.Version() || r.Removed != 1 || r.Added+r.Updated != 0 {
		t.Errorf("a deletion: %+v", r)
	}
	if again, r := follow(t, got, next); again != got || r.Changed || r.ContentDiffers {
		t.Errorf("nothing to do: %+v", r)
	}
}

func TestAnEmptyTableMayFollowFromDeletions(t *testing.T) {
	master := topics(t, 3)
	slave, _ := follow(t, New(entry.Topics), master)
	gone := edit(t, master, 1, 2, func(e *Edit) {
		for i := range 3 {
			e.Delete(fmt.Sprintf("topic-%03d", i))
		}
	})
	for _, d := range []*Delta{gone.FullDelta(), gone.deltaSince(master.Version())} {
		if next, r, err := ApplyMasterDelta(slave, d, ApplyOptions{}); err != nil || next.Len() != 0 || r.Removed != 3 {
			t.Errorf("full %v: %v, %+v", d.Full, err, r)
		}
	}
	richer := edit(t, slave, 0, 0, func(e *Edit) { testkit.Must(t, e.Put(entry.NewTopic("own"))) })
	gone = edit(t, gone, 2, 3, (*Edit).ForceNewVersion)
	if _, _, err := ApplyMasterDelta(richer, gone.FullDelta(), ApplyOptions{}); !errors.Is(err, ErrEmpty) {
		t.Errorf("one entry is not among the deletions: %v", err)
	}
}

func TestForceTakesWhatIsThere(t *testing.T) {
	slave := offsets(t, at(100))
	slave = edit(t, slave, 5, 5, (*Edit).ForceNewVersion)
	master := offsets(t, at(40))
	next, r, err := ApplyMasterDelta(slave, master.FullDelta(), ApplyOptions{Force: true})
	if err != nil || !same(next, master) || next.Version() != master.Version() || r.Updated != 1 {
		t.Errorf("%v, %+v", err, r)
	}
	if _, _, err := ApplyMasterDelta(slave, master.FullDelta(), ApplyOptions{}); !errors.Is(err, ErrOlder) {
		t.Errorf("unforced: %v", err)
	}
	half := topics(t, 9).FullDelta()
	half.Entries = half.Entries[1:]
	if _, _, err := ApplyMasterDelta(topics(t, 9), half, ApplyOptions{Force: true}); !errors.Is(err, ErrIncomplete) {
		t.Errorf("half a table, forced: %v", err)
	}
}

// TestOffsetsNeverGoBackwards: both kinds of offsets.
func TestOffsetsNeverGoBackwards(t *testing.T) {
	for _, kind := range []entry.Kind{entry.ConsumerOffsets, entry.DelayOffsets} {
		commit := func(own *Table, state, offset int64) *Table {
			return edit(t, own, state, state, func(e *Edit) {
				if kind == entry.ConsumerOffsets {
					e.CommitOffset(at(offset))
				} else if _, err := e.CommitDelayOffset(3, offset); err != nil {
					t.Error(err)
				}
			})
		}
		value := func(own *Table) int64 {
			e, _ := own.Get(map[entry.Kind]string{entry.ConsumerOffsets: "T@G", entry.DelayOffsets: "3"}[kind])
			return queuesOf(e.Value)[0].Offset
		}
		lead := func(own, peer *Table, state int64) *Table {
			joined, _, err := MergePeerTable(own, peer, state, state)
			testkit.Must(t, err)
			return edit(t, joined, state, state, (*Edit).ForceNewVersion)
		}
		a := commit(New(kind), 1, 100)
		b, _ := follow(t, New(kind), a)
		b = commit(lead(b, New(kind), 2), 2, 150) // A is down
		a = lead(a, b, 3)                         // A comes back with its old file, leads, and asks first
		b, _ = follow(t, b, a)
		if value(a) != 150 || value(b) != 150 || !same(a, b) || a.Version() != b.Version() {
			t.Errorf("%v: got %d %d", kind, value(a), value(b))
		}
		for i := range int64(10) {
			a, b = lead(b, a, 4+i), a
			a = commit(a, 4+i, 160+10*i)
			b, _ = follow(t, b, a)
			if value(a) != 160+10*i || value(b) != value(a) {
				t.Fatalf("%v swap %d: %d %d", kind, i, value(a), value(b))
			}
		}
		old := b
		a = edit(t, a, 14, 14, func(e *Edit) {
			epoch, err := e.NewResetEpoch()
			testkit.Must(t, err)
			if kind == entry.ConsumerOffsets {
				e.ResetOffsets([]Reset{{"T", "G", 0, 20}}, epoch)
			} else {
				testkit.Must(t, e.ResetDelayOffset(3, 20, epoch))
			}
		})
		b, _ = follow(t, b, a)
		a = lead(a, old, 15) // somebody still has it from before the reset
		b, _ = follow(t, b, a)
		if value(a) != 20 || value(b) != 20 {
			t.Errorf("%v: got %d %d", kind, value(a), value(b))
		}
	}
}

// TestAJoinedTableHasNoPast: neither node had what both have together, so neither gets there by a delta.
func TestAJoinedTableHasNoPast(t *testing.T) {
	own := offsets(t, at(100), Commit{Topic: "U", Group: "G", Offset: 5})
	peer := edit(t, offsets(t, at(150)), 1, 2, (*Edit).ForceNewVersion)
	joined, r, err := MergePeerTable(own, peer, 2, 3)
	if err != nil || !r.Changed || joined.Version().Compare(peer.Version()) <= 0 {
		t.Fatalf("%+v, %v, %v", r, joined.Version(), err)
	}
	for _, node := range []*Table{own, peer} {
		if next, r := follow(t, node, joined); !same(next, joined) || r.ContentDiffers {
			t.Errorf("%+v", r)
		}
	}
}

// TestOffsetsStayAhead: a slave that has more than its master keeps it, by delta and by full table, and says so.
func TestOffsetsStayAhead(t *testing.T) {
	master := offsets(t, at(100), Commit{Topic: "T", Group: "H", Offset: 5})
	slave, _ := follow(t, New(entry.ConsumerOffsets), master)
	b := NewBuilder(entry.ConsumerOffsets)
	for e := range slave.Ascend("") {
		if e.Key == "T@G" {
			e.Value = entry.NewOffsets(entry.QueueOffset{Offset: 150}, entry.QueueOffset{Queue: 1, Offset: 7})
		}
		testkit.Must(t, b.Add(e))
	}
	ahead := b.Table(slave.Version(), FormFull, nil)
	next := edit(t, master, 1, 2, func(e *Edit) { e.CommitOffset(at(120)) })
	got, r := follow(t, ahead, next)
	if q, _ := got.Offset("T", "G", 0); q.Offset != 150 || r.LocalOffsetsAhead != 2 || !r.ContentDiffers || got.Version() != next.Version() {
		t.Errorf("by delta: %+v, %+v", q, r)
	}
	got, r, err := ApplyMasterDelta(ahead, next.FullDelta(), ApplyOptions{})
	if q, _ := got.Offset("T", "G", 1); err != nil || q.Offset != 7 || r.LocalOffsetsAhead != 2 || !r.ContentDiffers || got.Version() != next.Version() {
		t.Errorf("by full table: %+v, %+v, %v", q, r, err)
	}
	same, r, err := ApplyMasterDelta(got, next.FullDelta(), ApplyOptions{})
	if same != got || r.LocalOffsetsAhead != 2 || r.Changed || err != nil {
		t.Errorf("again: %+v, %v", r, err)
	}
}

// TestMergesNeverLose lets three tables of each kind change and merge at random, forwards and backwards.
func TestMergesNeverLose(t *testing.T) {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	rnd := rand.New(rand.NewPCG(seed, 2))
	for _, kind := range entry.Kinds() {
		for range 300 {
			nodes := []*Table{New(kind), New(kind), New(kind)}
			for step := range int64(12) {
				i, j := rnd.IntN(3), rnd.IntN(3)
				nodes[i] = mutate(t, rnd, nodes[i], step/4, true)
				joinBoth(t, nodes[i], nodes[j])
				next, _, err := MergePeerTable(nodes[j], nodes[i], step, step)
				testkit.Must(t, err)
				if kind.IsOffsetTable() {
					if lost := lost(nodes[j], next); lost != "" {
						t.Fatal(lost)
					}
				}
				followed, _, err := ApplyMasterDelta(nodes[j], nodes[i].FullDelta(), ApplyOptions{})
				if err == nil && kind.IsOffsetTable() {
					if lost := lost(nodes[j], followed); lost != "" {
						t.Fatal(lost)
					}
				} else if err == nil && followed != nodes[j] && !same(followed, nodes[i]) {
					t.Fatal("a followed table is not the master's")
				}
				nodes[j] = next
			}
		}
	}
}

// joinBoth checks that a join is commutative in its content and idempotent.
func joinBoth(t *testing.T, a, b *Table) {
	t.Helper()
	ab, _, err := MergePeerTable(a, b, 9, 9)
	testkit.Must(t, err)
	ba, _, err := MergePeerTable(b, a, 9, 9)
	testkit.Must(t, err)
	verify(t, ab)
	if !same(ab, ba) {
		t.Fatalf("%v joined: %v and %v", a.Kind(), slices.Collect(Diff(ab, ba)), ab.Version())
	}
	again, r, err := MergePeerTable(ab, b, 9, 9)
	testkit.Must(t, err)
	if !same(again, ab) || r.Changed && again.Version().Compare(ab.Version()) < 0 {
		t.Fatalf("%v joined again: %+v", a.Kind(), r)
	}
	if twice, r, err := MergePeerTable(a, a, 9, 9); twice != a || r.Changed || err != nil {
		t.Fatalf("joined with itself: %+v, %v", r, err)
	}
	if a.Len() > 0 && ab.Len() == 0 && ba.Len() == 0 && b.tombstones == nil && a.tombstones == nil {
		t.Fatal("an empty table won")
	}
}

func java(t *testing.T, kind entry.Kind, counter int64, entries ...Entry) *Table {
	t.Helper()
	b := NewBuilder(kind)
	for _, e := range entries {
		testkit.Must(t, b.Add(e))
	}
	return b.Table(entry.Version{Counter: counter, Timestamp: counter}, FormNoState, nil)
}

func TestFollowJavaConfigs(t *testing.T) {
	topic := func(name string) Entry { return Entry{Key: name, Value: entry.NewTopic(name)} }
	own, r, err := FollowJava(New(entry.Topics), java(t, entry.Topics, 9, topic("A"), topic("B")), FollowJavaOptions{}, 1)
	if err != nil || own.Len() != 2 || r.Added != 2 || own.javaMasterVersion.Counter != 9 {
		t.Fatalf("%v, %+v", err, r)
	}
	version := own.Version()
	own, r, err = FollowJava(own, java(t, entry.Topics, 2, topic("B"), topic("C")), FollowJavaOptions{}, 2)
	if err != nil || own.Topic("A") != nil || own.Topic("C") == nil || r.Removed != 1 || r.Added != 1 || own.Version().Compare(version) <= 0 {
		t.Errorf("a version that went back is a new one: %v, %+v, %v", err, r, own.Version())
	}
	if same, r, err := FollowJava(own, java(t, entry.Topics, 2, topic("Z")), FollowJavaOptions{}, 3); same != own || r.Changed || err != nil {
		t.Errorf("the same version: %+v, %v", r, err)
	}
	if same, _, err := FollowJava(own, java(t, entry.Topics, 3), FollowJavaOptions{}, 3); same != own || !errors.Is(err, ErrEmpty) {
		t.Errorf("an empty table: %v", err)
	}
	if same, _, err := FollowJava(own, java(t, entry.Groups, 3), FollowJavaOptions{}, 3); same != own || !errors.Is(err, ErrKind) {
		t.Errorf("another kind: %v", err)
	}
}

func TestFollowJavaOffsets(t *testing.T) {
	offset := func(key string, queues ...entry.QueueOffset) Entry {
		return Entry{Key: key, Value: entry.NewOffsets(queues...)}
	}
	own := offsets(t, at(100), Commit{Topic: "T", Group: "G", QueueID: 1, Offset: 10}, Commit{Topic: "T", Group: "H", Offset: 3})
	own = edit(t, own, 1, 1, func(e *Edit) { e.ResetOffsets([]Reset{{"T", "G", 1, 5}}, 1) })
	in := java(t, entry.ConsumerOffsets, 0, offset("T@G", entry.QueueOffset{Offset: 80}, entry.QueueOffset{Queue: 1, Offset: 30}), offset("U@G"))
	got, r, err := FollowJava(own, in, FollowJavaOptions{}, 2)
	q0, _ := got.Offset("T", "G", 0)
	q1, _ := got.Offset("T", "G", 1)
	if err != nil || q0.Offset != 100 || q1 != (entry.QueueOffset{Queue: 1, ResetEpoch: 1, Offset: 30}) ||
		r.LowerJavaOffsetCount != 1 || r.LocalOffsetsAhead != 1 || got.Len() != 3 {
		t.Errorf("%+v %+v, %+v, %v", q0, q1, r, err)
	}
	if d := r.LowerJavaOffsets[0]; d.Key != "T@G" || d.Field != "queue 0" || d.Left != "100" || d.Right != "80" {
		t.Errorf("%+v", d)
	}
	if again, r, err := FollowJava(got, in, FollowJavaOptions{}, 3); again != got || r.Changed || r.LowerJavaOffsetCount != 1 || err != nil {
		t.Errorf("again: %+v, %v", r, err)
	}
	got, r, err = FollowJava(got, in, FollowJavaOptions{TakeLowerOffsets: true}, 4)
	if q0, _ = got.Offset("T", "G", 0); err != nil || q0 != (entry.QueueOffset{ResetEpoch: 2, Offset: 80}) ||
		r.LowerJavaOffsetCount != 1 || r.LocalOffsetsAhead != 0 {
		t.Errorf("asked to: %+v, %+v, %v", q0, r, err)
	}
	if again, r, err := FollowJava(got, in, FollowJavaOptions{TakeLowerOffsets: true}, 5); again != got || r.Changed ||
		err != nil {
		t.Errorf("asked again: %+v, %v", r, err)
	}
	delays := edit(t, New(entry.DelayOffsets), 1, 1, func(e *Edit) {
		_, err := e.CommitDelayOffset(1, 50)
		testkit.Must(t, err)
	})
	in = java(t, entry.DelayOffsets, 1, Entry{Key: "1", Value: &entry.DelayOffset{Offset: 40}}, Entry{Key: "2", Value: &entry.DelayOffset{Offset: 9}})
	got, r, err = FollowJava(delays, in, FollowJavaOptions{}, 2)
	if d, _ := got.DelayOffset(1); err != nil || d.Offset != 50 || r.Added != 1 || r.LowerJavaOffsetCount != 1 || r.LowerJavaOffsets[0].Left != "50" {
		t.Errorf("%+v, %+v, %v", d, r, err)
	}
	got, _, err = FollowJava(got, in, FollowJavaOptions{TakeLowerOffsets: true}, 2)
	if d, _ := got.DelayOffset(1); err != nil || d != (entry.DelayOffset{Offset: 40, ResetEpoch: 1}) {
		t.Errorf("%+v, %v", d, err)
	}
}

func TestDiff(t *testing.T) {
	left := edit(t, topics(t, 3), 1, 1, func(e *Edit) { testkit.Must(t, e.Put(entry.NewTopic("only-left"))) })
	right := edit(t, topics(t, 3), 1, 1, func(e *Edit) {
		c := entry.NewTopic("topic-001")
		c.Perm, c.ReadQueues = 4, 1
		testkit.Must(t, e.Put(c))
		testkit.Must(t, e.Put(entry.NewTopic("only-right")))
	})
	var got []string
	for d := range Diff(left, right) {
		got = append(got, fmt.Sprintf("%s %s %.12s|%.12s", d.Key, d.Field, d.Left, d.Right))
	}
	want := []string{
		`only-left  {"attributes|`, `only-right  |{"attributes`, "topic-001 perm 6|4", "topic-001 readQueueNums 16|1",
	}
	if !slices.Equal(got, want) {
		t.Errorf("%q", got)
	}
	a := offsets(t, at(1), Commit{Topic: "T", Group: "G", QueueID: 3, Offset: 2})
	b := edit(t, offsets(t, Commit{Topic: "T", Group: "G", QueueID: 4, Offset: 2}), 1, 1, func(e *Edit) { e.ResetOffsets([]Reset{{"T", "G", 0, 1}}, 1) })
	got = nil
	for d := range Diff(a, b) {
		got = append(got, fmt.Sprintf("%s %s %s|%s", d.Key, d.Field, d.Left, d.Right))
	}
	if want := []string{"T@G queue 0 1|1 (epoch 1)", "T@G queue 3 2|", "T@G queue 4 |2"}; !slices.Equal(got, want) {
		t.Errorf("%q", got)
	}
	for range Diff(left, left) {
		t.Error("a difference to itself")
	}
	for range Diff(left, New(entry.Topics)) {
		break // the iterator may be left
	}
}
