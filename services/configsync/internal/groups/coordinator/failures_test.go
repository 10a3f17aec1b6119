package coordinator

import (
	"errors"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/deletion"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/registry"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

func push(id string) *request { return &request{ClientId: id, Renew: true, Invisible: seconds(30)} }

// alive lets time pass with a heartbeat every 10 s, and fails if the group can get a message meanwhile.
func (r *rig) alive(id string, d time.Duration) {
	r.t.Helper()
	for ; d > 0; d -= 10 * time.Second {
		pass(min(d, 10*time.Second))
		r.heartbeat(id)
		r.expect(&request{})
	}
}

func TestAPoisonMessageTakesNoOthersAlong(t *testing.T) {
	for name, c := range map[string]struct{ ordered, putsOffTheRest bool }{
		"ordered": {true, false}, "ordered, puts off the rest": {true, true},
		"unordered": {false, false}, "unordered, puts off the rest": {false, true},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(r *rig) {
				r.put("T", 0, 16)
				r.put("T", 1, 16)
				var tries, consumed, dead int
				most := 5
				if !c.ordered && !c.putsOffTheRest { // Two batches end without a report.
					most = 6
				}
				for consumed+dead < 32 {
					batch := r.lease(&request{Ordered: c.ordered, MaxAttempts: 4, Wait: seconds(90)})
					r.check(len(batch) > 0, "stuck after %d messages", consumed)
					r.settle(sent, 0, batch...)
					for i, m := range batch {
						poison := m.QueueID == 0 && m.QueueOffset == 2
						if m.action == deadLetter {
							r.check(poison && tries >= 4 && tries <= most, "%v is a dead letter after %d tries", m, tries)
							dead++
						} else if poison {
							tries++
							if c.putsOffTheRest {
								r.settle(later, time.Second, batch[i:]...)
							}
							break
						} else {
							consumed++
						}
						r.ack(m)
					}
				}
			})
		})
	}
}

func TestAfterAShortOutageMessagesComeInBatches(t *testing.T) {
	for name, c := range map[string]struct {
		req     *request
		batches int
	}{
		"simple consumer": {&request{Invisible: seconds(30)}, 4},
		"few retries":     {&request{Invisible: seconds(30), MaxAttempts: 3}, 2},
		"push consumer":   {push("a"), 2},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(r *rig) {
				r.put("T", 0, 4)
				for range c.batches {
					r.expect(c.req, 0, 1, 2, 3)
					pass(30 * time.Second)
					if c.req.GetRenew() {
						c.req.ClientId += "a"
					}
				}
				r.check(r.expect(c.req, 0)[0].action == deliver, "the outage has used up the attempts")
			})
		})
	}
}

func TestAfterAnOutageOnlyTheFirstOrderedMessageComesAlone(t *testing.T) {
	for _, putsOff := range []bool{false, true} {
		simulate(t, func(r *rig) {
			r.put("T", 0, 4)
			req := &request{Ordered: true, Invisible: seconds(10)}
			if batch := r.expect(req, 0, 1, 2, 3); putsOff {
				r.settle(later, 10*time.Second, batch...)
			}
			r.ack(r.expectAfter(10*time.Second, req, 0)...)
			r.expect(req, 1, 2, 3)
		})
	}
}

func TestWithoutRetriesABatchThatIsPutOffIsTriedAgain(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 3)
		req := &request{MaxAttempts: 1}
		batch := r.expect(req, 0, 1, 2)
		r.ack(batch[0])
		r.settle(later, 0, batch[1:]...)
		poison, good := r.expect(req, 1)[0], r.expect(req, 2)[0]
		r.check(poison.action == deliver && good.action == deliver, "%v, %v", poison, good)
		r.settle(later, 0, poison)
		r.check(r.expect(req, 1)[0].action == deadLetter, "a failure alone does not count")
	})
}

func TestAnOrderedQueueWaitsForItsFirstMessage(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 20)
		req := &request{Ordered: true, MaxMessages: 3, Invisible: seconds(10)}
		r.ack(r.expect(req, 0, 1, 2)[1:]...)
		again := r.expectAfter(10*time.Second, req, 0)
		r.check(again[0].Attempt == 2 && r.ack(again...), "%v", again)
		r.expectAfter(0, req, 3, 4, 5)
	})
}

