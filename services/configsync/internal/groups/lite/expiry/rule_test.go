package expiry

import (
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

func TestLife(t *testing.T) {
	for attribute, want := range map[time.Duration]time.Duration{
		0: 0, time.Minute: 15 * time.Second, time.Hour: time.Minute,
	} {
		if got := TimeToLive(attribute, time.Second); got != want {
			t.Errorf("%v lasts %v, want %v", attribute, got, want)
		}
	}
}

func TestExpires(t *testing.T) {
	read, unread, subscribed := map[string]int64{"g": 3}, map[string]int64{"g": 3, "h": 2}, []string{"g"}
	for name, c := range map[string]struct {
		TopicState
		want bool
	}{
		"read":                 {TopicState{MaxOffset: 3, IdleTime: time.Hour, GroupOffsets: read, SubscribedGroups: subscribed}, true},
		"known to no group":    {TopicState{MaxOffset: 3, IdleTime: time.Hour}, true},
		"emptied by retention": {TopicState{MinOffset: 3, MaxOffset: 3, IdleTime: time.Hour, GroupOffsets: unread}, true},
		"offsets alone":        {TopicState{IdleTime: time.Hour, GroupOffsets: read}, true},
		"stale offsets":        {TopicState{IdleTime: time.Hour, GroupOffsets: read, SubscribedGroups: subscribed}, true},
		"young":                {TopicState{MaxOffset: 3, IdleTime: time.Hour - 1, GroupOffsets: read}, false},
		"unread":               {TopicState{MaxOffset: 3, IdleTime: time.Hour, GroupOffsets: unread}, false},
		"subscribed":           {TopicState{MaxOffset: 3, IdleTime: time.Hour, SubscribedGroups: subscribed}, false},
		"read by another":      {TopicState{MaxOffset: 3, IdleTime: time.Hour, GroupOffsets: read, SubscribedGroups: []string{"h"}}, false},
		"awaited":              {TopicState{IdleTime: time.Hour, SubscribedGroups: subscribed}, false},
	} {
		if c.ShouldExpire(time.Hour) != c.want || c.ShouldExpire(0) {
			t.Errorf("%s: want %v", name, c.want)
		}
	}
}

// walk is a lite topic with two groups, a leader's table and older copies of it.
type walk struct {
	*testing.T
	queue    []int // the messages of the present incarnation
	sent     int
	expiries int64
	epoch    int64
	offsets  *table.Table
	copies   []*table.Table
	got      map[string]map[int]bool
}

var walkQueue = rocketmq.LiteQueue("p", "a")

func (w *walk) edit(change func(*table.Edit)) {
	e := w.offsets.Edit(w.epoch, 0)
	change(e)
	w.offsets, _ = e.Finish()
}

// follow is what comes before the coordinator sees the queue.
func (w *walk) follow() {
	if w.offsets.AppliedLiteExpiries() < w.expiries {
		w.edit(func(e *table.Edit) { e.ExpireLite([]string{walkQueue}, w.expiries) })
	}
}

func (w *walk) consume(group string) {
	w.follow()
	at, _ := w.offsets.Offset(walkQueue, group, 0)
	for i, message := range w.queue {
		if int64(i) < at.Offset && !w.got[group][message] {
			w.Fatalf("the offset %d hides message %d from %s", at.Offset, message, group)
		}
	}
	if at.Offset < int64(len(w.queue)) {
		w.got[group][w.queue[at.Offset]] = true
		w.edit(func(e *table.Edit) {
			e.CommitOffset(table.Commit{Topic: walkQueue, Group: group, Offset: at.Offset + 1})
		})
	}
}

// expire leaves the table as it is, so that any other step can come before follow.
func (w *walk) expire(subscribers []string) {
	w.follow()
	l := TopicState{MaxOffset: int64(len(w.queue)), IdleTime: time.Hour, GroupOffsets: map[string]int64{}, SubscribedGroups: subscribers}
	for group := range w.got {
		if at, ok := w.offsets.Offset(walkQueue, group, 0); ok {
			l.GroupOffsets[group] = at.Offset
		}
	}
	if !l.ShouldExpire(time.Hour) {
		return
	}
	for group, got := range w.got {
		_, hasOffset := l.GroupOffsets[group]
		unread := slices.ContainsFunc(w.queue, func(message int) bool { return !got[message] })
		if unread && (hasOffset || slices.Contains(subscribers, group)) {
			w.Fatalf("the lite topic expires with messages that %s has not read", group)
		}
	}
	w.queue, w.expiries = nil, w.expiries+1
}

// failOver lets a node lead with one of the older tables, which it joins with another one.
func (w *walk) failOver(own, peer *table.Table) {
	w.epoch++
	var err error
	w.offsets, _, err = table.AdoptOffsets(table.OffsetSource{Table: own},
		[]table.OffsetSource{{Table: peer}}, w.epoch, 0)
	if err != nil {
		w.Fatal(err)
	}
}

func TestNoOffsetHidesAMessageOfTheNextLife(t *testing.T) {
	groups, expiries := []string{"g", "h"}, int64(0)
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 2))
		w := &walk{T: t, epoch: 1, offsets: table.New(entry.ConsumerOffsets)}
		w.got = map[string]map[int]bool{"g": {}, "h": {}}
		for range 100 {
			w.copies = append(w.copies, w.offsets)
			switch dice := r.IntN(20); {
			case dice < 3:
				w.queue, w.sent = append(w.queue, w.sent), w.sent+1
			case dice < 15:
				w.consume(groups[r.IntN(2)])
			case dice < 18:
				w.expire(groups[:r.IntN(3)])
			default:
				w.failOver(w.copies[r.IntN(len(w.copies))], w.copies[r.IntN(len(w.copies))])
			}
		}
		expiries += w.expiries
	}
	if expiries < 200 {
		t.Errorf("only %d expiries were played", expiries)
	}
}

