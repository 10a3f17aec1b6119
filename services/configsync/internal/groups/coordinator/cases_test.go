package coordinator

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

func TestAnUnsentLeaseDoesNotCount(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 2)
		cancelled, cancel := context.WithCancel(r.t.Context())
		r.after(time.Second, func() { cancel(); r.put("T", 1, 1) })
		_, err := r.tryLease(cancelled, &request{QueueId: new(int32(1)), Wait: seconds(5)})
		r.check(errors.Is(err, context.Canceled), "%v", err)
		r.ack(r.expectAfter(0, &request{QueueId: new(int32(1))}, 0)...)
		r.settle(returned, 0, r.lease(&request{Invisible: seconds(3600)})[0])
		back := r.expect(&request{}, 0)
		lost := r.expectAfter(10*time.Second, &request{}, 1)
		r.check(back[0].Attempt == 1 && lost[0].Attempt == 1, "%v, %v", back, lost)
	})
}

func TestAnAttemptIDGetsItsBatchAgain(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 4)
		req := &request{AttemptId: "a", MaxMessages: 2, Ordered: true}
		first, second := r.lease(req), r.lease(req)
		r.settle(returned, 0, first...) // must not end what the second request holds
		r.expect(&request{Ordered: true})
		r.settle(sent, 0, second...)
		third := r.expect(req, 0, 1)
		r.check(slices.Equal(first, second) && slices.Equal(first, third) && r.ack(first...), "%v, %v", first, third)
		r.ack(r.expect(req, 2, 3)...)

		// The caller of this request has given up unnoticed.
		r.after(0, func() { r.expectAfter(time.Second, &request{AttemptId: "b"}) })
		pass(time.Second)
		r.after(time.Second, func() { r.put("T", 0, 1) })
		r.expectAfter(time.Second, &request{AttemptId: "b"}, 4)
	})
}

func TestARetryGetsWhatItsBrokenTryHasLeased(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 3)
		r.lease(&request{CallId: 12, FailedTries: 2, MaxMessages: 2})
		r.expect(&request{CallId: 21, FailedTries: 1}, 2) // The retry of another call does not get them.
		r.expect(&request{CallId: 11, FailedTries: 1})    // Neither does an earlier try that arrives late.
		again := r.expect(&request{CallId: 14, FailedTries: 4}, 0, 1)
		r.check(again[0].Attempt == 1, "the lost answer has used up an attempt: %v", again)

		// The coordinator has not noticed that the connection of this try has broken.
		r.after(0, func() { r.expectAfter(time.Second, &request{CallId: 30}) })
		pass(time.Second)
		r.after(time.Second, func() { r.put("T", 0, 1) })
		r.expectAfter(time.Second, &request{CallId: 31, FailedTries: 1}, 3)
	})
}

func TestHeartbeatsRenewUpToTheLimit(t *testing.T) {
	simulate(t, func(r *rig) {
		r.setGroup(func(g *entry.GroupConfig) { g.ConsumeTimeoutMinutes = 5 })
		r.put("T", 0, 1)
		r.expect(&request{ClientId: "a", Renew: true}, 0)
		for range 9 {
			pass(30 * time.Second)
			r.heartbeat("a")
			r.expect(&request{})
		}
		r.expectAfter(30*time.Second, &request{ClientId: "silent", Renew: true}, 0)
		m := r.expectAfter(time.Minute, &request{ClientId: "a", Renew: true}, 0)
		r.settle(later, time.Second, m...)
		r.heartbeat("a")
		r.expectAfter(time.Second, &request{}, 0)
	})
}

func TestLateAndRepeatedAcks(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 2)
		for group, ordered := range map[string]bool{"G": false, "F": true} {
			req := &request{Group: group, Ordered: ordered, Invisible: seconds(1)}
			old := r.expect(req, 0, 1)
			pass(2 * time.Second)
			r.check(r.ack(old[0], old[0]) && r.settle(later, 0, old[0]), "a late ack is refused")
			current := r.expect(req, 1)
			r.check(!r.settle(later, 0, old[1]), "an old handle changes the time")
			r.check(r.ack(old[1]) != ordered, "ack with an old handle, ordered %v", ordered)
			r.check(r.settle(later, time.Second, current...) && r.ack(current...), "the handle has changed")
			r.expectAfter(maxWait, req)
		}
	})
}

func TestForgedHandles(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 2)
		m := r.expect(&request{}, 0, 1)[0]
		for i := range m.handle {
			if changed := m.handle[:i] + "B" + m.handle[i+1:]; changed != m.handle {
				r.check(!r.ack(message{handle: changed}), "%s is taken", changed)
			}
		}
		r.check(!r.ack(message{handle: m.Handle(7)}), "a handle with another key is taken")
		r.check(r.describe().GetQueues()[0].GetInFlight() == 2, "%v", r.describe())
	})
}

