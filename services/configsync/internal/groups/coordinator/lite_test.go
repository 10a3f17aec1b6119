package coordinator

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/receipt"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/inflight"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/lite"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/registry"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

type liteRequest = configsyncv1.SyncLiteRequest

// bind makes G a lite group of T, with one retry and with further attributes.
func (r *rig) bind(attributes ...string) {
	r.setGroup(func(g *entry.GroupConfig) {
		g.RetryMax, g.Attributes = 1, map[string]string{rocketmq.AttributeLiteParent: "T"}
		for pair := range slices.Chunk(attributes, 2) {
			g.Attributes[pair[0]] = pair[1]
		}
	})
}

func (r *rig) putLite(name string, n int) { r.put(rocketmq.LiteQueue("T", name), 0, n) }

func (r *rig) trySync(member string, req *liteRequest) (*configsyncv1.SyncLiteResponse, error) {
	req.Group, req.Topic, req.ClientId = "G", "T", member
	return r.c.SyncLite(r.ctx(), req)
}

func (r *rig) sync(member string, req *liteRequest) *configsyncv1.SyncLiteResponse {
	r.t.Helper()
	resp, err := r.trySync(member, req)
	r.must(err)
	return resp
}

func (r *rig) subscribe(member string, names ...string) *configsyncv1.SyncLiteResponse {
	r.t.Helper()
	return r.sync(member, &liteRequest{Add: names, Asked: true})
}

// liteAnswer is what a member has got. Each word of its text is a lite topic with an offset, or with ! if it is lost.
type liteAnswer struct {
	messages []message
	text     string
}

// tryLite leases as a push consumer, and reports the messages as sent.
func (r *rig) tryLite(member string, req *request) (got liteAnswer, _ error) {
	req.Group, req.Topic, req.ClientId, req.Lite, req.Renew = "G", "T", member, true, true
	a := &answer{ctx: r.ctx}
	if err := r.c.Lease(req, a); err != nil {
		return got, err
	}
	var words []string
	for _, run := range a.resp.GetRuns() {
		for i := range int64(run.GetCount()) {
			x := receipt.Receipt{
				Broker: "b", Group: "G", Topic: rocketmq.LiteQueue("T", run.GetLiteTopic()), Epoch: a.resp.GetEpoch(),
				QueueOffset: run.GetQueueOffset() + i, ResetEpoch: run.GetResetEpoch(), Attempt: run.GetAttempts() + 1,
				Delivery: run.GetDelivery(),
			}
			if x.Source = receipt.Source(run.GetSource()); x.Source == receipt.Retry {
				x.Topic = "T"
			}
			x.Position = r.positionOf(place{x.Source.Topic("G", x.Topic), 0}, x.QueueOffset)
			got.messages = append(got.messages, message{x, x.Handle(a.resp.GetKey()), run.GetAction()})
			words = append(words, fmt.Sprint(cmp.Or(run.GetLiteTopic(), "resent"), x.QueueOffset))
		}
	}
	for _, name := range a.resp.GetLostLiteTopics() {
		words = append(words, name+"!")
	}
	slices.Sort(words)
	got.text = strings.Join(words, " ")
	r.settle(sent, 0, got.messages...)
	return got, nil
}

func (r *rig) expectLite(member, want string) []message {
	r.t.Helper()
	return r.expectLiteAfter(0, member, want)
}

// expectLiteAfter receives with a long poll that takes exactly d, or without a wait.
func (r *rig) expectLiteAfter(d time.Duration, member, want string) []message {
	r.t.Helper()
	began := time.Now()
	got, err := r.tryLite(member, &request{Wait: durationpb.New(2 * d)})
	r.must(err)
	r.check(got.text == want && time.Since(began) == d,
		"%s has got %q after %v, want %q after %v", member, got.text, time.Since(began), want, d)
	return got.messages
}

func TestAMemberGetsOnlyItsLiteTopicsOneBatchAtATime(t *testing.T) {
	simulate(t, func(r *rig) {
		r.bind()
		r.heartbeat("one", &configsyncv1.Subscription{Topic: "T"})
		r.subscribe("one", "a", "b")
		r.subscribe("two", "a")
		r.put("T", 0, 4)
		r.putLite("x", 1)
		r.putLite("a", 2)
		r.putLite("b", 1)
		r.expectLite("none", "")
		held := r.expectLite("one", "a0 a1 b0")
		r.putLite("a", 1)
		r.expectLite("two", "")
		r.after(time.Second, func() { r.ack(held...) })
		r.ack(r.expectLiteAfter(time.Second, "two", "a2")...)

		r.sync("one", &liteRequest{Remove: []string{"a"}, Asked: true})
		r.sync("two", &liteRequest{Add: []string{"x"}, Replace: true})
		r.putLite("a", 1)
		r.expectLite("one", "")
		r.expectLite("two", "x0")
		r.after(time.Second, func() { r.subscribe("three", "a") })
		r.expectLiteAfter(time.Second, "three", "a3")
		r.check(len(r.tables.Offsets("T", "G")) == 0, "the group has offsets in the parent topic")
	})
}