func TestACrashingMessageAloneBecomesADeadLetter(t *testing.T) {
	simulate(t, func(r *rig) {
		r.setGroup(func(g *entry.GroupConfig) { g.RetryMax = 1 })
		r.put("T", 0, 8)
		crashes := 0
		for r.describe().GetQueues() == nil || r.c.session.Load().usage.openMessages.Load() > 0 {
			// The member takes what it gets, and works on all of it side by side. Offset 3 is the quickest.
			var held []message
			req := push(strings.Repeat("m", crashes+1))
			for batch := r.lease(req); len(batch) > 0; batch = r.lease(req) {
				r.settle(sent, 0, batch...)
				held = append(held, batch...)
			}
			if slices.ContainsFunc(held, func(m message) bool { return m.QueueOffset == 3 && m.action == deliver }) {
				crashes++
				pass(30 * time.Second)
				continue
			}
			for _, m := range held {
				r.check(m.action == deliver || m.QueueOffset == 3, "%v is a dead letter", m)
			}
			r.ack(held...)
			pass(time.Second)
		}
		r.check(crashes == 4, "%d crashes; want two among others and two alone", crashes)
	})
}

func TestTheWaitInTheCacheDoesNotCount(t *testing.T) {
	simulate(t, func(r *rig) {
		r.setGroup(func(g *entry.GroupConfig) { g.ConsumeTimeoutMinutes = 1 })
		r.put("T", 0, 96)
		var cache []message
		for range 3 {
			cache = append(cache, r.lease(push("a"))...)
		}
		r.settle(sent, 0, cache...)
		for _, m := range cache[:40] {
			r.alive("a", 10*time.Second)
			r.ack(m)
		}
		// Offset 40 hangs, and does not gain from the work on later batches.
		r.ack(cache[41:65]...)
		for _, m := range cache[65:70] {
			r.alive("a", 10*time.Second)
			r.ack(m)
		}
		r.check(r.expectAfter(10*time.Second, push("b"), 40)[0].Attempt == 2, "the hung message's attempt is excused")
	})
}

func TestAnAnswerThatWasOvertakenWaitsInTheCache(t *testing.T) {
	simulate(t, func(r *rig) {
		r.setGroup(func(g *entry.GroupConfig) { g.ConsumeTimeoutMinutes = 1 })
		r.put("T", 0, 64)
		first, second := r.lease(push("a")), r.lease(push("a"))
		r.settle(sent, 0, slices.Concat(first, second)...)
		for _, m := range slices.Concat(second, first[1:]) {
			r.alive("a", 10*time.Second)
			r.ack(m)
		}
		r.alive("a", 50*time.Second)
		r.expectAfter(10*time.Second, push("b"), 0)
	})
}

func TestAMemberThatLeavesUsesUpNoAttempts(t *testing.T) {
	simulate(t, func(r *rig) {
		r.setGroup(func(g *entry.GroupConfig) { g.RetryMax = 0 })
		r.put("T", 0, 2)
		r.expect(push("a"), 0, 1)
		_, err := r.c.Leave(r.t.Context(), &configsyncv1.LeaveRequest{Group: "G", ClientId: "a"})
		r.must(err)
		m := r.expectAfter(3*time.Second, push("b"), 0, 1)[0]
		r.check(m.Attempt == 1 && m.action == deliver, "%v", m)
	})
}

func TestWhatNeverArrivedComesAgain(t *testing.T) {
	simulate(t, func(r *rig) {
		r.setGroup(func(g *entry.GroupConfig) { g.RetryMax = 0 })
		r.put("T", 0, 7)
		two := push("a")
		two.MaxMessages = 2
		lost, confirmed, begun, single := r.lease(two), r.lease(two), r.lease(two), r.lease(two)
		r.transit(written, slices.Concat(lost, confirmed, begun, single)...)
		r.transit(arrived, confirmed[0])
		r.ack(begun[0])
		r.alive("a", 40*time.Second)
		again := r.expectAfter(5*time.Second, push("b"), 0, 1, 6)
		for _, m := range again {
			r.check(m.Attempt == 1 && m.action == deliver && r.ack(m), "%v", m)
		}
		r.alive("a", 5*time.Minute)
	})
}