func TestASlaveDropsTheOffsetsOfAnExpiredLiteTopic(t *testing.T) {
	w := &walk{T: t, epoch: 1, offsets: table.New(entry.ConsumerOffsets), expiries: 1}
	w.edit(func(e *table.Edit) {
		for _, topic := range []string{walkQueue, walkQueue + "b", "orders"} {
			e.CommitOffset(table.Commit{Topic: topic, Group: "g", Offset: 5})
		}
		e.CommitOffset(table.LastResetTargetKey(walkQueue, "g").NewCommit(0, 5))
	})
	slave := w.offsets
	w.follow()
	change, _ := w.offsets.DeltaSince(slave.Version())
	for _, d := range []*table.Delta{change, w.offsets.FullDelta()} {
		got, _, err := table.ApplyMasterDelta(slave, d, table.ApplyOptions{RefuseIfAhead: true})
		if err != nil || got.ContentHash() != w.offsets.ContentHash() || got.Len() != 3 {
			t.Errorf("full: %v: the slave has %d entries, %v", d.Full, got.Len(), err)
		}
	}
}

func TestASlaveKeepsNoOffsetThatItHadAheadOverAnExpiry(t *testing.T) {
	w := &walk{T: t, epoch: 1, offsets: table.New(entry.ConsumerOffsets), expiries: 1}
	w.edit(func(e *table.Edit) { e.CommitOffset(table.Commit{Topic: "orders", Group: "g", Offset: 5}) })
	e := w.offsets.Edit(w.epoch, 0)
	e.CommitOffset(table.Commit{Topic: walkQueue, Group: "g", Offset: 5})
	ahead, _ := e.Finish()
	full := ahead.FullDelta()
	full.To = w.offsets.Version() // as an acting master saves it
	slave, _, err := table.ApplyMasterDelta(w.offsets, full, table.ApplyOptions{})
	if err != nil || slave.Len() != 2 {
		t.Fatalf("the slave has %d entries, %v", slave.Len(), err)
	}
	w.follow()
	change, _ := w.offsets.DeltaSince(slave.Version())
	got, _, err := table.ApplyMasterDelta(slave, change, table.ApplyOptions{})
	if errors.Is(err, table.ErrOtherContent) {
		got, _, err = table.ApplyMasterDelta(got, w.offsets.FullDelta(), table.ApplyOptions{})
	}
	if _, kept := got.Offset(walkQueue, "g", 0); err != nil || kept || got.AppliedLiteExpiries() != 1 {
		t.Errorf("after %d expiries, the offset of the earlier life is kept: %v (%v)",
			got.AppliedLiteExpiries(), kept, err)
	}
}