func TestAWildcardGroupGetsAllLiteTopics(t *testing.T) {
	simulate(t, func(r *rig) {
		r.putLite("a", 1)
		r.put(rocketmq.LiteQueue("other", "b"), 0, 1)
		r.bind(rocketmq.AttributeLiteWildcard, "true")
		r.expectLite("one", "a0")
		r.after(time.Second, func() { r.putLite("c", 2) })
		r.expectLiteAfter(time.Second, "two", "c0 c1")
		_, err := r.trySync("one", &liteRequest{Add: []string{"a"}, Asked: true})
		r.check(errors.Is(err, lite.ErrWildcard), "a subscription: %v", err)
	})
}

func TestAnExclusiveGroupGivesALiteTopicToTheLatestSubscriber(t *testing.T) {
	simulate(t, func(r *rig) {
		r.bind(rocketmq.AttributeLiteModel, rocketmq.LiteExclusive, rocketmq.AttributeLiteResetExclusive, "true")
		r.subscribe("one", "a")
		r.putLite("a", 1)
		r.ack(r.expectLite("one", "a0")...)
		r.after(time.Second, func() { r.subscribe("two", "a") })
		r.expectLiteAfter(time.Second, "one", "a!")
		synctest.Wait()
		lost := r.sync("one", &liteRequest{Add: []string{"a"}, Replace: true}).GetLost()
		r.check(slices.Equal(lost, []string{"a"}), "a late repetition has lost %q", lost)
		r.sync("three", &liteRequest{Add: []string{"a"}, Replace: true})
		r.expectLite("one", "")
		r.expectLite("three", "")
		r.ack(r.expectLite("two", "a0")...)
		r.subscribe("one", "a")
		r.expectLite("one", "a0")
	})
}

func TestAMemberThatHasLostALiteTopicNeitherRegainsNorRewindsIt(t *testing.T) {
	simulate(t, func(r *rig) {
		r.bind(rocketmq.AttributeLiteModel, rocketmq.LiteExclusive, rocketmq.AttributeLiteResetUnsubscribe, "true")
		r.subscribe("one", "a")
		r.snapshot()
		r.subscribe("two", "a", "b")
		r.sync("two", &liteRequest{Remove: []string{"b"}, Asked: true})
		r.restart(r.snapshot(), r.log.ReadableOffset)
		lost := r.sync("one", &liteRequest{Add: []string{"a"}, Replace: true}).GetLost()
		r.check(slices.Equal(lost, []string{"a"}), "after a crash it has lost %q", lost)
		token := r.sync("two", &liteRequest{Add: []string{"a"}, Replace: true}).GetToken()
		r.putLite("a", 1)
		r.ack(r.expectLiteAfter(inflight.GracePeriod*time.Millisecond, "two", "a0")...)
		r.sync("one", &liteRequest{Remove: []string{"a"}, Asked: true})
		r.handOver(0)
		got, err := r.tryLite("two", &request{LiteToken: token}) // a planned change needs no repetition
		r.check(err == nil && got.text == "", "it gets %q, %v", got.text, err)
	})
}

func TestLiteTopicsWaitAtTheLimitAndASmallGroupHasAReserve(t *testing.T) {
	simulate(t, func(r *rig) {
		r.bind()
		r.subscribe("one", "a", "b")
		open := &r.c.session.Load().lite.inFlightTopicQuota
		open.Add(maxCount - 1)
		r.putLite("a", 1)
		held := r.expectLite("one", "a0")
		r.putLite("b", 1)
		r.putLite("a", 1)
		r.ack(held...)
		r.expectLite("one", "a1")
		open.Add(-1)
		r.expectLite("one", "b0")
	})
}