func TestLeaveTakesLateAcks(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 2)
		held := r.expect(&request{ClientId: "a", Renew: true}, 0, 1)
		r.after(0, func() { r.expectAfter(time.Second, &request{ClientId: "a"}) })
		pass(time.Second)
		_, err := r.c.Leave(r.t.Context(), &configsyncv1.LeaveRequest{Group: "G", ClientId: "a"})
		r.must(err)
		r.after(time.Second, func() { r.ack(held[0]) })
		r.expectAfter(4*time.Second, &request{}, 1) // 3 s after its last report
		r.check(r.describe().GetMemberCount() == 0, "%v", r.describe())
	})
}

func TestOrderedQueue(t *testing.T) {
	simulate(t, func(r *rig) {
		r.setGroup(func(g *entry.GroupConfig) { g.ConsumeMessageOrderly, g.RetryMax = true, 1 })
		r.put("T", 0, 4)
		held := r.expect(&request{ClientId: "a", MaxMessages: 2}, 0, 1)
		r.check(r.describe().GetQueues()[0].GetLockedBy() == "a", "%v", r.describe())
		r.ack(held[0])
		r.after(time.Millisecond, func() { r.ack(held[1]) })
		r.settle(later, 5*time.Second, r.expectAfter(time.Millisecond, &request{MaxMessages: 1}, 2)...)
		r.settle(later, 0, r.expectAfter(5*time.Second, &request{}, 2)...)
		r.expect(&request{}, 2) // its copy fails
		dead := r.expectAfter(10*time.Second, &request{}, 2)
		r.check(dead[0].action == deadLetter && r.ack(dead...), "%v", dead)
		r.expect(&request{}, 3)
	})
}

func TestRestartKeepsAttemptsTimesAndHandles(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 4)
		held := r.expect(&request{ClientId: "a", Renew: true}, 0, 1, 2, 3)
		r.settle(later, 100*time.Second, held[0])
		r.ack(held[1])
		snapshot := r.snapshot()
		pass(9 * time.Second)
		r.restart(snapshot)
		r.check(r.ack(held[2]), "a handle from before the restart is refused")
		r.ack(r.expectAfter(10*time.Second, &request{}, 3)...)
		r.check(r.expectAfter(80*time.Second, &request{MaxAttempts: 1}, 0)[0].action == deadLetter, "attempt lost")
	})
}

func TestAnAcknowledgementFinishesADeliveryThatACrashHasLost(t *testing.T) {
	for _, leasedSince := range []bool{false, true} {
		simulate(t, func(r *rig) {
			r.put("T", 0, 5)
			r.ack(r.expect(&request{MaxMessages: 1}, 0)...)
			snapshot := r.snapshot()
			lost := r.expect(&request{}, 1, 2, 3, 4)
			r.restart(snapshot, r.log.ReadableOffset)
			want := []int64{1, 2, 4}
			if leasedSince {
				r.expect(&request{MaxMessages: 1}, 1)
				want = want[1:]
			}
			r.check(r.ack(lost[2]), "a handle from before the crash is refused")
			r.check(r.expect(&request{}, want...)[0].Attempt == 1, "the crash has used up an attempt")
		})
	}
}

func TestOrderedQueuesWaitAfterAChangeOfMaster(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 3)
		req := &request{Ordered: true, MaxMessages: 1}
		r.ack(r.expect(req, 0)...)
		snapshot := r.snapshot()
		unknown := r.expect(req, 1)
		r.slow = 2 * time.Second
		r.restart(snapshot, 3)
		pass(r.slow)
		r.expectAfter(3*time.Second, req, 1)
		r.check(!r.ack(unknown...), "the ack of an earlier delivery unlocks the queue")
	})
}

func TestTruncationInAMissedEpoch(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 5)
		held := r.expect(&request{}, 0, 1, 2, 3, 4)
		r.ack(held[1], held[3])
		snapshot := r.snapshot()
		r.stop()
		r.newEpoch(2)
		r.put("T", 0, 4) // at the same queue offsets and positions
		r.restart(snapshot, 6)
		r.expect(&request{}, 2, 3, 4, 5)
		r.check(r.ack(held[0]) && !r.ack(held[2]), "handles count by the wrong part of the log")
	})
}

