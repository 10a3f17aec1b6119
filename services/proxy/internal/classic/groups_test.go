package classic

import (
	"strings"
	"testing"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

// A coordinator of release 4 ends the stream at a long id, which must not keep it from the proxy's other members.
func TestALongIDIsLeftOutAfterACoordinatorHasRefusedIt(t *testing.T) {
	b, now := new(Broker), time.Now()
	g := &group{
		memberships: map[*conn]*membership{}, coordinatorViews: map[*Broker]*groupView{b: {}},
		queueLocks: map[lockedQueue]heldLock{},
	}
	for i, id := range []string{"short", strings.Repeat("i", 256)} {
		g.memberships[&conn{brokerOfPort: b}] = &membership{member: &member{Puller: &configsyncv1.Puller{ClientId: id}}}
		g.queueLocks[lockedQueue{b, queue{"T", int32(i)}}] = heldLock{ownerID: id, renewedAt: now}
	}
	for field, want := range map[string]int{"client_id": 1, "group": 2} {
		b.needsShortClientIDs.Store(isClientIDRefusal(grpcx.ToStatus(errdefs.Invalid(field, "is too long"))))
		if r := g.buildMemberReport(b, now); len(r.GetPullers()) != want || len(r.GetLocks()) != want {
			t.Errorf("after a refusal of %s the report is %v", field, r)
		}
	}
}

func TestAConnectionThatAMemberHasLeftDoesNotKeepItForEver(t *testing.T) {
	b, now := new(Broker), time.Now()
	gs, g := newGroupRegistry(nil), &group{name: "G"}
	p := &membership{group: g, member: &member{Puller: &configsyncv1.Puller{ClientId: "a"}}, activeAt: now}
	gs.byName["G"], g.memberships = g, map[*conn]*membership{{brokerOfPort: b}: p}
	isReportedAfter := func(silence time.Duration) bool {
		gs.suspendSilent(now.Add(silence))
		return len(g.buildMemberReport(b, now).GetPullers()) == 1
	}
	if !isReportedAfter(memberTimeout-1) || isReportedAfter(memberTimeout) {
		t.Error("the member does not end after silenceTime")
	}
	if gs.recordActivity(p, now.Add(memberTimeout)); !isReportedAfter(memberTimeout) {
		t.Error("the member has returned, and is not reported")
	}
}

func TestOnlyAFreshLockIsRenewedDuringAHandover(t *testing.T) {
	now := time.Now()
	for name, c := range map[string]struct {
		held     heldLock
		changing *time.Time
		want     bool
	}{
		"a handover":         {heldLock{"a", "here", now, false}, &now, true},
		"a crash":            {heldLock{"a", "here", now, false}, nil, false},
		"a long handover":    {heldLock{"a", "here", now, false}, new(now.Add(-localRenewalWindow)), false},
		"an old lock":        {heldLock{"a", "here", now.Add(-maxLocalRenewalAge), false}, &now, false},
		"another owner":      {heldLock{"b", "here", now, false}, &now, false},
		"another connection": {heldLock{"a", "there", now, false}, &now, false},
	} {
		b, gs := new(Broker), newGroupRegistry(nil)
		gs.byName["G"] = &group{queueLocks: map[lockedQueue]heldLock{{b, queue{"T", 0}}: c.held}}
		req := &configsyncv1.LockQueuesRequest{
			Group: "G", ClientId: "a", Address: "here", Renewal: true, Queues: []*configsyncv1.TopicQueue{{Topic: "T"}},
		}
		if gs.mayRenewLocally(b, req, c.changing, now) != c.want {
			t.Errorf("%s: want %v", name, c.want)
		}
	}
}

func TestAnUnlockEndsOnlyTheRepeatedRenewalsOfItsQueue(t *testing.T) {
	b, gs := new(Broker), newGroupRegistry(nil)
	gs.byName["G"] = new(group)
	lock := func(id int32) *configsyncv1.LockQueuesRequest {
		queues := []*configsyncv1.TopicQueue{{Topic: "T", QueueId: id}}
		req := &configsyncv1.LockQueuesRequest{Group: "G", ClientId: "a", Queues: queues}
		gs.recordLocks(b, req, queues)
		return req
	}
	kept, givenUp := lock(0), lock(1)
	if gs.beginUnlock(b, givenUp); !gs.keepsLocks(b, kept) || gs.keepsLocks(b, givenUp) {
		t.Errorf("the locks are %v", gs.byName["G"].queueLocks)
	}
}

func TestALockThatHasPassedOnElsewhereIsNotReported(t *testing.T) {
	for owner, want := range map[string]int{"a": 1, "b": 0} {
		b := new(Broker)
		gs := newGroupRegistry([]*Broker{b})
		gs.byName["G"] = &group{
			name: "G", coordinatorViews: map[*Broker]*groupView{b: {}},
			queueLocks: map[lockedQueue]heldLock{{b, queue{"T", 0}}: {"a", "here", time.Now(), false}},
		}
		lock := &configsyncv1.QueueLock{ClientId: owner, Queue: &configsyncv1.TopicQueue{Topic: "T"}}
		gs.applyRoster(b, &configsyncv1.PullerRoster{
			Group: "G", Proxies: []uint64{1}, Locks: []*configsyncv1.QueueLock{lock},
		})
		gs.coordinatorStreamOpened(b)
		if got := gs.takeMemberReports(b)[0].GetLocks(); len(got) != want {
			t.Errorf("%s owns the queue, and the proxy reports %v", owner, got)
		}
	}
}
