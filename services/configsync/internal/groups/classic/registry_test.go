package classic

import (
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
)

// pullRig plays consumers of the group G at given times.
type pullRig struct {
	*Registry
	t       *testing.T
	sharing bool // the group has sharing members
}

func newPullRig(t *testing.T) *pullRig {
	r := &pullRig{t: t}
	r.Registry = New(func(string) bool { return r.sharing }, slog.New(slog.DiscardHandler))
	return r
}

func reportOf(ids ...string) *configsyncv1.PullerReport {
	report := &configsyncv1.PullerReport{Group: "G"}
	for _, id := range ids {
		report.Pullers = append(report.Pullers, &configsyncv1.Puller{ClientId: id})
	}
	return report
}

func (r *pullRig) say(from *proxyStream, report *configsyncv1.PullerReport, now int64) {
	if err := r.applyReport(from, report, now); err != nil {
		r.t.Fatal(err)
	}
}

// expect compares the view that is due at a proxy; "" for none.
func (r *pullRig) expect(at *proxyStream, want string) {
	r.t.Helper()
	got := ""
	for _, v := range r.takePendingViews(at) {
		got = fmt.Sprint(v.GetClientIds())
		if !v.GetCertain() {
			got += " uncertain"
		}
		if v.GetExcluded() {
			got += " excluded"
		}
	}
	if got != want {
		r.t.Fatalf("the view is %q, want %q", got, want)
	}
}

var firstQueue = &configsyncv1.TopicQueue{Topic: "T"}

func lockRequest(id string, unlock bool) *configsyncv1.LockQueuesRequest {
	return &configsyncv1.LockQueuesRequest{
		Group: "G", ClientId: id, Queues: []*configsyncv1.TopicQueue{firstQueue}, Unlock: unlock,
	}
}

func (r *pullRig) expectLock(id string, unlock bool, now int64, want bool) {
	r.t.Helper()
	if held, err := r.LockQueues(lockRequest(id, unlock), now); err != nil || (len(held) == 1) != want {
		r.t.Fatalf("%s at %d holds %v, %v; want %v", id, now, held, err, want)
	}
}

func TestAllProxiesSeeTheSamePullers(t *testing.T) {
	r := newPullRig(t)
	one, two := r.addStream(), r.addStream()
	r.say(one, reportOf("b"), 1)
	r.expect(one, "[b] uncertain")
	r.say(two, reportOf("a", "b"), 2)
	r.Sweep(StartupWait)
	r.expect(one, "[a b]")
	r.expect(two, "[a b]")
	r.say(two, reportOf("a"), StartupWait)
	r.expect(one, "")

	unnamed := reportOf("a")
	unnamed.Incomplete = true
	r.say(two, unnamed, StartupWait)
	r.expect(one, "[a b] uncertain")
	r.say(two, &configsyncv1.PullerReport{Group: "G", Closed: true}, StartupWait)
	r.expect(one, "[b]")
}

func TestPullersOutlastTheirProxy(t *testing.T) {
	r := newPullRig(t)
	lost, other := r.addStream(), r.addStream()
	r.say(lost, reportOf("dead", "moves"), StartupWait)
	r.say(other, reportOf("stays"), StartupWait)
	r.expect(other, "[dead moves stays]")
	r.removeStream(lost, StartupWait)
	r.say(other, reportOf("moves", "stays"), StartupWait+30_000)
	r.Sweep(StartupWait + lingerTime - 1)
	r.expect(other, "")
	r.Sweep(StartupWait + lingerTime)
	r.expect(other, "[moves stays]")

	r.removeStream(other, 60_000)
	r.Sweep(60_000 + lingerTime)
	r.Sweep(60_000 + lingerTime + reconnectTimeout)
	if len(r.groups) > 0 || r.memberQuotaUsed != 0 || r.IsClassicGroup("G") {
		t.Errorf("left over: %v, %d pullers", r.groups, r.memberQuotaUsed)
	}
}