func TestResetEndsHandlesAndSnapshots(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 3)
		held := r.expect(&request{}, 0, 1, 2)
		r.ack(held[1])
		snapshot := r.snapshot()
		r.after(time.Millisecond, func() { r.reset(1) })
		r.expectAfter(time.Millisecond, &request{}, 1, 2)
		r.check(!r.ack(held[2]), "a handle from before the reset is taken")
		resp, err := r.c.PrepareCopy(r.t.Context(), &configsyncv1.PrepareCopyRequest{Handle: held[2].handle})
		r.check(err == nil && resp.GetFinished(), "a dead letter by such a handle: %v, %v", resp, err)
		r.restart(snapshot)
		r.expect(&request{}, 1, 2)
	})
}

func TestADamagedSnapshotFallsBackToTheFloor(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 3)
		held := r.expect(&request{}, 0, 1, 2)
		r.ack(held[0], held[2])
		r.restart(r.snapshot()[1:])
		r.expect(&request{}, 1, 2)
	})
}

func TestRetentionUnlocksAQueueWhenItsMemberHasReported(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 5)
		held := r.expect(&request{MaxMessages: 2, Ordered: true}, 0, 1)
		r.retain(3)
		r.ack(held[0])
		r.expect(&request{Ordered: true})
		r.settle(later, time.Hour, held[1])
		r.expect(&request{Ordered: true}, 3, 4)
	})
}

func TestFailingMessagesLetNewOnesIn(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 3)
		seen := map[int64]bool{}
		for range 5 {
			m := r.lease(&request{MaxMessages: 1})[0]
			seen[m.QueueOffset] = r.settle(later, 0, m)
		}
		r.check(len(seen) == 3, "%v", seen)
	})
}

func TestWhereANewGroupStarts(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 2)
		r.expect(&request{Group: "young"}, 0, 1)
		r.setGroup(func(g *entry.GroupConfig) { g.Attributes = map[string]string{"consume.from": "latest"} })
		r.heartbeat("a", &configsyncv1.Subscription{Topic: "missing"}, &configsyncv1.Subscription{Topic: "T"})
		r.put("missing", 0, 1)
		r.expect(&request{Topic: "missing"}, 0)
		r.log.ReadableOffset += recentBytes
		r.expect(&request{Group: "old"})
		r.retain(1)
		r.expect(&request{Group: "all", Start: earliest}, 1)
		r.put("T", 0, 1)
		r.put("T", 1, 1)
		r.restart(nil)
		r.expect(&request{}, 2, 0)
	})
}

func TestTablesAreObeyed(t *testing.T) {
	simulate(t, func(r *rig) {
		refused := func(req *request, want error) {
			_, err := r.tryLease(r.t.Context(), req)
			r.check(errors.Is(err, want), "%v, want %v", err, want)
		}
		r.setTopic(func(c *entry.TopicConfig) { c.ReadQueues = 1 })
		r.put("T", 1, 1)
		r.expect(&request{})
		refused(&request{QueueId: new(int32(1))}, errdefs.Invalid("", ""))
		refused(&request{Renew: true}, errdefs.Invalid("", ""))
		refused(&request{Topic: "missing"}, errNoTopic)
		r.setTopic(func(c *entry.TopicConfig) { c.WriteQueues = 1 })
		r.expect(&request{}, 0)
		r.setTopic(func(c *entry.TopicConfig) { c.Perm = entry.PermWrite })
		refused(&request{}, errNoPermission)
		r.setTopic(func(*entry.TopicConfig) {})
		r.after(time.Second, func() { r.setGroup(func(g *entry.GroupConfig) { g.ConsumeEnable = false }) })
		refused(&request{Wait: seconds(5)}, errDisabled)
	})
}

func TestSkipLeavesOtherDeliveriesAlone(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 100)
		mine := r.lease(&request{MaxMessages: 2, Filter: "a"})
		r.expect(&request{MaxMessages: 2, Filter: "b", Invisible: seconds(1)}, 2, 3)
		for range 2 {
			resp, err := r.c.Skip(r.t.Context(),
				&configsyncv1.SkipRequest{Handle: mine[0].handle, End: 99, Matches: []int64{1, 2, 50}})
			r.check(err == nil && slices.Equal(resp.GetHeld(), []int64{1, 50}), "%v, %v", resp, err)
		}
		pass(time.Second)
		r.expect(&request{}, 2, 3, 99)
	})
}

func TestAnIdleGroupIsForgotten(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 1)
		r.put("%RETRY%G+T", 0, 1)
		r.ack(r.expect(&request{ClientId: "a"}, 0, 0)...)
		pass(time.Second)
		r.must(r.tables.FlushCommits(r.t.Context()))
		pass(11 * time.Minute)
		s := r.c.session.Load()
		r.check(len(s.groups)+len(s.subsByTopic) == 0 && s.usage.subscriptions.Load() == 0,
			"%v, %v", s.groups, s.subsByTopic)
		r.put("T", 0, 1)
		r.expect(&request{}, 1)
	})
}