func TestOffsetOptionsOfALiteTopic(t *testing.T) {
	simulate(t, func(r *rig) {
		r.bind(rocketmq.AttributeLiteResetUnsubscribe, "true")
		r.putLite("a", 4)
		r.firstRecent = 1
		for _, c := range []struct {
			start *configsyncv1.LiteStart
			want  string
		}{
			{&configsyncv1.LiteStart{Place: &configsyncv1.LiteStart_Tail{Tail: 1}}, "a3"},
			{&configsyncv1.LiteStart{Place: &configsyncv1.LiteStart_Offset{Offset: 2}}, "a2 a3"},
			{&configsyncv1.LiteStart{Place: &configsyncv1.LiteStart_Timestamp{Timestamp: 5}}, "a1 a2 a3"},
			{&configsyncv1.LiteStart{Place: &configsyncv1.LiteStart_Tail{Tail: 9}}, "a0 a1 a2 a3"},
			{&configsyncv1.LiteStart{Place: &configsyncv1.LiteStart_Offset{Offset: math.MaxInt64}}, ""},
			{nil, ""},
		} {
			r.sync("one", &liteRequest{Add: []string{"a"}, Asked: true, Start: c.start})
			r.ack(r.expectLite("one", c.want)...)
		}
		r.sync("one", &liteRequest{Remove: []string{"a"}, Asked: true})
		r.subscribe("two", "a")
		r.expectLite("two", "a0 a1 a2 a3")
	})
}

func TestALiteTopicThatIsMovedToItsEndWaitsForItsOldBatch(t *testing.T) {
	simulate(t, func(r *rig) {
		r.bind()
		r.subscribe("one", "a")
		r.putLite("a", 1)
		r.expectLite("one", "a0")
		end := &configsyncv1.LiteStart{Place: &configsyncv1.LiteStart_Offset{Offset: math.MaxInt64}}
		r.sync("two", &liteRequest{Add: []string{"a"}, Asked: true, Start: end})
		pass(8 * time.Second)
		r.putLite("a", 1)
		r.expectLite("two", "")
		pass(5 * time.Second)
		r.expectLite("two", "a1")
	})
}

func TestAnOperatorsResetReachesAnIdleLiteTopic(t *testing.T) {
	simulate(t, func(r *rig) {
		r.bind()
		r.subscribe("one", "a")
		r.putLite("a", 1)
		r.ack(r.expectLite("one", "a0")...)
		pass(2 * time.Second)
		r.must(r.tables.FlushCommits(r.t.Context()))
		pass(10 * time.Second)
		_, err := r.tables.ResetOffsets(r.t.Context(), []table.Reset{{Topic: rocketmq.LiteQueue("T", "a"), Group: "G"}})
		r.must(err)
		r.expectLiteAfter(time.Second, "one", "a0")
	})
}

func TestAnOperatorsResetReachesALiteTopicWithoutAnOffset(t *testing.T) {
	simulate(t, func(r *rig) {
		r.bind()
		r.subscribe("one", "a", "empty")
		r.putLite("a", 1)
		r.ack(r.expectLite("one", "a0")...)
		inUse := r.c.LiteTopicsInUse("G", "T")
		r.check(len(inUse) == 1 && inUse["a"], "%v are in use", inUse)
		_, err := r.tables.ResetOffsets(r.t.Context(), []table.Reset{{Topic: rocketmq.LiteQueue("T", "a"), Group: "G"}})
		r.must(err)
		pass(2 * time.Second)
		r.expectLite("one", "a0")
	})
}

func TestSuspendingALiteTopicCountsNoAttempt(t *testing.T) {
	simulate(t, func(r *rig) {
		r.bind()
		r.subscribe("one", "a")
		r.putLite("a", 2)
		held := r.expectLite("one", "a0 a1")
		for range 3 {
			x := &configsyncv1.Settlement{Handle: held[0].handle, Outcome: later, Invisible: seconds(2), Suspend: true}
			r.send(0, 0, x)
			held = r.expectLiteAfter(2*time.Second, "one", "a0 a1")
			r.check(held[0].Attempt == 1 && held[0].action == deliver, "%+v", held[0])
		}
		r.settle(later, 0, held...)
		r.subscribe("one", "b")
		r.putLite("b", 1)
		r.settle(later, 0, r.expectLite("one", "a0")...) // a message that has failed goes alone
		r.expectLite("one", "b0")
		r.check(r.expectLite("one", "a0")[0].action == deadLetter, "it has more than two attempts")
	})
}

func TestALostAnswerWithLiteTopicsIsRepeated(t *testing.T) {
	simulate(t, func(r *rig) {
		r.bind()
		r.subscribe("one", "a", "b")
		r.putLite("a", 1)
		r.putLite("b", 1)
		for range 2 {
			got, err := r.tryLite("one", &request{AttemptId: "same"})
			r.check(err == nil && got.text == "a0 b0" && got.messages[0].Attempt == 1, "%+v, %v", got, err)
		}
	})
}

