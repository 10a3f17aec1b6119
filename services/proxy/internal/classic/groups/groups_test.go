package groups

import (
	"testing"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/brokers"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/classictest"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/clients"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
)

// newTestService returns a service with one broker group.
func newTestService() (*Service, *brokers.Broker) {
	s := New(classictest.NewEnv(1<<30, "a"), nil)
	return s, s.brokers[0]
}

// noPulls stands for a connection without pulls.
type noPulls struct{ Pulls }

func (noPulls) WakePulls() {}

func newTestConn(s *Service, brokerOfPort *brokers.Broker) *Conn {
	c := s.NewConn(clients.New(s.env).NewConn(classictest.NewConn(s.env, brokerOfPort)))
	c.SetPulls(noPulls{})
	return c
}

func TestAConnectionThatAMemberHasLeftDoesNotKeepItForEver(t *testing.T) {
	s, b := newTestService()
	now := time.Now()
	g := &group{name: "G"}
	p := &membership{group: g, member: &Member{Puller: &configsyncv1.Puller{ClientId: "a"}}, activeAt: now}
	s.byName["G"], g.memberships = g, map[*Conn]*membership{newTestConn(s, b): p}
	isReportedAfter := func(silence time.Duration) bool {
		s.suspendSilent(now.Add(silence))
		return len(g.buildMemberReport(b, now).GetPullers()) == 1
	}
	if !isReportedAfter(memberTimeout-1) || isReportedAfter(memberTimeout) {
		t.Error("the member does not end after silenceTime")
	}
	if s.recordActivity(p, now.Add(memberTimeout)); !isReportedAfter(memberTimeout) {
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
		s, b := newTestService()
		s.byName["G"] = &group{queueLocks: map[lockedQueue]heldLock{{b, queue{"T", 0}}: c.held}}
		req := &configsyncv1.LockQueuesRequest{
			Group: "G", ClientId: "a", Address: "here", Renewal: true, Queues: []*configsyncv1.TopicQueue{{Topic: "T"}},
		}
		if s.mayRenewLocally(b, req, c.changing, now) != c.want {
			t.Errorf("%s: want %v", name, c.want)
		}
	}
}

func TestAnUnlockEndsOnlyTheRepeatedRenewalsOfItsQueue(t *testing.T) {
	s, b := newTestService()
	s.byName["G"] = new(group)
	lock := func(id int32) *configsyncv1.LockQueuesRequest {
		queues := []*configsyncv1.TopicQueue{{Topic: "T", QueueId: id}}
		req := &configsyncv1.LockQueuesRequest{Group: "G", ClientId: "a", Queues: queues}
		s.recordLocks(b, req, queues)
		return req
	}
	kept, givenUp := lock(0), lock(1)
	if s.beginUnlock(b, givenUp); !s.keepsLocks(b, kept) || s.keepsLocks(b, givenUp) {
		t.Errorf("the locks are %v", s.byName["G"].queueLocks)
	}
}

func TestALockThatHasPassedOnElsewhereIsNotReported(t *testing.T) {
	for owner, want := range map[string]int{"a": 1, "b": 0} {
		s, b := newTestService()
		s.byName["G"] = &group{
			name: "G", coordinatorViews: map[*brokers.Broker]*groupView{b: {}},
			queueLocks: map[lockedQueue]heldLock{{b, queue{"T", 0}}: {"a", "here", time.Now(), false}},
		}
		lock := &configsyncv1.QueueLock{ClientId: owner, Queue: &configsyncv1.TopicQueue{Topic: "T"}}
		s.ApplyRoster(b, &configsyncv1.PullerRoster{
			Group: "G", Proxies: []uint64{1}, Locks: []*configsyncv1.QueueLock{lock},
		})
		s.CoordinatorStreamOpened(b)
		if got := s.TakeMemberReports(b)[0].GetLocks(); len(got) != want {
			t.Errorf("%s owns the queue, and the proxy reports %v", owner, got)
		}
	}
}

func TestQueuesAreDividedAsClientsDo(t *testing.T) {
	var all []wire.MessageQueue
	for id := range int32(5) {
		all = append(all, wire.MessageQueue{QueueID: id})
	}
	for _, tc := range []struct {
		strategy string
		members  int
		want     string
	}{{"AVG", 3, "01|23|4|"}, {"AVG", 7, "0|1|2|3|4|||"}, {"AVG_BY_CIRCLE", 2, "024|13|"}} {
		got := ""
		for i := range tc.members {
			mine, _ := allocateQueues(all, i, tc.members, tc.strategy)
			for _, q := range mine {
				got += wire.Itoa(q.QueueID)
			}
			got += "|"
		}
		if got != tc.want {
			t.Errorf("%+v: %s", tc, got)
		}
	}
}

// countedPulls counts how often the pulls of a connection are woken.
type countedPulls struct {
	Pulls
	wakeups int
}

func (p *countedPulls) WakePulls() { p.wakeups++ }

func TestAHeartbeatWakesPullsOnlyIfItChangesThem(t *testing.T) {
	s, b := newTestService()
	c, pulls := newTestConn(s, b), new(countedPulls)
	c.SetPulls(pulls)
	for i, step := range []struct {
		expression, kind string
		wakes            bool
	}{
		{"a", "TAG", true}, {"a", "TAG", false}, {"b", "TAG", true}, {"b = 1", "SQL92", true}, {"b = 1", "SQL92", true},
	} {
		sub := wire.NewSubscription(step.expression, step.kind)
		sub.Version, pulls.wakeups = int64(i), 0
		m := &Member{
			Puller:        &configsyncv1.Puller{ClientId: "a", Broadcasting: true},
			subscriptions: map[string]*wire.Subscription{"T": sub},
		}
		if _, _, err := s.applyHeartbeat(c, int32(i), map[string]*Member{"G": m}); err != nil {
			t.Fatal(err)
		}
		if woken := pulls.wakeups > 0; woken != step.wakes {
			t.Errorf("heartbeat %d wakes the pulls: %v, want %v", i, woken, step.wakes)
		}
	}
}
