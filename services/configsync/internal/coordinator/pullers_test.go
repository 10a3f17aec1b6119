package coordinator

import (
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
)

// pullRig plays pullers of the group G at given times.
type pullRig struct {
	*pullers
	t       *testing.T
	sharing bool // the group has sharing members
}

func newPullRig(t *testing.T) *pullRig {
	r := &pullRig{t: t}
	r.pullers = newPullers(func(string) bool { return r.sharing }, slog.New(slog.DiscardHandler))
	return r
}

func reportOf(ids ...string) *configsyncv1.PullerReport {
	report := &configsyncv1.PullerReport{Group: "G"}
	for _, id := range ids {
		report.Pullers = append(report.Pullers, &configsyncv1.Puller{ClientId: id})
	}
	return report
}

func (r *pullRig) say(from *relay, report *configsyncv1.PullerReport, now int64) {
	if err := r.report(from, report, now); err != nil {
		r.t.Fatal(err)
	}
}

// expect compares the view that is due at a proxy; "" for none.
func (r *pullRig) expect(at *relay, want string) {
	r.t.Helper()
	got := ""
	for _, v := range r.take(at) {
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
	if held, err := r.lock(lockRequest(id, unlock), now); err != nil || (len(held) == 1) != want {
		r.t.Fatalf("%s at %d holds %v, %v; want %v", id, now, held, err, want)
	}
}

func TestAllProxiesSeeTheSamePullers(t *testing.T) {
	r := newPullRig(t)
	one, two := r.connect(), r.connect()
	r.say(one, reportOf("b"), 1)
	r.expect(one, "[b] uncertain")
	r.say(two, reportOf("a", "b"), 2)
	r.sweep(gatherTime)
	r.expect(one, "[a b]")
	r.expect(two, "[a b]")
	r.say(two, reportOf("a"), gatherTime)
	r.expect(one, "")

	unnamed := reportOf("a")
	unnamed.Incomplete = true
	r.say(two, unnamed, gatherTime)
	r.expect(one, "[a b] uncertain")
	r.say(two, &configsyncv1.PullerReport{Group: "G", Closed: true}, gatherTime)
	r.expect(one, "[b]")
}

func TestPullersOutlastTheirProxy(t *testing.T) {
	r := newPullRig(t)
	lost, other := r.connect(), r.connect()
	r.say(lost, reportOf("dead", "moves"), gatherTime)
	r.say(other, reportOf("stays"), gatherTime)
	r.expect(other, "[dead moves stays]")
	r.disconnect(lost, gatherTime)
	r.say(other, reportOf("moves", "stays"), gatherTime+30_000)
	r.sweep(gatherTime + lingerTime - 1)
	r.expect(other, "")
	r.sweep(gatherTime + lingerTime)
	r.expect(other, "[moves stays]")

	r.disconnect(other, minute)
	r.sweep(minute + lingerTime)
	r.sweep(minute + lingerTime + returnTime)
	if len(r.groups) > 0 || r.count != 0 || r.serve("G") {
		t.Errorf("left over: %v, %d pullers", r.groups, r.count)
	}
}

func TestAQueueHasOneOwnerAcrossCoordinators(t *testing.T) {
	r := newPullRig(t)
	r.restoreLocks(nil, false, 0)
	if _, err := r.lock(lockRequest("b", false), gatherTime-1); !errors.Is(err, errLocksUnknown) {
		t.Fatalf("a lock before the proxies have reported: %v", err)
	}
	proxy, report := r.connect(), reportOf("a", "b")
	report.Locks = []*configsyncv1.QueueLock{{ClientId: "a", Queue: firstQueue, Age: durationpb.New(20 * time.Second)}}
	r.say(proxy, report, 0)
	r.sweep(gatherTime)
	r.expect(proxy, "[a b]")
	r.expectLock("b", false, 39_999, false)
	r.expectLock("b", true, 39_999, false)
	r.expectLock("b", false, 39_999, false)
	r.expectLock("b", false, 40_000, true)
	r.expectLock("a", false, 40_000+lockTime-1, false)
	r.expect(proxy, "")
	r.expectLock("b", true, 50_000, false)
	r.expect(proxy, "[a b]") // so that a asks again
	r.expectLock("a", false, 50_000, true)
	r.sweep(50_000 + lockTime)
	if r.locks != 0 {
		t.Errorf("%d locks have not expired", r.locks)
	}
}

func TestTheFirstKindOfConsumerKeepsItsGroup(t *testing.T) {
	r := newPullRig(t)
	proxy := r.connect()
	r.sharing = true
	r.say(proxy, reportOf("a"), gatherTime)
	r.expect(proxy, "[a] excluded")
	r.sharing = false
	r.sweep(gatherTime)
	r.expect(proxy, "[a]")
	r.sharing = true
	r.sweep(gatherTime)
	if !r.serve("G") {
		t.Fatal("sharing members have taken the group back")
	}
	broadcast := reportOf("a")
	broadcast.Pullers[0].Broadcasting = true
	r.say(proxy, broadcast, gatherTime)
	if r.serve("G") {
		t.Fatal("a puller that commits nothing keeps sharing members out")
	}

	next, report := newPullRig(t), reportOf("a")
	proxy, next.sharing, report.Served = next.connect(), true, true
	next.say(proxy, report, 1)
	next.sweep(gatherTime)
	next.expect(proxy, "[a]")
}
