package coordinator

import (
	"testing"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/services/internal/position"
)

// liftFence lets the master go on with its complete log after the standby has had a generation.
func (r *rig) liftFence() {
	r.succeedWithAll()
	r.changeSite(2, true)
}

// chosen marks the offset of a position report as looked up.
func chosen(c *report) *report {
	c.Chosen = true
	return c
}

// followsRewind expects that a classic consumer is sent back to an offset, and lets it read from there to another one
// and stop.
func (r *rig) followsRewind(c *report, to, next int64) {
	r.t.Helper()
	at := r.position(0, c)
	r.check(at.GetVerdict() == rewind && at.GetRewindTo() == to, "%v: %v, want a rewind to %d", c, at, to)
	c.Committed, c.Next, c.Visit.ArrivedAt = to, to, to
	c.Basis = &configsyncv1.PositionBasis{History: at.GetHistory(), ResetEpoch: at.GetResetEpoch()}
	r.readTo(c, next, false)
}

// withOwnOffsets runs a test for both kinds of pull consumers. jobAt returns the first position report on a new
// connection.
func withOwnOffsets(t *testing.T, f func(r *rig, jobAt func(int64) *report)) {
	for name, kind := range map[string]position.ConsumerKind{"plain": position.Plain, "lite": position.MaySeek} {
		t.Run(name, func(t *testing.T) {
			var connection uint64
			simulate(t, func(r *rig) {
				f(r, func(offset int64) *report {
					connection++
					c := pullAt(connection, "", offset)
					c.Kind = configsyncv1.PullerKind(kind)
					return c
				})
			})
		})
	}
}

// pastEvents leave all messages in the log, and are no reason to doubt what the log serves afterwards.
var pastEvents = map[string]func(*rig){
	"a lifted fence":     (*rig).liftFence,
	"a forced promotion": func(r *rig) { r.loseLogFrom(r.log.ReadableOffset, 1) },
	"the slave is off": func(r *rig) {
		own := r.lastSnapshot()
		r.silent = []string{"slave"}
		r.startAgain(own)
	},
	"the standby is off": func(r *rig) {
		own := r.lastSnapshot()
		r.standby = []string{"standby"}
		r.site = &storagev1.SiteStatus{OtherSite: []*storagev1.RemoteNode{{Reason: "STANDBY_MISSING"}}}
		r.startAgain(own)
	},
}

func TestARenamedBroadcasterIsBelievedUpToWhatItsGroupWasServed(t *testing.T) {
	for name, event := range pastEvents {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(r *rig) {
				r.put("T", 0, 10)
				event(r)
				r.put("T", 0, 3100)
				r.readTo(chosen(pullAt(1, "a", 3000)), 3010, false)
				pass(time.Minute)
				r.readTo(pullAt(2, "b", 3010), 3020, false)
				r.handOverAfter(time.Hour)
				r.verdict(stay, pullAt(3, "c", 3005))
			})
		})
	}
}

func TestARenamedBroadcasterRepeatsOnlyFromTheTruncationThatItHasMissed(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 70)
		r.loseLogFrom(20, 3000)
		r.readTo(chosen(pullAt(1, "a", 100)), 3000, false)
		r.loseLogFrom(500, 4000)
		r.handOverAfter(time.Hour)
		r.followsRewind(pullAt(2, "b", 3000), 500, 3500)
		r.followsRewind(pullAt(3, "a second member", 3000), 500, 3500)
		r.verdict(stay, pullAt(4, "c", 3500))
	})
}

func TestAnotherBroadcasterVouchesOnlyForWhatItHasRead(t *testing.T) {
	for _, offset := range []int64{99, 151} {
		simulate(t, func(r *rig) {
			r.put("T", 0, 200)
			r.loseLogFrom(20, 200)
			r.handOverAfter(time.Hour)
			r.readTo(chosen(pullAt(1, "new", 100)), 150, false)
			r.rewinds(pullAt(2, "unknown", offset), 20)
		})
	}
}

