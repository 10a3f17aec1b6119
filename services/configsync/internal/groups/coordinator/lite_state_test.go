package coordinator

import (
	"fmt"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

func TestTheHoldersOfAnExclusiveLiteTopicKeepTheirTurns(t *testing.T) {
	simulate(t, func(r *rig) {
		r.bind(rocketmq.AttributeLiteModel, rocketmq.LiteExclusive)
		r.subscribe("m0", "a")
		r.snapshot()
		turns := []string{"m0"}
		for i := 11; i > 0; i-- {
			r.sync(fmt.Sprint("m", i), &liteRequest{Add: []string{"a"}, Replace: true})
			turns = append(turns, fmt.Sprint("m", i))
		}
		for i, member := range turns { // The first handover is from changes, and the others are from a base.
			r.snapshot()
			r.handOver(0)
			r.putLite("a", 1)
			r.ack(r.expectLite(member, fmt.Sprint("a", i))...)
			r.sync(member, &liteRequest{Replace: true})
		}
	})
}

// changeSite starts in a later generation, from the coordinator's last snapshot or from an earlier one.
func (r *rig) changeSite(to int64, fromLast bool) {
	from := r.snapshot()
	if r.stop(); fromLast {
		from = r.c.snapshotFile.Latest().Data
	}
	r.lineage = append(r.lineage, epochs.Entry{Epoch: epochs.GenerationFloor(to), Start: r.log.ReadableOffset})
	r.restart(from, r.log.ReadableOffset)
}

func TestOnlyTheClientRepeatsLiteTopicsAfterALostHistory(t *testing.T) {
	for name, lose := range map[string]func(*rig){
		"a forced promotion":       func(r *rig) { r.changeSite(1, false) },
		"an unfence after a crash": func(r *rig) { r.changeSite(2, false) },
		"an unfence after a stop":  func(r *rig) { r.changeSite(2, true) },
		"a restore":                func(r *rig) { r.restoreFolder(nil) },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(r *rig) {
				r.bind()
				r.subscribe("one", "kept", "dropped")
				r.putLite("kept", 1)
				r.putLite("dropped", 1)
				lose(r)
				r.sync("one", &liteRequest{Add: []string{"kept", "dropped"}, CopyId: 1, FromCopy: true})
				pass(time.Minute)
				r.expectLite("one", "")
				r.sync("one", &liteRequest{Add: []string{"kept"}, CopyId: 1, Replace: true})
				r.expectLite("one", "kept0")
			})
		})
	}
}

func TestAPlannedSwitchKeepsLiteTopics(t *testing.T) {
	simulate(t, func(r *rig) {
		r.bind()
		r.subscribe("one", "a")
		r.putLite("a", 1)
		r.changeSite(1, true)
		r.expectLite("one", "a0")
	})
}

func TestAnInterruptedSwitchKeepsLiteTopicsUnlessTheStandbyHasLed(t *testing.T) {
	for hasLed, want := range map[bool]string{false: "a0", true: ""} {
		theirs := snapshotOfOtherSite(t, func(r *rig) {
			if hasLed {
				r.changeSite(1, true)
			}
		})
		simulate(t, func(r *rig) {
			r.bind()
			r.subscribe("one", "a")
			r.putLite("a", 1)
			r.standby = []string{"standby"}
			r.withPeer(theirs, func() { r.changeSite(2, true) })
			r.sync("one", &liteRequest{Add: []string{"a"}, CopyId: 1, FromCopy: true})
			pass(20 * time.Second)
			r.expectLite("one", want)
		})
	}
}

func TestAnInterruptedSwitchWaitsForAStandbyThatIsStillStarting(t *testing.T) {
	theirs := snapshotOfOtherSite(t, func(*rig) {})
	simulate(t, func(r *rig) {
		r.bind()
		r.subscribe("one", "a")
		r.putLite("a", 1)
		own := r.lastSnapshot()
		r.standby, r.peerUp = []string{"standby"}, time.Now().Add(time.Second)
		r.lineage = append(r.lineage, epochs.Entry{Epoch: epochs.GenerationFloor(2), Start: r.log.ReadableOffset})
		r.withPeer(theirs, func() {
			r.restart(own, r.log.ReadableOffset)
			pass(fetchWait)
		})
		r.expectLite("one", "a0")
	})
}

func TestOrderedQueuesWaitForTheOtherSiteAfterAnUnfence(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 2)
		r.ack(r.expect(&request{Ordered: true, MaxMessages: 1}, 0)...)
		r.changeSite(2, true)
		pass(14 * time.Second)
		r.expect(&request{Ordered: true})
		pass(2 * time.Second)
		r.expect(&request{Ordered: true}, 1)
	})
}

// An acting master starts an unknown group at the time that the version names, so a later time would skip messages.
func TestFrequentSubscriptionsDoNotMoveTheVersionAheadOfTheClock(t *testing.T) {
	simulate(t, func(r *rig) {
		r.bind()
		for i := range 200 {
			r.subscribe("one", fmt.Sprint("a", i))
		}
		ahead := time.Until(time.UnixMilli(r.c.snapshotFile.Latest().Version))
		r.check(ahead < 10*time.Millisecond, "the version is %v ahead of the clock", ahead)
	})
}
