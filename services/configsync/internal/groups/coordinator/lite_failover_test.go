package coordinator

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// crashNow starts the next master from what the present one has saved at this moment.
func (r *rig) crashNow() { r.restart(r.c.snapshotFile.Latest().Data, r.log.ReadableOffset) }

func TestALiteConsumerIsServedSoonAfterACrash(t *testing.T) {
	const first, second = 7, 8
	for proxy, bound := range map[uint64]time.Duration{first: 5 * time.Second, second: 20 * time.Second} {
		simulate(t, func(r *rig) {
			r.bind()
			r.subscribe("one", "a", "given-up")
			_, err := r.tryLite("one", &request{Caller: first})
			r.must(err)
			r.sync("one", &liteRequest{Remove: []string{"given-up"}, Asked: true})
			r.subscribe("one", "b")
			r.crashNow()

			began := time.Now()
			for _, name := range []string{"a", "a", "b", "given-up"} {
				r.putLite(name, 1)
			}
			_, err = r.c.Settle(r.ctx(), &configsyncv1.SettleRequest{Caller: proxy})
			r.check(errors.Is(err, errReplay), "an idle proxy is not asked for its reports: %v", err)
			r.send(proxy, configsyncv1.Replay_REPLAY_COMPLETE)
			var all []string
			for time.Since(began) < bound {
				got, err := r.tryLite("one", &request{Caller: proxy, Wait: seconds(1)})
				r.must(err)
				all = append(all, strings.Fields(got.text)...)
			}
			slices.Sort(all)
			r.check(slices.Equal(all, []string{"a0", "a1", "b0"}), "within %v it gets %q", bound, all)
		})
	}
}

func TestAnUnsafeUnsubscriptionFailsOnlyWithAutomaticFailover(t *testing.T) {
	for failover, want := range map[bool]error{false: nil, true: errUnsafeUnsubscription} {
		simulate(t, func(r *rig) {
			r.bind()
			r.stop()
			r.failover, r.silent = failover, []string{"peer"}
			r.start()
			pass(time.Minute)
			r.check(!r.subscribe("one", "a").GetSafe(), "a subscription is safe without the slave")
			for range 2 { // The repeat finds nothing to remove, and is no safer.
				got, err := r.trySync("one", &liteRequest{Remove: []string{"a"}, Asked: true, CopyId: 7})
				r.check(errors.Is(err, want) && !got.GetSafe(), "the answer is %v, %v, want the error %v", got, err, want)
			}
			got := r.sync("one", &liteRequest{Add: []string{"a"}, FromCopy: true, CopyId: 7, ListHeld: true})
			r.check(slices.Equal(got.GetHeld(), []string{"a"}), "the proxy cannot take the removal back: %v", got)
		})
	}
}

func TestAWaitingWatchEndsWithItsCoordinator(t *testing.T) {
	simulate(t, func(r *rig) {
		r.bind(rocketmq.AttributeLiteModel, rocketmq.LiteExclusive)
		cursor, began := r.expectLoss(0, 0), time.Now()
		r.after(time.Second, r.stop)
		_, err := r.c.pollLostLiteTopics(r.ctx(),
			&configsyncv1.WatchLiteRequest{Group: "G", Topic: "T", ClientId: "one", Cursor: cursor, Wait: true})
		r.check(errors.Is(err, errStartingOrStopping) && time.Since(began) == time.Second,
			"after %v the watch ends with %v", time.Since(began), err)
	})
}

func (r *rig) expectLoss(after time.Duration, cursor uint64, want ...string) uint64 {
	r.t.Helper()
	began := time.Now()
	got, err := r.c.pollLostLiteTopics(r.ctx(),
		&configsyncv1.WatchLiteRequest{Group: "G", Topic: "T", ClientId: "one", Cursor: cursor, Wait: true})
	late := time.Since(began) - after // A notice waits for its snapshot, and the saver rests for 1 ms between two.
	r.check(err == nil && slices.Equal(got.GetLost(), want) && 0 <= late && late <= time.Millisecond,
		"after %v the watch returns %v, %v", time.Since(began), got, err)
	return got.GetCursor()
}

func TestAWatchReportsALossAtOnceAndAgainAfterACrash(t *testing.T) {
	simulate(t, func(r *rig) {
		r.bind(rocketmq.AttributeLiteModel, rocketmq.LiteExclusive)
		r.subscribe("one", "a")
		cursor := r.expectLoss(0, 0)
		r.after(5*time.Second, func() { r.subscribe("two", "a") })
		cursor = r.expectLoss(5*time.Second, cursor, "a")
		r.expectLoss(liteWatchWait, cursor)
		r.expectLoss(0, 0, "a") // for a new stream
		r.crashNow()
		r.expectLoss(0, cursor, "a")
		r.subscribe("one", "a")
		r.expectLoss(0, 0)
	})
}

func TestAnAcknowledgementThatIsLostWithItsProxyHoldsALiteTopicUpOnlyBriefly(t *testing.T) {
	simulate(t, func(r *rig) {
		r.bind()
		r.subscribe("one", "slow", "quick")
		r.putLite("slow", 1)
		_, err := r.tryLite("one", &request{Caller: 7})
		r.must(err)
		pass(10 * time.Second)
		r.putLite("quick", 1)
		held := r.expectLite("one", "quick0")
		saved := r.snapshot()
		r.ack(held...)
		r.restart(saved, r.log.ReadableOffset)
		r.putLite("quick", 1)
		r.ack(r.expectLiteAfter(17*time.Second, "one", "quick0")...)
		r.ack(r.expectLite("one", "quick1")...)
		r.expectLite("one", "")
	})
}