func TestASlowAnswerKeepsItsLease(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 3)
		req := push("a")
		req.AttemptId = "1"
		batch := r.lease(req)
		for range 5 {
			r.alive("a", 5*time.Second)
			r.transit(configsyncv1.Transit_TRANSIT_UNDER_WAY, batch...)
		}
		r.transit(written, batch...)
		// It was late all the same, and the answer to the repeated request has only the first message.
		r.transit(written, r.lease(req)[0])
		r.send(0, 0, &configsyncv1.Settlement{
			Handle: batch[2].handle, Outcome: returned, Transit: configsyncv1.Transit_TRANSIT_LEFT_OUT,
		})
		r.check(r.expect(push("a"), 2)[0].Attempt == 1, "a message that was left out is counted")
	})
}

func TestRetriesKeepNoNewMessagesOut(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 20*maxBatch+1)
		for range 20 {
			r.settle(later, time.Hour, r.lease(&request{MaxMessages: maxBatch})...)
		}
		r.expect(&request{}, 20*maxBatch)
	})
}

func TestAPlannedChangeIsInvisible(t *testing.T) {
	simulate(t, func(r *rig) {
		r.setGroup(func(g *entry.GroupConfig) { g.ConsumeTimeoutMinutes = 2 })
		r.put("T", 0, 4)
		r.put("Other", 0, 2)
		req := push("a")
		req.Ordered, req.AttemptId, req.MaxMessages = true, "1", 3
		held := r.expect(req, 0, 1, 2)
		r.expect(&request{Topic: "Other", MaxMessages: 1, Invisible: seconds(500)}, 0)
		unsent := r.lease(&request{Topic: "Other", Invisible: seconds(600)})
		r.ack(held[0]) // after the last periodic snapshot
		r.handOver(time.Second)
		r.check(r.settle(sent, 0, unsent...), "a lease that was being sent is refused")
		r.check(r.describe().GetMembers()[0].GetInFlight() == 2, "%v", r.describe())
		r.alive("a", 100*time.Second)
		r.check(r.ack(held[1]) && r.lease(req)[0].Delivery == held[2].Delivery, "the lease has changed")
		r.alive("a", 60*time.Second)
		r.handOver(time.Second)
		r.alive("a", 50*time.Second)
		r.check(r.expectAfter(9*time.Second, push("b"), 2)[0].Attempt == 2, "the attempt was lost")
		r.check(r.expectAfter(279*time.Second, &request{Topic: "Other"}, 0)[0].Attempt == 2, "the attempt was lost")
	})
}

// TestAPromotionSkipsAnEpoch: only a silent peer can have led in between.
func TestAPromotionSkipsAnEpoch(t *testing.T) {
	for _, silent := range [][]string{nil, {"peer"}} {
		simulate(t, func(r *rig) {
			r.put("T", 0, 1)
			r.expect(push("a"), 0)
			r.stop()
			r.silent = silent
			r.restart(r.c.snapshotFile.Latest().Data, 1, 1)
			if silent == nil {
				r.alive("a", time.Minute)
			} else {
				r.expectAfter(10*time.Second, push("b"), 0)
			}
		})
	}
}

func TestNoReportIsTakenAfterTheLastSnapshot(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 2)
		r.expect(&request{MaxMessages: 1}, 0)
		s := r.c.session.Load()
		r.stop()
		w, err := s.leaseOrWait(r.t.Context(), &request{Group: "G", Topic: "T"})
		r.check(err == nil && w.leasedRuns == nil && errors.Is(s.saver.checkNotFinal(), errStartingOrStopping),
			"%v, %v", w, err)
	})
}