func TestLiteSubscriptionsAndAttemptsSurviveAFailover(t *testing.T) {
	simulate(t, func(r *rig) {
		r.bind()
		r.subscribe("one", "a", "b", "given-up")
		r.subscribe("gone", "c")
		r.snapshot()
		token := r.subscribe("one", "c").GetToken()
		r.sync("one", &liteRequest{Remove: []string{"given-up"}, Asked: true})
		_, err := r.c.Leave(r.ctx(), &configsyncv1.LeaveRequest{Group: "G", ClientId: "gone"})
		r.must(err)
		pass((lite.QuietTime + 1000) * time.Millisecond)
		r.putLite("a", 1)
		r.settle(later, time.Minute, r.expectLite("one", "a0")...)
		r.putLite("b", 1)
		held := r.expectLite("one", "b0")
		r.restart(r.snapshot(), r.log.ReadableOffset)

		_, err = r.tryLite("one", &request{LiteToken: token})
		r.check(errors.Is(err, errRepeatLite), "with the old token: %v", err)
		for _, name := range []string{"b", "c", "given-up"} {
			r.putLite(name, 1)
		}
		r.expectLiteAfter(inflight.GracePeriod*time.Millisecond, "one", "c0")
		r.expectLite("gone", "")
		r.check(r.ack(held...), "a handle from before the failover is refused")
		r.expectLite("one", "b1")
		r.check(r.expectLiteAfter(56*time.Second, "one", "a0")[0].Attempt == 2, "the first attempt is forgotten")
	})
}

func TestACrashGivesNoLiteTopicBackToAMemberThatHasGivenItUp(t *testing.T) {
	simulate(t, func(r *rig) {
		r.bind()
		r.subscribe("one", "a", "b", "c")
		r.snapshot()
		r.sync("one", &liteRequest{Remove: []string{"a"}, Asked: true})
		r.sync("one", &liteRequest{Remove: []string{"b"}, Asked: true})
		snapshot := r.c.snapshotFile.Latest().Data
		r.restart(snapshot, r.log.ReadableOffset)
		r.putLite("a", 1)
		r.putLite("b", 1)
		r.putLite("c", 1)
		pass(replayWait * time.Millisecond)
		r.expectLite("one", "c0")
	})
}

func TestACopyThatHasMissedARemovalBringsNoLiteTopicBack(t *testing.T) {
	const first, second = 1, 2
	for _, crashes := range []bool{false, true} {
		simulate(t, func(r *rig) {
			r.bind()
			repeat := func(id uint64, names ...string) {
				r.sync("one", &liteRequest{Add: names, CopyId: id, FromCopy: true})
			}
			r.sync("one", &liteRequest{Add: []string{"a", "b", "c"}, Asked: true, CopyId: first})
			r.snapshot()
			r.sync("one", &liteRequest{Remove: []string{"a"}, Asked: true, CopyId: second})
			r.sync("one", &liteRequest{Remove: []string{"b"}, Asked: true, CopyId: first})
			if crashes {
				r.restart(r.c.snapshotFile.Latest().Data, r.log.ReadableOffset)
				pass(replayWait * time.Millisecond)
			}
			for _, name := range []string{"a", "b", "missed", "listed"} {
				r.putLite(name, 1)
			}
			pass(inflight.GracePeriod * time.Millisecond)
			repeat(first, "a", "c")
			repeat(second, "b")
			r.expectLite("one", "")

			r.sync("one", &liteRequest{Add: []string{"listed"}, Replace: true, CopyId: second})
			repeat(first, "a")
			repeat(second, "listed", "missed")
			r.expectLite("one", "listed0 missed0")
		})
	}
}

func TestLiteTopicsAreRepeatedAfterAnEpochThatTheLogLacks(t *testing.T) {
	simulate(t, func(r *rig) {
		r.bind()
		token := r.subscribe("one", "a").GetToken()
		r.putLite("b", 1)
		r.handOver(0)
		_, err := r.tryLite("one", &request{LiteToken: token})
		r.check(err == nil, "after a planned change: %v", err)

		start := r.log.ReadableOffset
		r.putLite("b", 1)
		r.stop()
		r.restart(r.c.snapshotFile.Latest().Data, start)
		_, err = r.tryLite("one", &request{LiteToken: token})
		r.check(errors.Is(err, errRepeatLite), "after another master's log has prevailed: %v", err)
	})
}

func TestABatchOfALiteTopicThatTheSnapshotLacksIsNotHandedOutTwice(t *testing.T) {
	simulate(t, func(r *rig) {
		r.bind()
		r.subscribe("one", "a")
		r.subscribe("two", "a")
		r.expectLite("one", "")
		snapshot := r.snapshot()
		r.putLite("a", 2)
		held := r.expectLite("one", "a0 a1")
		r.restart(snapshot, r.log.ReadableOffset)
		r.putLite("a", 1)
		r.expectLite("two", "")
		r.ack(held...)
		r.expectLiteAfter(inflight.GracePeriod*time.Millisecond, "two", "a2")
	})
}

