package coordinator

import (
	"errors"
	"testing"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/internal/position"
)

// split plays a master that has 70 messages, and a divergent master that is promoted with some of them in an epoch. It
// returns their last snapshots, and leaves the rig stopped with the master's log.
func (r *rig) split(rival epochs.Entry) (own, rivals []byte) {
	r.put("T", 0, 70)
	r.commit(15)
	r.verdict(stay, broadcasterAt("a", 10))
	own, log := r.lastSnapshot(), r.lineage
	r.lineage = epochs.History{log[0], rival}
	r.restart(own)
	rivals = r.lastSnapshot()
	r.lineage, r.silent = log, []string{"rival"}
	return own, rivals
}

// startAgain restarts the master in its next epoch with all that it had, and returns its last snapshot there.
func (r *rig) startAgain(own []byte) []byte {
	r.succeedWithAll()
	r.restart(own, r.log.ReadableOffset)
	r.put("T", 0, 10)
	return r.snapshot()
}

func TestAGroupDoubtsNewConnectionsWhileAPeerIsSilent(t *testing.T) {
	simulate(t, func(r *rig) {
		own, _ := r.split(epochs.Entry{Epoch: 2, Start: 20, ID: 7})
		r.startAgain(r.startAgain(own))
		r.verdict(move, &report{Committed: 60, Next: 60})
		connected := r.verdict(stay, &report{Committed: 15, Next: 15})
		r.verdict(stay, &report{Committed: 60, Next: 60, Basis: connected})

		r.put("T", 1, 30) // the group has an offset there only at the divergent master
		at := r.position(1, &report{Committed: 20, Next: 20, Commits: true})
		r.check(at.GetVerdict() == rewind && at.GetRewindTo() == 0, "before the first commit in a queue: %v", at)
		at = r.position(1, &report{Committed: 20, Next: 20, Kind: pushKind})
		r.check(at.GetVerdict() == stay, "a puller that may broadcast: %v", at)

		r.withPeer(own, func() { pass(time.Second) }) // it was only away
		r.verdict(stay, &report{Committed: 60, Next: 60})
		r.verdict(stay, broadcasterAt("a", 60))
	})
}

func TestARivalThatRespondsLateMovesItsReadersBack(t *testing.T) {
	simulate(t, func(r *rig) {
		own, rivals := r.split(epochs.Entry{Epoch: 2, Start: 20, ID: 7})
		r.startAgain(r.startAgain(own))
		r.commit(30)
		pass(2 * position.MaxAbsence)
		r.withPeer(rivals, func() {
			follow := &configsyncv1.FetchSnapshotRequest{
				BrokerName: "b", Epoch: 2, Version: 1, Wait: true,
			}
			err := r.c.FetchSnapshot(follow, &noPieces{answer{ctx: r.ctx}})
			r.check(errors.Is(err, errStartingOrStopping), "the rival may replace its snapshot before it was seen: %v", err)
			pass(2 * time.Second)
			r.verdict(move, &report{Committed: 60, Next: 60})
			r.rewinds(broadcasterAt("a", 60), 20)
			connected := broadcasterAt("connected", 60)
			connected.Basis = &configsyncv1.PositionBasis{History: 7}
			r.rewinds(connected, 20)

			r.handOverAfter(2 * position.MaxAbsence) // the same snapshot counts only once
			r.verdict(stay, &report{Committed: 61, Next: 61})
			r.verdict(stay, broadcasterAt("a", 61))
		})
	})
}

func TestARivalWithTheNumberOfTheLastEpochIsNotContinued(t *testing.T) {
	for name, start := range map[string]int64{"it lacked messages": 20, "it had all": 70} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(r *rig) {
				_, rivals := r.split(epochs.Entry{Epoch: 2, Start: start, ID: 7})
				r.newEpoch(70)
				r.silent = nil
				r.startAgain(rivals)
				connected := broadcasterAt("connected", 75)
				connected.Basis = &configsyncv1.PositionBasis{History: 7}
				r.rewinds(connected, start)
			})
		})
	}
}

func TestNoStandInServesTheOffsetsOfARivalWithItsNumber(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 70)
		r.handOverAfter(0)
		r.loseMaster(r.snapshot())
		r.check(r.c.ActingMasterStatus() != nil, "the slave does not stand in")
		r.stop()
		r.followed = epochs.History{r.lineage[0], {Epoch: 2, Start: 20, ID: 7}}
		r.start()
		pass(actAfter)
		r.check(r.c.ActingMasterStatus() == nil, "the slave stands in with offsets of another log")
	})
}

func TestARewindThatOnlyTheOldMasterKnowsCountsWhenItResponds(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 70)
		r.loseLogFrom(20, 40)
		copied := r.snapshot()
		r.rewinds(broadcasterAt("a", 70), 20)
		old := r.lastSnapshot()
		r.silent = []string{"old"}
		r.restart(copied, 60)
		r.put("T", 0, 40)
		r.verdict(stay, broadcasterAt("a", 10))
		r.withPeer(old, func() { pass(time.Second) })
		r.rewinds(broadcasterAt("a", 70), 20) // it has restarted with the old offset in its file
	})
}

func TestADeposedMasterCountsUntilItsConsumersHaveComeOver(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 70)
		r.commit(15)
		old := r.snapshot()
		r.silent = []string{"old"}
		r.loseLogFrom(20, 60)
		r.commit(30)
		connectsAnew, returns := &report{Committed: 60, Next: 60}, broadcasterAt("a", 60)
		returns.Basis = r.verdict(stay, broadcasterAt("a", 10))
		returns.Absence, returns.LeftAt = configsyncv1.PullerAbsence_PULLER_ABSENCE_POSSIBLE, 40
		pass(2 * position.MaxAbsence)
		r.rewinds(returns, 40)

		r.withPeer(old, func() { pass(5 * time.Second) })
		r.rewinds(returns, 40)
		r.verdict(move, connectsAnew)

		pass(position.MaxAbsence)
		r.verdict(stay, returns)
		r.verdict(stay, connectsAnew)
	})
}
