package coordinator

import (
	"errors"
	"testing"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// archive removes the messages of queue 0 before first, and leaves the ones before local to the archive.
func (r *rig) archive(first, local int64, known bool) {
	r.mu.Lock()
	r.archived, r.unknown = local-first, !known
	r.mu.Unlock()
	r.retain(first)
}

func (r *rig) removed() int64 {
	at, _ := r.tables.Offset("T", "G", 0)
	bounds, _ := r.ListBounds(r.t.Context(), "T", 0)
	_, removed := r.c.LagAndLoss("G", "T", at, bounds["T"][0])
	return removed
}

func TestOnlyAGroupThatAsksStartsInTheArchive(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 10)
		r.archive(0, 6, true)
		at := r.position(0, nil)
		r.check(!at.GetBeginsAtFirst() && at.GetFirstOffset() == 0, "a puller gets %v", at)
		r.expect(&request{})
		r.expect(&request{Group: "earliest", Start: earliest, MaxMessages: 1}, 0)
		r.expect(&request{Group: "local", Start: earliest, StartLocal: true, MaxMessages: 1}, 6)
		_, err := r.c.AlignStart(r.ctx(), &configsyncv1.AlignStartRequest{
			Group: "elsewhere", Topic: "T", StartTimestamp: new(int64(0)),
		})
		r.must(err)
		r.expect(&request{Group: "elsewhere", MaxMessages: 1}, 6)
	})
}

func TestAStandInStartsAGroupInItsOwnLog(t *testing.T) {
	simulate(t, func(r *rig) {
		r.setGroup(func(*entry.GroupConfig) {})
		r.put("T", 0, 10)
		r.archive(0, 6, true)
		r.firstRecent = 2
		r.loseMaster(r.snapshot())
		at := r.position(0, nil)
		r.check(!at.GetBeginsAtFirst() && at.GetInsteadOfEnd() == 6, "a puller gets %v", at)
		r.expect(&request{MaxMessages: 1}, 6)
	})
}

func TestNoStartIsFixedBeforeTheArchiveIsKnown(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 10)
		r.archive(2, 6, false)
		r.check(r.position(0, nil).GetFirstOffsetUnknown(), "a puller may start at offset 0")
		_, err := r.tryLease(r.ctx(), &request{Start: earliest})
		r.check(errors.Is(err, storageclient.ErrArchiveUnavailable), "got %v", err)
		r.expect(&request{Group: "latest"})
		r.archive(2, 6, true)
		r.expect(&request{Start: earliest, MaxMessages: 1}, 2)
		r.check(r.removed() == 0, "%d messages count as removed", r.removed())
	})
}

func TestOnlyARewindWaitsForATruncationInAnUnreadArchive(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 70)
		r.restart(r.snapshot(), 20)
		r.put("T", 0, 100)
		r.commit(90)
		r.verdict(stay, &report{Committed: 90, Next: 90, Broadcaster: "known", Chosen: true})
		r.archive(0, 40, false)
		pass(time.Hour)
		r.verdict(stay, &report{Committed: 95, Next: 100})
		r.verdict(stay, broadcasterAt("known", 100))
		_, err := r.c.QueryPosition(r.ctx(), &configsyncv1.QueryPositionRequest{
			Group: "G", Queue: &configsyncv1.TopicQueue{Topic: "T"}, Claim: broadcasterAt("unknown", 70),
		})
		r.check(errors.Is(err, storageclient.ErrArchiveUnavailable), "a puller that has to go back gets %v", err)
	})
}

func TestArchivedMessagesStayLeased(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 10)
		r.settle(later, time.Second, r.expect(&request{MaxMessages: 1}, 0)...)
		r.archive(0, 6, true)
		r.archive(0, 6, false)
		r.restart(r.snapshot(), r.log.ReadableOffset)
		pass(time.Minute)
		r.expect(&request{MaxMessages: 4}, 0, 1, 2, 3)
		r.check(r.removed() == 0, "%d messages count as removed", r.removed())
	})
}

func TestAQueueThatWaitsForTheArchivePauses(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 1)
		for _, ms := range []time.Duration{10, 20, 40, 80, 160, 320, 500, 500} {
			held := r.lease(&request{})
			r.send(0, 0, &configsyncv1.Settlement{Handle: held[0].handle, Outcome: returned, ArchivePending: true})
			r.put("T", 1, 1)
			live := r.lease(&request{})
			r.check(len(live) == 1 && live[0].QueueID == 1 && r.ack(live...), "the other queue gives %v", live)
			began := time.Now()
			held = r.lease(&request{Wait: seconds(1)})
			r.check(time.Since(began) == ms*time.Millisecond && held[0].Attempt == 1,
				"%v came after %v, want %d ms", held, time.Since(began), ms)
			r.settle(returned, 0, held...)
		}
	})
}

func TestAMessageBeforeAGapCountsWhenItIsRemovedLater(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 10)
		r.settle(later, time.Second, r.expect(&request{MaxMessages: 1}, 0)...)
		run := r.lease(&request{MaxMessages: 4})
		_, err := r.c.Skip(r.ctx(), &configsyncv1.SkipRequest{Handle: run[0].handle, End: 7, GapBegin: 1, GapEnd: 7})
		r.must(err)
		r.retain(7)
		r.check(r.removed() == 7, "%d messages count as removed", r.removed())
	})
}

func TestAGapCountsAsRemovedAndEndsNoOtherLease(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 10)
		r.settle(later, time.Second, r.expect(&request{MaxMessages: 1}, 0)...)
		run := r.lease(&request{MaxMessages: 4})
		_, err := r.c.Skip(r.ctx(), &configsyncv1.SkipRequest{
			Handle: run[0].handle, End: 8, Matches: []int64{1, 7}, GapBegin: 2, GapEnd: 7,
		})
		r.must(err)
		r.check(r.removed() == 5, "%d messages count as removed", r.removed())
		pass(time.Second)
		r.expect(&request{}, 0, 8, 9)
	})
}

func TestAGapThatAPullerPassesCountsOnce(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 10)
		_, err := r.c.QueryPosition(r.ctx(), &configsyncv1.QueryPositionRequest{
			Group: "G", Queue: &configsyncv1.TopicQueue{Topic: "T"},
			Claim: &configsyncv1.PositionClaim{Start: &configsyncv1.GroupStart{}},
		})
		r.must(err)
		r.archive(1, 8, true)
		for range 2 {
			_, err = r.c.QueryPosition(r.ctx(), &configsyncv1.QueryPositionRequest{
				Group: "G", Queue: &configsyncv1.TopicQueue{Topic: "T"},
				Gap: &configsyncv1.PassedGap{Begin: 3, End: 7, MinQueueOffset: 1},
			})
			r.must(err)
			r.check(r.removed() == 1+4, "%d messages count as removed", r.removed())
		}
	})
}
