package coordinator

import (
	"testing"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// snapshotOfOtherSite returns the snapshot of another node with five messages, at which consumers have done something.
func snapshotOfOtherSite(t *testing.T, consume func(*rig)) (data []byte) {
	t.Helper()
	simulate(t, func(r *rig) {
		r.put("T", 0, 5)
		consume(r)
		data = r.snapshot()
	})
	return data
}

func TestASnapshotOfTheOtherSiteCountsOnlyFromTheOffsets(t *testing.T) {
	data := snapshotOfOtherSite(t, func(r *rig) {
		r.commit(2) // A classic consumer has stored a retry of the message 1.
		all := r.expect(&request{}, 2, 3, 4)
		r.ack(all[1:]...)
		r.settle(later, 0, all[0])
	})
	for name, c := range map[string]struct {
		site   *storagev1.SiteStatus
		offset int64
		want   []int64
	}{
		"a late standby":    {&storagev1.SiteStatus{Generation: 1}, 1, []int64{1, 2, 3, 4}},
		"a late stand-in":   {&storagev1.SiteStatus{Passive: true}, 1, []int64{1, 2, 3, 4}},
		"a current standby": {&storagev1.SiteStatus{Generation: 1}, 2, []int64{2}},
		"a planned switch":  {&storagev1.SiteStatus{Generation: 1, Switched: true}, 1, []int64{2}},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(r *rig) {
				r.put("T", 0, 5)
				r.commit(c.offset)
				r.stop()
				if r.site = c.site; c.site.GetPassive() {
					r.loseMaster(data)
				} else {
					r.restart(data, 5)
				}
				r.expect(&request{}, c.want...)
			})
		})
	}
}

func TestAGroupWhoseStartTheStandbyLacksSkipsNothing(t *testing.T) {
	data := snapshotOfOtherSite(t, func(r *rig) {
		r.expect(&request{Group: "sharing", Start: latest})
		r.verdict(stay, &report{Committed: 5, Next: 5, Chosen: true, Start: &configsyncv1.GroupStart{}})
	})
	simulate(t, func(r *rig) {
		r.put("T", 0, 3)
		r.retain(1)
		r.stop()
		r.site, r.firstRecent = &storagev1.SiteStatus{Generation: 1}, 3
		r.restart(data, 3)
		r.put("T", 0, 2)
		r.handOver(rescanInterval)
		pass(2 * rescanInterval)
		r.check(r.position(0, nil).GetInsteadOfEnd() == 3, "a puller begins at %v", r.position(0, nil))
		r.expect(&request{Group: "sharing", Start: latest}, 3, 4)
		r.expect(&request{Group: "new", Start: latest})
	})
}

func TestAGroupThatBeganByAResetWhichTheStandbyLacksSkipsNothing(t *testing.T) {
	const first, end = 0, 5
	for name, c := range map[string]struct {
		begin func(*rig)
		want  int64
	}{
		"a reset":             {func(r *rig) { r.reset(1) }, first},
		"a start and a reset": {func(r *rig) { r.expect(&request{Start: latest}); r.reset(1) }, first},
		"a reset in another broker group": {func(r *rig) {
			req := &configsyncv1.AlignStartRequest{Group: "G", Topic: "T", StartTimestamp: new(int64(0))}
			_, err := r.c.AlignStart(r.ctx(), req)
			r.must(err)
		}, first},
		"a reset and a deletion": {func(r *rig) {
			r.reset(1)
			r.c.OnOffsetsRemoved([]table.Reset{{Group: "G", Topic: "T"}})
		}, end},
	} {
		t.Run(name, func(t *testing.T) {
			data := snapshotOfOtherSite(t, func(r *rig) { pass(time.Minute); c.begin(r) })
			simulate(t, func(r *rig) {
				r.stop()
				s := &timedStorage{rig: r}
				s.store(end)
				pass(time.Hour)
				r.storage, r.site = s, &storagev1.SiteStatus{Generation: 1}
				r.restart(data, end)
				r.setGroup(func(g *entry.GroupConfig) { g.Attributes = map[string]string{"consume.from": "latest"} })
				at := r.position(0, nil)
				r.check(at.GetBeginsAtFirst() == (c.want == first), "a puller begins at %v", at)
				r.expect(&request{}, []int64{0, 1, 2, 3, 4}[c.want:]...)
				r.expect(&request{Group: "new", Start: latest})
			})
		})
	}
}

func TestALostStartIsNotInTheFutureOfTheStandbysClock(t *testing.T) {
	data := snapshotOfOtherSite(t, func(r *rig) {
		pass(time.Hour)
		r.expect(&request{Start: latest})
	})
	simulate(t, func(r *rig) {
		r.stop()
		s := &timedStorage{rig: r}
		s.store(3)
		pass(time.Minute)
		r.storage, r.site = s, &storagev1.SiteStatus{Generation: 1}
		r.restart(data, 3)
		s.store(2)
		r.expect(&request{Start: latest}, 3, 4)
	})
}

func TestAStandInAtTheOtherSiteSendsAConnectedPullerBack(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 10)
		r.commit(3)
		connected := r.verdict(stay, &report{Committed: 5, Next: 8})
		data := r.snapshot()
		r.stop()
		r.site = &storagev1.SiteStatus{Passive: true}
		r.loseMaster(data)
		r.verdict(move, &report{Committed: 5, Next: 8, Basis: connected})
		r.verdict(stay, &report{Committed: 3, Next: 3, Basis: connected})
	})
}

func TestAStandbyThatCrashesInASwitchStillGetsTheLastSnapshot(t *testing.T) {
	simulate(t, func(r *rig) {
		r.bind()
		r.subscribe("one", "a")
		r.putLite("a", 1)
		own := r.snapshot()
		theirs := r.lastSnapshot()
		r.standby, r.site = []string{"node"}, &storagev1.SiteStatus{Generation: 1}
		r.succession = &storagev1.Succession{SameNode: true}
		r.withPeer(theirs, func() { r.restart(own, r.log.ReadableOffset) })
		r.expectLite("one", "a0")
	})
}