func TestARestartedBroadcasterDoesNotFollowAResetAgain(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 100)
		r.reset(10)
		r.readTo(pullAt(1, "a", 10), 100, false)
		r.readTo(pullAt(2, "renamed", 100), 100, true)
		r.verdict(move, pullAt(3, "a second member", 100))
		r.handOverAfter(time.Second)
		r.verdict(await, &report{Committed: 100, Next: 100, Kind: pushKind, Newcomer: true})
		r.verdict(stay, pullAt(4, "renamed", 100))
	})
}

func TestOwnOffsetsAreBelieved(t *testing.T) {
	for name, event := range pastEvents {
		t.Run(name, func(t *testing.T) {
			withOwnOffsets(t, func(r *rig, jobAt func(int64) *report) {
				r.put("T", 0, 1000)
				r.commit(32)
				r.readTo(jobAt(32), 1000, false)
				event(r)
				r.put("T", 0, 100)
				pass(time.Minute)
				r.readTo(jobAt(1000), 1100, false)
				r.verdict(stay, jobAt(1100))
			})
		})
	}
}

func TestAStandInBelievesOwnOffsets(t *testing.T) {
	withOwnOffsets(t, func(r *rig, jobAt func(int64) *report) {
		r.put("T", 0, 350)
		r.commit(0)
		r.readTo(jobAt(0), 350, true)
		data := r.snapshot()
		r.stop()
		r.site = &storagev1.SiteStatus{Passive: true}
		r.loseMaster(data)
		r.verdict(stay, jobAt(350))
		withRetry := jobAt(350)
		withRetry.CopyEnd = 351
		r.verdict(move, withRetry)
	})
}

func TestOwnOffsetsGoBackOnceAndOnlyToTheTruncation(t *testing.T) {
	withOwnOffsets(t, func(r *rig, jobAt func(int64) *report) {
		r.put("T", 0, 350)
		r.commit(0)
		r.readTo(jobAt(0), 350, false)
		r.loseLogFrom(300, 100)
		r.followsRewind(jobAt(350), 300, 400)
		r.readTo(jobAt(400), 400, false)
		r.handOverAfter(time.Hour)
		r.verdict(stay, jobAt(400))
	})
}

func TestOwnOffsetsFollowEachResetOnce(t *testing.T) {
	withOwnOffsets(t, func(r *rig, jobAt func(int64) *report) {
		r.put("T", 0, 500)
		for range 2 {
			r.reset(0)
			r.verdict(move, jobAt(500))
			r.readTo(jobAt(0), 500, false)
			r.readTo(jobAt(500), 500, false)
			r.handOverAfter(time.Hour)
			r.readTo(jobAt(500), 500, false)
			r.loseLogFrom(r.log.ReadableOffset, 1)
			r.readTo(jobAt(500), 500, false)
		}
	})
}

func TestTheDoubtAboutASilentSlaveEnds(t *testing.T) {
	simulate(t, func(r *rig) {
		r.readTo20(false)
		pastEvents["the slave is off"](r)
		r.verdict(move, pullAt(3, "", 20))
		pass(position.MaxAbsence)
		r.verdict(stay, pullAt(4, "", 20))
	})
}

func TestRenamedBroadcastersAtDifferentSpeedsAreBelievedAfterAnAbsence(t *testing.T) {
	for name, event := range pastEvents {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(r *rig) {
				r.put("T", 0, 10)
				event(r)
				r.put("T", 0, 3100)
				r.readTo(chosen(pullAt(1, "slow", 100)), 200, false)
				r.readTo(chosen(pullAt(2, "fast", 1000)), 3000, false)
				r.readTo(chosen(pullAt(3, "running", 500)), 600, true)
				r.handOverAfter(time.Hour)
				r.readTo(pullAt(4, "running, renamed", 620), 700, false)
				r.readTo(pullAt(5, "fast, renamed", 3000), 3100, false)
				r.verdict(stay, pullAt(6, "slow, renamed", 190))
			})
		})
	}
}
