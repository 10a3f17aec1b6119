package archive

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/services/internal/epochs"
)

var (
	one, two = epochs.Key{Number: 1, ID: 11}, epochs.Key{Number: 2, ID: 22}
	alone    = epochs.History{one.EntryAt(0)}
	changed  = epochs.History{one.EntryAt(0), two.EntryAt(15)}
)

func named(kind Kind, e epochs.Key, from, to, time int64) Name {
	return Name{Kind: kind, Range: Range{from, to}, Epoch: e, Time: time}
}

// bucket announces a history, and gives each index one pack of the topic "a", which is kept for ten days.
func bucket(h epochs.History, names ...Name) Contents {
	c := emptyContents()
	c.add(named(KindEpoch, h.Last().Key(), 0, 0, 0), object{history: h})
	for _, n := range names {
		var o object
		if n.Kind == KindIndex {
			pack := named(KindPack, n.Epoch, n.From, n.To, n.Time)
			o.packs = []Pack{{Name: pack, Newest: n.Time, Topics: map[string]int64{"a": 10 * day}}}
			c.add(pack, object{})
		}
		c.add(n, o)
	}
	return c
}

func brief(names []Name) string {
	var parts []string
	for _, n := range names {
		parts = append(parts, fmt.Sprintf("%s %d-%d", n.Kind, n.From, n.To))
	}
	return strings.Join(parts, ", ")
}

