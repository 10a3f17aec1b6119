package coordinator

import (
	"context"
	"runtime"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/receipt"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/limits"
)

// heap is the live memory in MiB. No test of this package runs in parallel.
func heap() float64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return float64(stats.HeapAlloc) / (1 << 20)
}

// TestAnHourOfFailures: 1,000 groups hold 100,000 messages. One more fails on 20 new messages a second for an hour,
// and another one consumes the same messages as they come.
func TestAnHourOfFailures(t *testing.T) {
	if testing.Short() {
		t.Skip("-short leaves out the simulated hour; make test-long plays it")
	}
	simulate(t, func(r *rig) {
		before := heap()
		for id := range int32(4) {
			r.put("Held", id, 25)
		}
		for i := range 1000 {
			req := &request{Group: "g" + strconv.Itoa(i), Topic: "Held", MaxMessages: 100, Invisible: seconds(7200)}
			r.settle(sent, 0, r.lease(req)...)
		}
		size, s := len(r.snapshot()), r.c.session.Load()
		r.check(s.usage.openMessages.Load() == 100_000, "%d in flight", s.usage.openMessages.Load())
		t.Logf("100,000 in flight: %.1f MiB, snapshot %d KiB", heap()-before, size>>10)
		for step := 1; step <= 180; step++ {
			r.put("T", 0, 400)
			healthy := r.lease(&request{Group: "healthy", MaxMessages: maxBatch})
			r.check(len(healthy) == 400 && r.ack(healthy...), "the healthy group got %d of 400", len(healthy))
			r.check(r.failAll() == 400, "the failing group has stopped at step %d", step)
			pass(20 * time.Second)
			r.check(s.usage.openMessages.Load() <= 100_000+2*maxOpen, "%d in flight", s.usage.openMessages.Load())
			if step%60 == 0 {
				used := heap() - before
				t.Logf("minute %d: %.1f MiB, %d in flight, %d in the retry topic",
					step/3, used, s.usage.openMessages.Load(), r.c.eventCounts[eventSpilled].Load())
				r.check(used < 24, "%.1f MiB", used)
			}
		}
	})
}

// failAll fails on all that group G gets, with growing pauses. It returns how many messages were new.
func (r *rig) failAll() (fresh int) {
	for {
		all := r.lease(&request{MaxMessages: maxBatch})
		if len(all) == 0 {
			return fresh
		}
		for _, m := range all {
			if m.Attempt == 1 && m.Source == receipt.Original {
				fresh++
			}
			if m.action == spill {
				r.put("%RETRY%G_T", 0, 1)
				r.ack(m)
			} else {
				r.settle(later, time.Second<<(3*m.Attempt), m)
			}
		}
	}
}

// TestMembersThatVanish: a message wakes one of 10,000 waiting members, and nothing stays of them.
func TestMembersThatVanish(t *testing.T) {
	members := int64(10_000)
	if testing.Short() {
		members = 1000
	}
	simulate(t, func(r *rig) {
		ctx, vanish := context.WithCancel(r.t.Context())
		defer vanish()
		var woken atomic.Int64
		for i := range members {
			id := strconv.FormatInt(i, 10)
			r.heartbeat(id, &configsyncv1.Subscription{Topic: "T"})
			go func() {
				all, _ := r.tryLease(ctx, &request{ClientId: id, Renew: true, Wait: seconds(20)})
				r.settle(sent, 0, all...)
				woken.Add(1)
			}()
		}
		pass(time.Second)
		r.put("T", 0, 1)
		pass(time.Second)
		d := r.describe()
		r.check(woken.Load() == 1 && int64(d.GetMemberCount()) == members && len(d.GetMembers()) == limits.MaxListedMembers,
			"%d woken of %d", woken.Load(), d.GetMemberCount())
		vanish()
		r.expectAfter(59*time.Second, &request{}, 0)
		pass(time.Minute)
		s := r.c.session.Load()
		r.check(s.usage.members.Load()+s.usage.waiters.Load() == 0 && s.groups["G"].members == nil, "%v", r.describe())
	})
}
