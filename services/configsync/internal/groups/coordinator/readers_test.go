package coordinator

import (
	"encoding/hex"
	"testing"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/services/internal/position"
)

// broadcasterAt is the position report of a broadcasting consumer that has connected anew.
func broadcasterAt(id string, offset int64) *report {
	return &report{Committed: offset, Next: offset, Kind: pushKind, Broadcaster: id}
}

// rewinds expects that a classic consumer is sent back to an offset, and lets it arrive there.
func (r *rig) rewinds(c *report, to int64) {
	r.t.Helper()
	at := r.position(0, c)
	r.check(at.GetVerdict() == rewind && at.GetRewindTo() == to, "%v: %v, want a rewind to %d", c, at, to)
	arrived := broadcasterAt(c.GetBroadcaster(), to)
	arrived.Basis = &configsyncv1.PositionBasis{History: at.GetHistory()}
	r.verdict(stay, arrived)
}

// loseLogFrom brings a master that has the log only up to an offset, and that then stores so many messages.
func (r *rig) loseLogFrom(offset int64, count int) {
	snapshot := r.snapshot()
	r.stop()
	r.succession = nil
	r.restart(snapshot, offset)
	r.put("T", 0, count)
}

// handOverAfter brings a master with the complete log after a pause.
func (r *rig) handOverAfter(pause time.Duration) {
	r.succeedWithAll()
	r.handOver(pause)
}

func TestABroadcasterThatWasAwayForLongIsRewoundOnce(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 3000)
		r.verdict(stay, broadcasterAt("a", 0))
		r.loseLogFrom(20, 4000)
		r.handOverAfter(7 * 24 * time.Hour)
		r.rewinds(broadcasterAt("a", 3000), 20)
		r.handOverAfter(time.Second)
		r.rewinds(broadcasterAt("a", 3000), 20) // it has restarted with the old offset in its file
		r.verdict(stay, broadcasterAt("a", 3001))
	})
}

func TestABroadcasterGoesBackToTheFirstTruncationThatItHasMissed(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 70)
		connected := broadcasterAt("connected", 70)
		connected.Basis = r.verdict(stay, broadcasterAt("connected", 70))
		r.verdict(stay, broadcasterAt("away", 70))
		r.loseLogFrom(20, 100)
		r.verdict(stay, broadcasterAt("between", 10))
		r.loseLogFrom(50, 100)
		r.rewinds(connected, 20)
		r.rewinds(broadcasterAt("away", 70), 20)
		r.rewinds(broadcasterAt("between", 70), 50)
	})
}

func TestAnUnknownBroadcasterRepeatsHoweverFarBack(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 70)
		r.loseLogFrom(20, 4000)
		r.handOverAfter(time.Hour)
		r.rewinds(broadcasterAt("near", 70), 20)
		r.verdict(stay, broadcasterAt("near", 71))
		r.rewinds(broadcasterAt("far", 3000), 20)
		r.handOverAfter(70 * 24 * time.Hour)
		r.rewinds(broadcasterAt("late", 70), 20) // retention may keep the messages for longer than that
		r.verdict(stay, broadcasterAt("near", 72))
		for range position.MaxTruncations {
			r.loseLogFrom(100, 1)
		}
		r.rewinds(broadcasterAt("after many truncations", 70), 20)
	})
}

func TestANewcomerWaitsForItsNameOnlyIfThatCanSendItFurtherBack(t *testing.T) {
	newcomerAt := func(offset int64) *report {
		return &report{Committed: offset, Next: offset, Kind: pushKind, Newcomer: true}
	}
	simulate(t, func(r *rig) {
		r.put("T", 0, 1220)
		r.verdict(stay, newcomerAt(1220))
		r.loseLogFrom(20, 1500)
		r.firstRecent = 20
		r.verdict(rewind, newcomerAt(1220))
		r.loseLogFrom(1520, 1)
		r.verdict(position.Wait.Proto(), newcomerAt(1220))
		r.verdict(position.Wait.Proto(), newcomerAt(1600)) // The last truncation is not far enough back.
		r.handOverAfter(time.Hour)
		r.verdict(position.Wait.Proto(), newcomerAt(1220))
		r.verdict(stay, newcomerAt(20))
		r.verdict(stay, broadcasterAt("", 1220)) // This is a member that has only moved.
		r.rewinds(broadcasterAt("a", 1220), 20)
	})
}

// decodeHex returns the bytes of a snapshot that the writer of an earlier format has encoded in the same scene.
func (r *rig) decodeHex(text string) []byte {
	data, err := hex.DecodeString(text)
	r.must(err)
	return data
}

func TestACopyInFormat3DoesNotReplaceItsOriginal(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 70)
		r.verdict(stay, broadcasterAt("a", 70))
		r.loseLogFrom(20, 100)
		own := r.lastSnapshot()
		r.masterReturns(own, r.decodeHex(
			"5444494603d4bffdac8d37d0bffdac8d3702020065042866eccbb8a7cdbbc7c41500016628d0bffdac8d37b79102000000ed558743"))
		r.rewinds(broadcasterAt("a", 70), 20)
	})
}
