package pulls

import (
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
)

func TestAQueueIsMutedOnlyWhileNoPullWaitsThere(t *testing.T) {
	e, q, woken := &queueEnds{queues: map[queue]*queueEnd{}}, queue{"T", 0}, 0
	f := e.newWatcher(func(pulls []*pull) { woken += len(pulls) })
	grow := func() {
		for n := range int64(2 * muteAfterChanges) {
			f.Changed([]*storagev1.Queue{{Topic: "T", MaxQueueOffset: n}}, false)
		}
	}
	if grow(); !f.takeOneMuteRequest().GetMuted() {
		t.Error("a queue without pulls is not muted")
	}
	p := &pull{groupQueue: groupQueue{queue: q}, parkState: parkState{cursor: &cursor{queueEnd: e.getOrCreate(q)}}}
	e.addWaitingPull(p)
	p.wakeState.Store(stateParked)
	grow()
	if req := f.takeOneMuteRequest(); req == nil || req.GetMuted() || woken != 1 {
		t.Errorf("with a pull the request is %v, and %d pulls are woken", req, woken)
	}
	f.End()
	if grow(); e.boundsAreCurrent || p.cursor.queueEnd.max != 0 {
		t.Error("a stream that has ended still sets bounds")
	}
}

// A query or a commit of an offset makes a cursor for any name, and an end would outlive its connection.
func TestACursorWithoutAPullLeavesNoEnd(t *testing.T) {
	s := serverOfGroups(1)
	b, c := s.brokers[0], newTestConn(s, nil)
	if _, err := c.getOrCreateCursor(groupQueue{b, "G", queue{"unknown", 0}}); err != nil || len(b.queueEnds.queues) > 0 {
		t.Errorf("the broker group keeps %d ends, and the error is %v", len(b.queueEnds.queues), err)
	}
}

func TestAQueueThatTheStorageLacksIsForgottenWithItsLastCursor(t *testing.T) {
	e, empty, stored := &queueEnds{queues: map[queue]*queueEnd{}}, queue{"empty", 0}, queue{"stored", 0}
	f := e.newWatcher(nil)
	f.Changed([]*storagev1.Queue{{Topic: stored.topic, MaxQueueOffset: 1}}, false)
	kept := e.getOrCreate(empty)
	for _, q := range []queue{empty, stored} {
		e.getOrCreate(q)
		e.release(q)
	}
	if e.queues[empty] != kept || e.queues[stored] == nil {
		t.Fatal("a queue with a cursor or with messages is forgotten")
	}
	e.release(empty)
	if f.End(); len(e.queues) > 0 {
		t.Errorf("%d queues are kept", len(e.queues))
	}
}