// crashed returns an ordered queue of which a crash has lost the end of one batch and the start of the next, with the
// reports that caller 7 has made since the snapshot.
func (r *rig) crashed() (req *request, lost []*configsyncv1.Settlement, held []message) {
	r.put("T", 0, 9)
	req = push("a")
	req.Ordered, req.MaxMessages, req.Caller = true, 3, 7
	first := r.lease(req)
	for _, m := range first {
		r.send(7, 0, &configsyncv1.Settlement{Handle: m.handle, Outcome: sent})
	}
	snapshot := r.snapshot()
	for _, m := range first {
		lost = append(lost, &configsyncv1.Settlement{Handle: m.handle, Outcome: acked})
	}
	r.check(len(r.send(7, 0, lost...).GetOrdered()) == 3, "the caller is not asked to keep its reports")
	held = r.expect(req, 3, 4, 5)
	for _, m := range held {
		lost = append(lost, &configsyncv1.Settlement{Handle: m.handle, Outcome: sent, Terms: req})
	}
	r.restart(snapshot, r.log.ReadableOffset)
	return req, lost, held
}

func TestAfterACrashCallersRepeatTheirReports(t *testing.T) {
	simulate(t, func(r *rig) {
		req, lost, held := r.crashed()
		_, err := r.tryLease(r.t.Context(), req)
		r.check(errors.Is(err, errReplay), "%v", err)
		r.send(7, configsyncv1.Replay_REPLAY_COMPLETE, lost...)
		for _, m := range held {
			r.alive("a", 2*time.Minute)
			r.check(r.ack(m), "%v is refused", m)
		}
		r.expectAfter(0, req, 6, 7, 8)
	})
}

func TestACrashBeforeTheFirstSnapshot(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 2)
		req := push("a")
		req.Ordered, req.Caller, req.MaxMessages = true, 7, 1
		held := r.expect(req, 0)
		r.restart(nil, r.log.ReadableOffset)
		_, err := r.tryLease(r.t.Context(), req)
		r.check(errors.Is(err, errReplay), "%v", err)
		r.send(7, configsyncv1.Replay_REPLAY_INCOMPLETE,
			&configsyncv1.Settlement{Handle: held[0].handle, Outcome: sent, Terms: req})
		r.alive("a", 2*time.Minute)
		r.check(r.ack(held...), "the handle is refused")
		r.expect(req, 1)
	})
}

func TestAfterACrashWithTheCallerMembersKeepTheirBatch(t *testing.T) {
	simulate(t, func(r *rig) {
		req, _, held := r.crashed()
		for _, m := range held {
			r.alive("a", 10*time.Second)
			r.check(r.ack(m), "%v is refused", m)
		}
		// The reports that the first batch was finished are lost.
		r.heartbeat("a")
		req.Caller = 0
		r.check(r.expectAfter(15*time.Second, req, 0, 1, 2)[0].Attempt == 1, "the crash has used up an attempt")
	})
}

// The second coordinator has forgotten the caller that took the acknowledgements of the first batch with it.
func TestASecondCrashKeepsTheDoubtsOfTheFirst(t *testing.T) {
	simulate(t, func(r *rig) {
		req, _, _ := r.crashed()
		r.alive("a", 35*time.Second)
		r.restart(r.snapshot(), r.log.ReadableOffset)
		r.alive("a", 40*time.Second)
		req.Caller = 0
		r.expectAfter(5*time.Second, req, 0, 1, 2)
	})
}

func TestAReplayDoesNotRunBesideTheBatchBeforeTheReset(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 3)
		req := push("a")
		req.Ordered = true
		held := r.expect(req, 0, 1, 2)
		r.reset(0)
		for _, m := range held {
			r.expect(req)
			pass(5 * time.Second)
			r.ack(m)
		}
		r.expect(req, 0, 1, 2)
	})
}

func (r *rig) account(group string) (lag, removed int64) {
	at, _ := r.tables.Offset("T", group, 0)
	return r.c.LagAndLoss(group, "T", at, r.ends(math.MaxInt64)["T"][0])
}

// The commit that passes over removed messages may reach a slave at any moment, and then only the count shows them.
func TestTheLossOfACommittingGroupIsSavedAtOnce(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 10)
		r.retain(5)
		r.beforeCommit("G", 2)
		pass(0)
		r.restart(r.c.snapshotFile.Latest().Data, 10)
		_, removed := r.c.LagAndLoss("G", "T", entry.QueueOffset{Offset: 7}, r.ends(math.MaxInt64)["T"][0])
		r.check(removed == 3, "removed %d", removed)
	})
}