func TestRefusalsOfLiteSubscriptions(t *testing.T) {
	simulate(t, func(r *rig) {
		refused := func(want error, names ...string) {
			t.Helper()
			_, err := r.trySync("one", &liteRequest{Add: names, Asked: true})
			r.check(errors.Is(err, want), "%q: %v, want %v", names, err, want)
		}
		refused(errNoLiteGroup, "a")
		r.bind(rocketmq.AttributeLiteParent, "other")
		refused(errOtherParent, "a")
		r.bind(rocketmq.AttributeLiteQuota, "2")
		refused(rocketmq.ErrLiteTopicName, "a", "b.c")
		r.subscribe("one", "a", "b", "a")
		refused(lite.ErrQuota, "b", "c")
		_, over := r.trySync("one", &liteRequest{Add: []string{"c"}, Asked: true})
		r.check(strings.Contains(errdefs.As(over).Remedy, "group update G --lite-quota 3"), "the remedy of %v", over)
		r.c.session.Load().lite.subscriptionCount.Add(lite.MaxSubscriptions)
		r.subscribe("one", "b")
		_, err := r.trySync("two", &liteRequest{Add: []string{"a"}, Replace: true})
		r.check(errors.Is(err, lite.ErrQuota), "beyond the limit of all groups: %v", err)

		r.after(time.Second/2, func() { r.must(r.tables.DeleteGroup(r.t.Context(), "G", registry.Precondition{})) })
		_, err = r.tryLite("one", &request{Wait: seconds(20)})
		r.check(errors.Is(err, errNoLiteGroup), "in a deleted group: %v", err)
	})
}

func TestAnIdleLiteTopicIsOnlyANameAndAnExpiredOneIsNothing(t *testing.T) {
	const count = 2000
	simulate(t, func(r *rig) {
		r.bind()
		var names, topics []string
		for i := range count {
			names = append(names, fmt.Sprint("session-", i, "-"))
			topics = append(topics, rocketmq.LiteQueue("T", names[i]))
			r.putLite(names[i], 1)
		}
		r.subscribe("one", names...)
		for done := 0; done < count; {
			got, err := r.tryLite("one", &request{MaxMessages: maxBatch})
			r.check(err == nil && len(got.messages) > 0 && r.ack(got.messages...), "after %d messages: %v", done, err)
			done += len(got.messages)
		}
		pass(2 * time.Second)
		r.must(r.tables.FlushCommits(r.t.Context()))
		pass(10 * time.Second)
		s := r.c.session.Load()
		var left, peak int
		s.withGroup("G", func(g *group) { left, peak = len(g.subs), g.peakSubCount })
		r.check(left == 0 && peak <= 8, "%d subscriptions, with room for %d", left, peak)
		size := len(r.snapshot())
		r.check(size < 20*count, "the snapshot has %d bytes", size)
		r.check(len(r.snapshot()) == size, "the snapshot grows while all is idle")

		s.forgetLiteTopics(topics...)
		r.check(s.lite.bounds("T", names[0]).Max == 0, "ends are left")
		pass(2 * idleTimeout * time.Millisecond)
		s.mu.RLock()
		defer s.mu.RUnlock()
		s.lite.mu.RLock()
		defer s.lite.mu.RUnlock()
		r.check(len(s.lite.parents)+len(s.groups) == 0 && s.lite.subscriptionCount.Load()+s.lite.inFlightTopicQuota.Load() == 0,
			"state is left")
		r.check(len(r.c.snapshotFile.Latest().Data) < count, "the snapshot has %d bytes", len(r.c.snapshotFile.Latest().Data))
	})
}

func TestARetryGetsTheLiteTopicsOfItsBrokenTry(t *testing.T) {
	simulate(t, func(r *rig) {
		r.bind()
		r.subscribe("one", "a", "b")
		r.putLite("a", 1)
		r.putLite("b", 1)
		lost := &answer{ctx: r.ctx}
		r.must(r.c.Lease(&request{Group: "G", Topic: "T", ClientId: "one", Lite: true, CallId: 1}, lost))
		r.check(len(lost.resp.GetRuns()) == 2, "the first try has got %v", lost.resp)
		got, err := r.tryLite("one", &request{CallId: 2, FailedTries: 1})
		r.check(err == nil && got.text == "a0 b0", "the retry has got %q, %v", got.text, err)
	})
}
