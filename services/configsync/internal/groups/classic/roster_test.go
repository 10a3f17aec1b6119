package classic

import (
	"errors"
	"math"
	"testing"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
)

// proxy connects a proxy that has these members.
func (r *pullRig) proxy(number uint64, now int64, ids ...string) *proxyStream {
	at := r.addStream()
	r.say(at, reportAt(number, ids...), now)
	r.registerProxy(at, number, now)
	return at
}

// reportAt returns the report of a proxy. A higher number of the proxy goes with a later heartbeat.
func reportAt(proxy uint64, ids ...string) *configsyncv1.PullerReport {
	report := reportOf(ids...)
	for _, p := range report.GetPullers() {
		p.Heartbeats = &connectionHeartbeats{Proxy: proxy, Version: 1, LastRequest: int32(proxy)}
	}
	return report
}

// crash returns the next coordinator, to which a proxy has given its roster.
func (r *pullRig) crash(survivor *proxyStream, now int64) (*pullRig, *proxyStream) {
	r.Sweep(now)
	next := newPullRig(r.t)
	next.RestoreLocks(nil, false, 0)
	at := next.proxy(survivor.proxyID, 1)
	for _, roster := range r.takePendingRosters(survivor, now) {
		if err := next.inheritRoster(at, roster, 1); err != nil {
			r.t.Fatal(err)
		}
	}
	next.Sweep(StartupWait)
	return next, at
}

func TestMembersAndLocksOutlastTheWaitForANewRoute(t *testing.T) {
	for _, withCoordinator := range []bool{false, true} {
		r := newPullRig(t)
		lost, other := r.proxy(1, 1, "dead", "early", "late"), r.proxy(2, 1)
		r.expectLock("dead", false, 1, true)
		if withCoordinator {
			r, other = r.crash(other, 1)
		} else {
			r.removeStream(lost, 1)
		}
		r.say(other, reportAt(2, "early"), 2000)
		r.Sweep(65_000)
		r.expect(other, "[dead early late]")
		r.expectLock("early", false, 65_000, false)
		r.say(other, reportAt(2, "early", "late"), 65_000)
		r.Sweep(1 + lingerTime)
		r.expect(other, "[early late]")
		r.expectLock("early", false, 1+lingerTime, true)
	}
}

func TestTheMembersOfALostSiteKeepNoQueues(t *testing.T) {
	r, next := newPullRig(t), newPullRig(t)
	r.proxy(1, 1, "lost")
	r.expectLock("lost", false, 1, true)
	roster := r.takePendingRosters(r.proxy(2, 1), 1)[0]
	next.RestoreLocks(nil, false, 0)
	next.IgnoreRosters()
	at := next.proxy(2, 1, "new")
	if err := next.inheritRoster(at, roster, 1); err != nil {
		t.Fatal(err)
	}
	next.Sweep(StartupWait)
	next.expect(at, "[new]")
	if _, err := next.LockQueues(lockRequest("new", false), lockRecoveryTime-1); !errors.Is(err, ErrLocksUnknown) {
		t.Errorf("got %v while the lost member may still trust its lock", err)
	}
	next.expectLock("new", false, lockRecoveryTime, true)
}

func TestARosterKeepsNoMemberThatHasLeft(t *testing.T) {
	r := newPullRig(t)
	r.proxy(1, 1, "left", "stays")
	r.removeStream(r.proxy(3, 1, "absent", "unregisters"), 1)
	next, other := r.crash(r.proxy(2, 1), lingerTime-10_000)
	next.proxy(1, StartupWait, "stays")
	next.unregister("G", "unregisters", StartupWait)
	next.expect(other, "[absent stays]")
	next.Sweep(10_002) // its time has not begun anew
	next.expect(other, "[stays]")
}

func TestTheEndOfAnOldConnectionRemovesNoMember(t *testing.T) {
	r := newPullRig(t)
	old := r.proxy(1, StartupWait, "a")
	r.removeStream(r.proxy(2, StartupWait, "a"), StartupWait)
	r.say(old, reportAt(1), StartupWait)
	r.expect(old, "[a]")
}

func TestTheListWaitsOnlyForAClientThatItMayLack(t *testing.T) {
	r, report := newPullRig(t), reportAt(2)
	report.Incomplete, report.Moved = true, true
	old, at := r.proxy(1, 1, "a", "b", "c"), r.proxy(2, 1)
	r.say(at, report, StartupWait)
	r.expect(at, "[a b c] uncertain") // no roster has said whom the coordinator before had
	r.Sweep(lingerTime)
	r.expect(at, "[a b c]")
	r.unregister("G", "c", lingerTime)
	r.say(old, reportAt(1, "a", "b"), lingerTime)
	r.expect(at, "[a b]")
	r.say(old, reportAt(1, "a"), lingerTime)
	r.expect(at, "[a] uncertain")
	r.Sweep(lingerTime + reconnectTimeout)
	r.expect(at, "[a]")
}