// After a truncation a master lowers offsets under a new reset epoch, although no operator has reset the group.
func TestALoweredOffsetKeepsItsLosses(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 10)
		r.reset(2)
		r.retain(5)
		r.beforeCommit("G", 2)
		_, err := r.tables.ResetOffsets(r.t.Context(), []table.Reset{{Topic: "T", Group: "G", Offset: 7}})
		r.must(err)
		_, removed := r.account("G")
		r.check(removed == 3, "after the truncation, %d messages count as removed", removed)
		r.reset(8)
		_, removed = r.account("G")
		r.check(removed == 0, "after the reset, %d messages count as removed", removed)
	})
}

func TestLagAndLosses(t *testing.T) {
	simulate(t, func(r *rig) {
		want := func(lag, removed int64) {
			t.Helper()
			gotLag, gotRemoved := r.account("G")
			r.check(gotLag == lag && gotRemoved == removed, "lag %d, removed %d", gotLag, gotRemoved)
		}
		r.put("T", 0, 100)
		held := r.lease(&request{MaxMessages: 10})
		r.settle(later, time.Hour, held[0], held[5])
		r.ack(slices.Concat(held[1:5], held[6:])...)
		want(92, 0)
		r.retain(3)
		want(91, 1)
		pass(0)
		r.retain(20)
		r.restart(r.snapshot(), 100)
		want(80, 12)
		r.check(strings.Contains(r.logged.Tail(), "group=G topic=T messages=11"), "%s", r.logged.Tail())

		pass(2 * time.Second)
		r.must(r.tables.FlushCommits(t.Context()))
		pass(11 * time.Minute) // the group is forgotten
		r.retain(30)
		want(70, 22)
		r.retain(35)
		r.expect(&request{MaxMessages: 1}, 35)
		want(65, 27)
		r.reset(40)
		want(60, 0)
	})
}

func TestANewGroupGetsAllOfATopicThatWasCreatedAgain(t *testing.T) {
	for name, c := range map[string]struct {
		firstKept int64
		want      []int64
	}{"old messages removed": {3, []int64{3, 4}}, "new ones too": {4, nil}} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(r *rig) {
				r.put("T", 0, 3)
				marks := deletion.Deleter{Tables: r.tables, Leader: r, ListQueues: r.ListBounds}
				r.must(marks.DeleteTopic(r.t.Context(), "T", registry.Precondition{}))
				r.setTopic(func(*entry.TopicConfig) {})
				r.put("T", 0, 2)
				r.retain(c.firstKept)
				r.expect(&request{}, c.want...)
			})
		})
	}
}

func TestUnreadMessagesInHiddenQueuesAreLogged(t *testing.T) {
	simulate(t, func(r *rig) {
		r.setTopic(func(c *entry.TopicConfig) { c.ReadQueues = 1 })
		r.put("T", 1, 3)
		r.expect(&request{})
		pass(5 * time.Second)
		r.check(strings.Count(r.logged.Tail(), "topic=T queue_id=1 lag=3") == 1, "%s", r.logged.Tail())
	})
}

func TestHandlesOutlastEpochsWithoutMessages(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 1)
		r.handOver(0)
		held := r.expect(push("a"), 0)
		for range 3 {
			r.handOver(0)
		}
		r.check(r.ack(held...), "the handle is refused")
	})
}

func TestAnOrderedQueueWaitsForABatchOfALostLog(t *testing.T) {
	for name, lose := range map[string]func(r *rig, before, after []byte){
		"the snapshot has the batch":   func(r *rig, _, after []byte) { r.restart(after, 1) },
		"the snapshot lacks the batch": func(r *rig, before, _ []byte) { r.restart(before, 0) },
		"there is no snapshot":         func(r *rig, _, _ []byte) { r.restart(nil, 0) },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(r *rig) {
				req := push("a")
				req.Ordered = true
				r.expect(req)
				before := r.snapshot()
				r.put("T", 0, 4)
				held := r.expect(req, 0, 1, 2, 3)
				lose(r, before, r.snapshot())
				r.put("T", 0, 4)
				other := push("b")
				other.Ordered = true
				for _, m := range held {
					r.expect(other)
					pass(2 * time.Second)
					r.ack(m)
				}
				r.expect(other)
				pass(10 * time.Second)
				r.check(len(r.lease(other)) > 0, "the queue does not go on")
			})
		})
	}
}
