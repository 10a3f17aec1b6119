package coordinator

import (
	"errors"
	"math"
	"strconv"
	"strings"
	"testing"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/groupmeta"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// beforeCommit does what a commit does before it moves a group's offset.
func (r *rig) beforeCommit(group string, offset int64) {
	bounds := r.ends(math.MaxInt64)["T"][0]
	r.c.CountLossBeforeCommit(r.t.Context(), group, "T", entry.QueueOffset{Offset: offset}, bounds)
}

func (r *rig) expectRemoved(removed int64, entries int) {
	r.t.Helper()
	_, got := r.account("G")
	stored := r.c.session.Load().groupMeta.Losses.Len()
	r.check(got == removed && stored == entries,
		"%d removed in %d entries, want %d in %d", got, stored, removed, entries)
}

func TestTheLossOfAnIdleGroupNeedsNoEntry(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 20)
		r.commit(2)
		r.retain(5)
		r.expectRemoved(3, 0)
		r.c.ObserveSelfCommit("G") // A group in use has an entry.
		r.expectRemoved(3, 1)
		pass(groupmeta.InUseFor + 2*time.Second)
		r.retain(8)
		r.expectRemoved(6, 0)

		r.beforeCommit("G", 2)
		r.commit(10)
		pass(groupmeta.InUseFor + 2*time.Second)
		r.handOver(0)
		r.expectRemoved(6, 1)
		r.retain(14)
		r.expectRemoved(10, 1)
	})
}

func TestACommitDuringATakeoverCountsItsLoss(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 10)
		r.commit(2)
		r.retain(5)
		starting := r.c.session.Swap(nil)
		r.after(time.Second, func() { r.c.session.Store(starting) })
		r.beforeCommit("G", 2)
		r.commit(7)
		r.expectRemoved(3, 1)
	})
}

func TestTheLossesOfManyGroupsAreOneLine(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 10)
		r.retain(5)
		s := r.c.session.Load()
		for offset := range int64(3) {
			q := groupmeta.Queue{Group: strconv.FormatInt(offset, 10), Topic: "T"}
			s.groupMeta.Losses.AddRemoved(q, 0, 5, func(_, to int64) int64 { return to - offset })
		}
		pass(saveInterval)
		log := r.logged.Tail()
		r.check(strings.Count(log, "retention has removed") == 1 &&
			strings.Contains(log, "group=0 topic=T messages=5 all_groups=3 all_messages=12"), "%s", log)
	})
}

// expectIdle expects the whole minutes for which each group has been idle, as in "G=3 H=0".
func (r *rig) expectIdle(want string) {
	r.t.Helper()
	var got []string
	for req, more := (&configsyncv1.ListGroupActivityRequest{PageSize: 1}), true; more; {
		resp, err := r.c.ListGroupActivity(r.t.Context(), req)
		r.must(err)
		for _, g := range resp.GetGroups() {
			minutes := (g.GetActivity().GetIdle().AsDuration() + 5*time.Second) / time.Minute
			got, req.StartAfter = append(got, g.GetName()+"="+strconv.Itoa(int(minutes))), g.GetName()
		}
		more = resp.GetMore()
	}
	r.check(strings.Join(got, " ") == want, "the idle minutes are %q, want %q", got, want)
}

// passAsMember lets minutes pass in which the group G has a member.
func (r *rig) passAsMember(minutes int) {
	for range minutes {
		r.heartbeat("m")
		pass(time.Minute)
	}
}

func TestIdleTimesOutlastTheirCoordinator(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 10)
		r.commit(1)
		r.commitOffset("T", "imported", 1)
		r.passAsMember(1)
		r.c.ObserveSelfCommit("left")
		r.commitOffset("T", "left", 1)
		r.passAsMember(4)
		r.expectIdle("G=0 imported=5 left=4")
		live, _ := r.c.GroupActivity("G")
		left, _ := r.c.GroupActivity("left")
		imported, _ := r.c.GroupActivity("imported")
		r.check(live.Rank() > left.Rank() && left.Rank() > imported.Rank(), "%+v, %+v, %+v", live, left, imported)

		crashed := r.snapshot()
		r.stop()
		pass(time.Hour)
		r.restart(crashed, 10)
		_, err := r.c.ListGroupActivity(r.t.Context(), &configsyncv1.ListGroupActivityRequest{})
		r.check(errors.Is(err, errStartingOrStopping), "before the members could return: %v", err)
		pass(10 * time.Second)
		r.expectIdle("G=0 imported=65 left=64")

		r.commitOffset("T", "left", 2) // So does an import.
		r.must(r.tables.FlushCommits(r.t.Context()))
		pass(3 * time.Minute)
		r.expectIdle("G=3 imported=68 left=3")
	})
}

func TestIdleTimesBeginAnewAfterAnUnobservedTime(t *testing.T) {
	for name, lead := range map[string]func(r *rig){
		"the snapshot has format 3": func(r *rig) {
			r.stop()
			r.restart(r.decodeHex("5444494603c0ffa1ad8d37c0ffa1ad8d3701020065afefc6df99f0e5e634000100000000000000279ce4b9"), 10)
		},
		"a silent peer may have led": func(r *rig) {
			r.silent = []string{"peer"}
			r.handOver(2 * maxUnobservedTime)
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(r *rig) {
				r.put("T", 0, 10)
				r.commit(1)
				pass(5 * time.Minute)
				r.expectIdle("G=5")
				lead(r)
				pass(90 * time.Second)
				r.expectIdle("G=1")
			})
		})
	}
}
