package coordinator

import (
	"errors"
	"testing"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/classic"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/snapshot"
)

// locks reports whether a client gets queue 0.
func (r *rig) locks(id string, change ...func(*configsyncv1.LockQueuesRequest)) bool {
	r.t.Helper()
	req := &configsyncv1.LockQueuesRequest{Group: "G", ClientId: id, Queues: []*configsyncv1.TopicQueue{{Topic: "T"}}}
	for _, f := range change {
		f(req)
	}
	resp, err := r.c.LockQueues(r.ctx(), req)
	if !errors.Is(err, classic.ErrLocksUnknown) {
		r.must(err)
	}
	return len(resp.GetHeld()) > 0
}

func renewal(req *configsyncv1.LockQueuesRequest)   { req.Renewal = true }
func unlocking(req *configsyncv1.LockQueuesRequest) { req.Unlock = true }

func TestLocksOutliveAPlannedChange(t *testing.T) {
	simulate(t, func(r *rig) {
		r.check(r.locks("a"), "the first coordinator gives no lock")
		r.handOver(10 * time.Second)
		r.check(!r.locks("b"), "the queue goes to another client")
		pass(49 * time.Second)
		r.check(!r.locks("b"), "the lock has run out early")
		pass(time.Second)
		r.check(r.locks("b"), "the lock does not run out")
		r.locks("b", unlocking)
		r.handOver(0)
		r.check(r.locks("a"), "a free queue waits")
	})
}

func TestAfterACrashOnlyTheOwnerGetsAQueue(t *testing.T) {
	simulate(t, func(r *rig) {
		before := r.snapshot()
		r.check(r.locks("a"), "no lock")
		r.restart(before)
		r.check(!r.locks("a", renewal), "a lock before the proxies have reported")
		pass(classic.StartupWait * time.Millisecond)
		r.handOver(0) // the doubt goes on
		pass((snapshot.MaxLockRecovery - classic.StartupWait - 1000) * time.Millisecond)
		r.check(!r.locks("b"), "the queue goes to another client while its owner trusts its lock")
		pass(time.Second)
		r.check(r.locks("b"), "the queue stays without an owner")

		r.restart(before)
		pass(classic.StartupWait * time.Millisecond)
		r.check(r.locks("a", renewal) && !r.locks("b"), "the owner does not keep its queue")
		r.locks("a", unlocking)
		r.check(r.locks("b"), "a queue that was given up waits")
	})
}

func TestAQueueThatWasGivenUpAfterACrashStaysFreeOverAPlannedChange(t *testing.T) {
	simulate(t, func(r *rig) {
		r.restart(r.snapshot())
		r.check(!r.locks("b"), "the crash has left no doubt")
		r.locks("a", renewal, unlocking)
		r.handOver(time.Second)
		r.check(r.locks("b") && !r.locks("a"), "the free queue does not go to the first client that asks")
	})
}