func TestUploads(t *testing.T) {
	tail := named(KindTail, one, 0, 20, 0)
	for _, c := range []struct {
		name string
		c    Contents
		log  Log
		now  int64
		want string
	}{
		{"a new master announces itself", bucket(alone), Log{changed, 0, 30, 100}, 0, "epoch 0-0"},
		{"an idle master writes nothing", bucket(alone, tail), Log{alone, 0, 20, 100}, hour - 1, ""},
		{"the log has grown", bucket(alone, tail), Log{alone, 0, 30, 100}, 0, "tail 20-30"},
		{"an hour ends a segment", bucket(alone, tail), Log{alone, 0, 20, 100}, hour, "index 0-20"},
		{"an epoch ends a segment", bucket(changed, tail), Log{changed, 0, 30, 100}, 0, "tail 15-30, index 0-15"},
		{"a backlog needs no tails", bucket(alone), Log{alone, 0, 250, 100}, 0, "index 0-100"},
		{"removed bytes are a gap", bucket(alone, tail), Log{alone, 100, 250, 100}, 0, "gap 0-100"},
		{
			"expired bytes are not uploaded again", bucket(alone, named(KindPoint, one, 200, 200, 0)),
			Log{alone, 0, 250, 100},
			0, "tail 200-250",
		},
	} {
		if got := brief(c.c.Uploads(c.log, c.now)); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestMayRemove(t *testing.T) {
	index, log := named(KindIndex, one, 0, 100, 0), Log{alone, 0, 250, 100}
	marked := bucket(alone, index)
	marked.add(named(KindMark, one, 0, 0, 0), object{marked: []Name{marked.Packs[index][0].Name}})
	for _, c := range []struct {
		name string
		c    Contents
		log  Log
		want bool
	}{
		{"in a segment", bucket(alone, index), log, true},
		{"only in a tail", bucket(alone, named(KindTail, one, 0, 100, 0)), log, false},
		{"in a segment of another history", bucket(alone, index), Log{changed, 0, 250, 100}, false},
		{"in a segment with a marked pack", marked, log, false},
		{"expired before a slave came to it", bucket(alone, named(KindPoint, one, 100, 200, 0)), log, true},
	} {
		if got := c.c.MayRemove(c.log, 100); got != c.want {
			t.Errorf("%s: got %t", c.name, got)
		}
	}
}

func TestRestoreNamesTheCause(t *testing.T) {
	start := []Name{named(KindTail, one, 0, 10, 90), named(KindPoint, one, 0, 10, 100)}
	gap := named(KindGap, one, 0, 20, 150)
	tail, point := named(KindTail, one, 20, 30, 190), named(KindPoint, one, 0, 30, 200)
	for _, c := range []struct {
		name       string
		more       []Name
		time       int64
		err, short error
	}{
		{name: "to the end", time: End},
		{name: "to the last good time", more: []Name{tail, point}, time: 100},
		{name: "in an idle time", more: []Name{named(KindPoint, one, 0, 10, 200)}, time: 150},
		{name: "too early", time: 99, err: ErrNoPoint},
		{name: "too late", time: 101, short: ErrTooLate},
		{name: "a tail before another is lost", more: []Name{tail}, time: End, err: ErrMissing},
		{name: "a point's tail is lost", more: []Name{point}, time: 200, err: ErrMissing},
		{name: "a lost tail may be needed", more: []Name{tail, point}, time: 150, short: ErrMissing},
		{name: "a gap", more: []Name{gap, tail}, time: End, err: ErrGap},
		{name: "after a gap", more: []Name{gap, tail, named(KindPoint, one, 20, 30, 200)}, time: End},
	} {
		plan, err := bucket(alone, slices.Concat(start, c.more)...).Restore(alone, c.time)
		if !errors.Is(err, c.err) || !errors.Is(plan.Short, c.short) {
			t.Errorf("%s: got %v and %v, want %v and %v", c.name, err, plan.Short, c.err, c.short)
		}
		err = errors.Join(err, plan.Short)
		if err != nil && c.time > 100 && !strings.Contains(err.Error(), "last_good_time=100") {
			t.Errorf("%s: %v does not name the last good time", c.name, err)
		}
	}
}

func TestRestoreIgnoresTheLaterPointOfADeposedMaster(t *testing.T) {
	want := named(KindPoint, two, 0, 15, 100)
	c := bucket(changed, named(KindTail, one, 0, 20, 0), want, named(KindPoint, one, 0, 15, 200))
	plan, err := c.Restore(changed, End)
	if err != nil || plan.Point != want || len(plan.Pieces) != 1 || plan.Pieces[0].Range != (Range{0, 15}) {
		t.Errorf("got %+v, %v", plan, err)
	}
}

func TestHistoryAsks(t *testing.T) {
	c, rival := bucket(changed), epochs.History{one.EntryAt(0), epochs.Key{Number: 2, ID: 33}.EntryAt(10)}
	if h, err := c.History(0); err != nil || !slices.Equal(h, changed) {
		t.Errorf("one master: got %v, %v", h, err)
	}
	c.add(named(KindEpoch, rival.Last().Key(), 0, 0, 0), object{history: rival})
	if _, err := c.History(0); !errors.Is(err, ErrAmbiguous) || c.Leads(two) {
		t.Errorf("two masters: got %v", err)
	}
	if h, err := c.History(33); err != nil || !slices.Equal(h, rival) {
		t.Errorf("a choice: got %v, %v", h, err)
	}
	if _, err := c.History(44); !errors.Is(err, ErrNoEpoch) {
		t.Errorf("a wrong choice: got %v", err)
	}
}

func TestExpire(t *testing.T) {
	const now = 5 * day
	index := named(KindIndex, one, 0, 100, 0)
	short := map[string]int64{"a": day}
	for _, c := range []struct {
		name         string
		topics       map[string]int64
		markAge      int64
		unread       bool
		mark, remove string
	}{
		{name: "a fresh mark waits", topics: short, markAge: day - 1},
		{name: "a ripe mark deletes", topics: short, markAge: day, remove: "pack 0-100"},
		{name: "a stale mark is repeated", topics: short, markAge: 2 * day, mark: "pack 0-100"},
		{name: "a longer time saves a marked pack", topics: map[string]int64{"a": now}, markAge: day},
		{name: "a deleted topic keeps its noted time", topics: map[string]int64{}, markAge: 3 * day, remove: "mark 0-0"},
		{name: "the oldest time of the window needs it", topics: map[string]int64{"a": now - day}, markAge: day},
		{name: "no table", markAge: day},
		{name: "an unread index", topics: short, markAge: day, unread: true},
	} {
		b := bucket(alone, index, named(KindPoint, one, 100, 100, 0))
		b.add(named(KindMark, one, 0, 0, now-c.markAge), object{marked: []Name{b.Packs[index][0].Name}})
		if c.unread {
			delete(b.Packs, index)
		}
		mark, remove := b.Expire(alone, Policy{Window: day, Topics: c.topics}, now)
		if brief(mark) != c.mark || brief(remove) != c.remove {
			t.Errorf("%s: marks %q and deletes %q", c.name, brief(mark), brief(remove))
		}
	}
}

func TestAPackWithoutAnIndexStaysUnlessItIsReplaced(t *testing.T) {
	pack := named(KindPack, one, 0, 60, 1)
	first, second := named(KindIndex, one, 0, 15, 2), named(KindIndex, one, 15, 100, 2)
	for _, c := range []struct {
		name         string
		h            epochs.History
		more, beside []Name
		goes         bool
	}{
		{name: "its index is lost", h: alone},
		{name: "an index has a part of it", h: alone, more: []Name{first}},
		{name: "a tail is no segment", h: alone, more: []Name{named(KindTail, one, 0, 60, 0)}},
		{name: "an index of another history", h: alone, more: []Name{named(KindIndex, two, 0, 100, 2)}},
		{name: "other indexes", h: alone, more: []Name{first, second}, goes: true},
		{name: "an index of the next stretch", h: alone, more: []Name{first}, beside: []Name{second}, goes: true},
		{name: "a gap", h: alone, more: []Name{named(KindGap, one, 0, 100, 2)}, goes: true},
		{name: "its beginning is in the history", h: changed},
		{name: "the rest is truncated", h: changed, more: []Name{first}, goes: true},
		{name: "another history", h: epochs.History{two.EntryAt(0)}, goes: true},
		{name: "it came after a later point", h: alone, more: []Name{named(KindPoint, one, 100, 100, -day)}, goes: true},
	} {
		b := bucket(c.h, append(c.more, pack, named(KindPoint, c.h.Last().Key(), 100, 100, 0))...)
		b.Beside = c.beside
		mark, _ := b.Expire(c.h, Policy{Window: day, Topics: map[string]int64{}}, 100*day)
		if slices.Contains(mark, pack) != c.goes {
			t.Errorf("%s: marks %q", c.name, brief(mark))
		}
	}
}

func TestAnIndexOutlastsThePacksThatItReplaces(t *testing.T) {
	index, pack := named(KindIndex, one, 0, 100, 2), named(KindPack, one, 0, 60, 1)
	for _, c := range []struct {
		more, beside []Name
		want         string
	}{
		{want: "index 0-100"},
		{more: []Name{pack}, want: "pack 0-60"},
		{beside: []Name{pack}},
		{beside: []Name{pack, named(KindIndex, one, 0, 60, 1)}, want: "index 0-100"},
	} {
		b := bucket(alone, append(c.more, index, named(KindPoint, one, 100, 100, 3))...)
		b.Names = slices.DeleteFunc(b.Names, func(n Name) bool { return n == b.Packs[index][0].Name })
		b.Beside = c.beside
		if mark, _ := b.Expire(alone, Policy{Window: day, Topics: map[string]int64{}}, 100*day); brief(mark) != c.want {
			t.Errorf("with %q beside %q: marks %q", brief(c.more), brief(c.beside), brief(mark))
		}
	}
}

func TestALostEpochObjectIsNoticed(t *testing.T) {
	for _, kind := range []Kind{KindTail, KindPoint} {
		c := bucket(alone, named(KindTail, one, 0, 15, 0), named(KindPoint, one, 0, 15, 0), named(kind, two, 15, 30, 0))
		if h, err := c.History(0); !errors.Is(err, ErrMissing) {
			t.Errorf("a %s of a higher epoch: got %v, %v", kind, h, err)
		}
		if c.Leads(one) || c.Leads(two) {
			t.Errorf("a %s of a higher epoch: a master may delete", kind)
		}
		if h, err := c.History(one.ID); err != nil || !slices.Equal(h, alone) {
			t.Errorf("a choice of the earlier epoch: got %v, %v", h, err)
		}
	}
	if !bucket(alone, Pin(two, 10, 0)).Leads(one) {
		t.Error("the epoch of a restored group counts in its parent's archive")
	}
}

func TestAnUnreadMarkMayNameAnything(t *testing.T) {
	point, log := named(KindPoint, one, 0, 100, 0), Log{alone, 0, 250, 100}
	c := bucket(alone, named(KindIndex, one, 0, 100, 0), named(KindTail, one, 0, 100, 0), point)
	c.Names = append(c.Names, named(KindMark, one, 0, 0, 0))
	if c.MayRemove(log, 100) || c.MayWrite(log, point) {
		t.Error("a segment that may be marked counts as cover")
	}
	if mark, _ := c.Expire(alone, Policy{Window: day, Topics: map[string]int64{}}, hour); len(mark) > 0 {
		t.Errorf("expiry marks %q", brief(mark))
	}
	if next := c.Uploads(Log{alone, 100, 250, 100}, 0); len(next) > 0 {
		t.Errorf("the master writes %q", brief(next))
	}
}

func TestMergedCoverHasTheSameBytes(t *testing.T) {
	var c Cover
	for _, r := range []Range{{1, 3}, {3, 6}, {4, 5}, {7, 8}, {10, 12}} {
		c = append(c, Piece{Range: r})
	}
	for from := range int64(14) {
		for to := range int64(14) {
			if r := (Range{from, to}); c.merged().has(r) != c.has(r) {
				t.Errorf("%v: got %t", r, !c.has(r))
			}
		}
	}
}
