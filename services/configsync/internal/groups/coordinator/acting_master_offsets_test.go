package coordinator

import (
	"testing"
	"time"

	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

// takeOnlyOffsets leaves the node with the offsets of an epoch that began at start, and that its log lacks.
func (r *rig) takeOnlyOffsets(start int64) {
	r.stop()
	r.followed = epochs.History{r.lineage[0], {Epoch: 2, Start: start, ID: 102}}
	_, err := r.tables.AdoptOffsets(r.t.Context(), entry.ConsumerOffsets, 2, table.OffsetSource{}, nil)
	r.must(err)
}

// takeOnlyLog leaves the node with the log of an epoch that began at start, and with the offsets from before it.
func (r *rig) takeOnlyLog(start int64) {
	r.stop()
	r.followed, r.lineage = r.lineage, epochs.History{r.lineage[0], {Epoch: 2, Start: start, ID: 102}}
}

func TestAStandInServesWithTheOffsetsOfAnotherEpoch(t *testing.T) {
	for name, c := range map[string]struct {
		take         func(*rig, int64)
		start, first int64
	}{
		"newer offsets, and the log only lags":    {(*rig).takeOnlyOffsets, 20, 6},
		"newer offsets that count other messages": {(*rig).takeOnlyOffsets, 4, 4},
		"older offsets within the shared log":     {(*rig).takeOnlyLog, 7, 6},
		"older offsets that count other messages": {(*rig).takeOnlyLog, 4, 4},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(r *rig) {
				r.put("T", 0, 10)
				r.commit(6)
				r.must(r.tables.FlushCommits(t.Context()))
				snapshot := r.snapshot()
				c.take(r, c.start)
				r.loseMaster(snapshot)
				r.check(r.position(0, nil).GetOffset() == c.first, "pullers begin at %v", r.position(0, nil))
				r.verdict(move, &report{Committed: 8, Next: 8})
				r.ack(r.expect(&request{MaxMessages: 3}, c.first, c.first+1, c.first+2)...)
				pass(saveInterval)
				r.check(r.position(0, nil).GetOffset() == c.first+3, "the group is at %v", r.position(0, nil))
				r.check(r.offset("G") == 6, "the offset %d is saved for the other epoch's log", r.offset("G"))
			})
		})
	}
}

func TestAStandInSavesAStartForTheLogOfItsOffsets(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 10)
		snapshot := r.snapshot()
		r.takeOnlyOffsets(4)
		r.loseMaster(snapshot)
		session := r.position(0, nil).GetServing().GetSession()
		r.must(r.c.CommitAsActingMaster(r.ctx(), session, []table.Commit{{Topic: "T", Group: "G", Offset: 7}}))
		r.check(r.offset("G") == 4, "the saved start is %d", r.offset("G"))
	})
}

// It would take the shared part of each queue for empty, and deliver the whole archive again.
func TestAStandInWaitsForTheArchiveToPlaceOlderOffsets(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 10)
		r.commit(6)
		r.must(r.tables.FlushCommits(t.Context()))
		snapshot := r.snapshot()
		r.takeOnlyLog(7)
		r.slave, r.archived, r.unknown = true, 8, true
		r.restart(snapshot)
		pass(actAfter)
		standsIn := func() bool {
			_, _ = r.c.servingSession(r.ctx()) // The first call wakes the slave.
			pass(time.Second)
			return r.c.session.Load() != nil
		}
		r.check(!standsIn(), "it stands in without the archive")
		r.unknown = false
		r.check(standsIn() && r.position(0, nil).GetOffset() == 6, "it does not go on at the saved offset")
	})
}

func TestNoStandInServesNewerOffsetsOfAnUnknownLog(t *testing.T) {
	simulate(t, func(r *rig) {
		r.takeOnlyOffsets(4)
		r.slave, r.followed = true, nil
		r.start()
		pass(actAfter)
		r.check(r.c.ActingMasterStatus() == nil, "the slave stands in, although it cannot tell which offsets count in its log")
	})
}

func TestASlaveStandsInForAMasterThatHasRestartedWithoutConfigSync(t *testing.T) {
	simulate(t, func(r *rig) {
		r.takeOnlyLog(0)
		r.slave, r.upstream = true, "master"
		r.start()
		pass(actAfter)
		r.check(r.c.ActingMasterStatus() == nil, "the slave does not wait for the offsets of the new epoch")
		pass(offsetsWait)
		r.check(r.c.ActingMasterStatus() != nil, "the slave does not stand in")
	})
}

// An acting master would assume a truncation at the new epoch, and the new master would inherit that from its snapshot.
func TestNoSlaveStandsInBetweenANewEpochAndItsLink(t *testing.T) {
	simulate(t, func(r *rig) {
		r.takeOnlyLog(0)
		r.slave = true
		r.start()
		pass(actAfter)
		r.newEpochAt = time.Now()
		r.check(r.c.ActingMasterStatus() == nil, "the slave does not wait for its link")
		pass(linkWait)
		r.check(r.c.ActingMasterStatus() != nil, "the slave does not stand in")
	})
}

func TestAnOldCopyStandsInOnlyAfterItHasMetAMaster(t *testing.T) {
	simulate(t, func(r *rig) {
		r.stop()
		r.slave, r.oldCopySeenAt = true, time.Now()
		r.start()
		pass(time.Minute)
		r.check(r.c.ActingMasterStatus() == nil, "the node stands in with the offsets of the copy")
		r.masterLost = time.Now()
		pass(actAfter)
		r.check(r.c.ActingMasterStatus() != nil, "the node does not stand in")
	})
}