func TestTheDoubtOutlastsAMasterThatWasTakenForDead(t *testing.T) {
	const timeout, trusted = 20_000, 30_000
	r := newPullRig(t)
	r.RestoreLocks(nil, false, 0)
	r.ExtendUnknownLockWait(timeout)
	if saved := r.LocksForSnapshot(0).RecoveryLeftMs; saved != lockRecoveryTime {
		t.Errorf("the saved doubt is %d, want the most that all releases read", saved)
	}
	if _, err := r.LockQueues(lockRequest("b", false), timeout+trusted); !errors.Is(err, ErrLocksUnknown) {
		t.Fatalf("a lock while the old master's last one is trusted: %v", err)
	}
	r.expectLock("b", false, timeout+lockRecoveryTime, true)
}

func TestAQueueHasOneOwnerAcrossCoordinators(t *testing.T) {
	r := newPullRig(t)
	r.RestoreLocks(nil, false, 0)
	if _, err := r.LockQueues(lockRequest("b", false), StartupWait-1); !errors.Is(err, ErrLocksUnknown) {
		t.Fatalf("a lock before the proxies have reported: %v", err)
	}
	proxy, report := r.addStream(), reportOf("a", "b")
	report.Locks = []*configsyncv1.QueueLock{{ClientId: "a", Queue: firstQueue, Age: durationpb.New(20 * time.Second)}}
	r.say(proxy, report, 0)
	r.Sweep(StartupWait)
	r.expect(proxy, "[a b]")
	r.expectLock("b", false, 39_999, false)
	r.expectLock("b", true, 39_999, false)
	r.expectLock("b", false, 39_999, false)
	r.expectLock("b", false, 40_000, true)
	r.expectLock("a", false, 40_000+lockTimeout-1, false)
	r.expect(proxy, "")
	r.expectLock("b", true, 50_000, false)
	r.expect(proxy, "[a b]") // so that a asks again
	r.expectLock("a", false, 50_000, true)
	r.Sweep(50_000 + lockTimeout)
	if r.lockQuotaUsed != 0 {
		t.Errorf("%d locks have not expired", r.lockQuotaUsed)
	}
}

func TestTheFirstKindOfConsumerKeepsItsGroup(t *testing.T) {
	r := newPullRig(t)
	proxy := r.addStream()
	r.sharing = true
	r.say(proxy, reportOf("a"), StartupWait)
	r.expect(proxy, "[a] excluded")
	r.sharing = false
	r.Sweep(StartupWait)
	r.expect(proxy, "[a]")
	r.sharing = true
	r.Sweep(StartupWait)
	if !r.IsClassicGroup("G") {
		t.Fatal("sharing members have taken the group back")
	}
	broadcast := reportOf("a")
	broadcast.Pullers[0].Broadcasting = true
	r.say(proxy, broadcast, StartupWait)
	if r.IsClassicGroup("G") {
		t.Fatal("a puller that commits nothing keeps sharing members out")
	}

	next, report := newPullRig(t), reportOf("a")
	proxy, next.sharing, report.Served = next.addStream(), true, true
	next.say(proxy, report, 1)
	next.Sweep(StartupWait)
	next.expect(proxy, "[a]")
}

func TestOnlyAGroupThatCommitsIsOwedItsTopics(t *testing.T) {
	for broadcasts, want := range map[bool]string{false: "map[G:[T]]", true: "map[]"} {
		for _, sharing := range []bool{false, true} {
			r, report := newPullRig(t), reportOf("a")
			r.sharing, report.Pullers[0].Broadcasting = sharing, broadcasts
			report.Topics = []*pulledTopic{{Topic: "T"}, {}}
			r.say(r.addStream(), report, 1)
			if got := fmt.Sprint(r.TopicsByGroup()); got != want {
				t.Errorf("broadcasts %t, sharing %t: the topics are %s, want %s", broadcasts, sharing, got, want)
			}
		}
	}
}

func TestARunningPullerReadsItsTopics(t *testing.T) {
	r, report := newPullRig(t), reportOf("a")
	report.Pullers[0].Subscriptions = []*configsyncv1.PullerSubscription{{Topic: "T"}}
	r.say(r.addStream(), report, 1)
	if !r.MayBeReading("G", "T") || r.MayBeReading("G", "U") || r.MayBeReading("H", "T") {
		t.Error("the puller reads only topic T, and only for group G")
	}
}