func TestTheListWaitsAfterAllMembersHaveLostTheirConnections(t *testing.T) {
	r, report := newPullRig(t), reportAt(1, "a")
	at := r.proxy(1, lingerTime, "a", "b")
	r.say(at, &configsyncv1.PullerReport{Group: "G", Closed: true}, lingerTime)
	r.Sweep(lingerTime)
	report.Incomplete, report.Moved = true, true
	r.say(at, report, lingerTime)
	r.expect(at, "[a] uncertain")
}

func TestAnUnlockEndsAReservation(t *testing.T) {
	r := newPullRig(t)
	r.expectLock("a", false, 1, true)
	r.removeStream(r.proxy(1, 1, "a"), 1)
	r.Sweep(1 + lockTimeout)
	r.expectLock("b", true, 1+lockTimeout, false)
	r.expectLock("b", false, 1+lockTimeout, false)
	r.expectLock("a", true, 1+lockTimeout, false)
	r.expectLock("b", false, 1+lockTimeout, true)
}

func TestASecondProcessWithTheOwnersIDGetsNoLockByMoving(t *testing.T) {
	r, report := newPullRig(t), reportAt(1, "a", "a")
	report.Pullers[1].Address, report.Pullers[1].Heartbeats.Version = "second", 2
	r.say(r.addStream(), report, 1)
	r.expectLock("a", false, 1, true)
	req := lockRequest("a", false)
	req.Address, req.Moved = "second, at another proxy", true
	if held, err := r.LockQueues(req, 2); err != nil || len(held) > 0 {
		t.Errorf("the second process holds %v, %v", held, err)
	}
}

func TestThePullersOfALostProxyShareTheirTopics(t *testing.T) {
	r, report := newPullRig(t), reportAt(1, "a", "b")
	report.Topics = []*pulledTopic{{Topic: "T"}}
	at := r.addStream()
	r.say(at, report, 1)
	r.removeStream(at, 1)
	if lists := r.groups["G"].pulledTopicsByProxy(); len(lists) != 1 {
		t.Errorf("the lists are %v", lists)
	}
	for topic, want := range map[string]bool{"T": true, "U": false} {
		if some, may := r.MayBeSubscribed("G", topic); !some || may != want {
			t.Errorf("maySubscribe(%s) = %v, %v", topic, some, may)
		}
	}
}

func TestSameProcess(t *testing.T) {
	old := &connectionHeartbeats{Proxy: 1, Version: 10, LastRequest: 50}
	for name, c := range map[string]struct {
		a, b *connectionHeartbeats
		want bool
	}{
		"moved":                  {old, &connectionHeartbeats{Proxy: 2, Version: 10}, true},
		"moved, with new queues": {old, &connectionHeartbeats{Proxy: 2, Version: 20, FirstRequest: 51}, true},
		"a second start":         {old, &connectionHeartbeats{Proxy: 2, Version: 20, FirstRequest: 5}, false},
		"at one proxy":           {old, &connectionHeartbeats{Proxy: 1, Version: 20, FirstRequest: 51}, false},
		"both send heartbeats":   {old, &connectionHeartbeats{Proxy: 2, Version: 5, LastRequest: -1, Outdated: true}, false},
		"without heartbeats":     {old, nil, false},
		"the counter wraps": {
			&connectionHeartbeats{Proxy: 1, LastRequest: math.MaxInt32}, &connectionHeartbeats{Version: 1, FirstRequest: math.MinInt32}, true,
		},
	} {
		if sameProcess(c.a, c.b) != c.want || sameProcess(c.b, c.a) != c.want {
			t.Errorf("%s: want %v", name, c.want)
		}
	}
}

func TestTwoProcessesWithOneClientID(t *testing.T) {
	r := newPullRig(t)
	proxy, report := r.addStream(), reportOf("a", "a", "a")
	for i, address := range []string{"first", "second", "first at another port"} {
		report.Pullers[i].Address, report.Pullers[i].Elsewhere = address, i == 2
	}
	r.say(proxy, report, StartupWait)
	holds := func(address string, renewal bool) bool {
		req := lockRequest("a", false)
		req.Address, req.Renewal = address, renewal
		held, err := r.LockQueues(req, StartupWait)
		return err == nil && len(held) == 1
	}
	if !holds("first", false) || holds("second", false) {
		t.Error("both have the queue, or none")
	}
	var described configsyncv1.DescribeGroupResponse
	r.DescribeConsumers("G", &described)
	if described.GetMemberCount() != 2 {
		t.Errorf("members: %v", described.GetMembers())
	}
	if !holds("first anew", true) || !holds("second", false) {
		t.Error("a connection that is gone keeps the lock")
	}
}
