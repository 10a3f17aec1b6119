package coordinator

import (
	"testing"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/groupmeta"
	"github.com/tandemlog/tandem/services/internal/position"
)

// pullAt is the first position report on a connection of a proxy that reports progress. Without a name the classic
// consumer commits.
func pullAt(connection uint64, name string, offset int64) *report {
	c := broadcasterAt(name, offset)
	c.Commits = name == ""
	c.Visit = &configsyncv1.PullerVisit{Proxy: 1, Connection: connection, Reading: true, ArrivedAt: offset}
	return c
}

// readTo has a position report accepted, and reports that its connection has read up to an offset.
func (r *rig) readTo(c *report, next int64, readsOn bool) {
	r.t.Helper()
	p := position.Progress{
		Conn: position.ReportFromProto(c).Conn, BroadcasterID: c.GetBroadcaster(), NextOffset: next,
		TruncationID: r.verdict(stay, c).GetHistory(),
	}
	p.Conn.IsReading = readsOn
	if c.GetKind() == plainKind {
		p.BroadcasterID = position.AllPlain
	}
	report := &configsyncv1.PullerProgress{Queues: []*configsyncv1.QueueProgress{p.Proto("G", "T", 0)}}
	r.c.session.Load().applyReadProgress(report)
}

// readTo20 lets the group and the broadcaster "a" read 20 of 30 messages.
func (r *rig) readTo20(readsOn bool) {
	r.put("T", 0, 30)
	r.readTo(pullAt(1, "", 0), 20, readsOn)
	r.readTo(pullAt(2, "a", 0), 20, readsOn)
	r.commit(15)
}

// disbelieves expects that the classic consumers of readTo20 are sent back from an offset.
func (r *rig) disbelieves(offset int64) {
	r.t.Helper()
	r.verdict(move, pullAt(3, "", offset))
	r.rewinds(pullAt(4, "a", offset), 20)
}

func TestAnOffsetThatThisLogHasNotGivenIsNotBelieved(t *testing.T) {
	for name, c := range map[string]struct {
		readsOn  bool
		event    func(r *rig)
		believed int64
	}{
		"the connection has ended": {false, func(*rig) {}, 20},
		"and the master changes":   {false, func(r *rig) { r.handOverAfter(time.Hour) }, 20},
		"the proxy is lost":        {true, func(*rig) { pass(2 * groupmeta.LostProxyTime) }, 30},
		"the coordinator restarts": {true, func(r *rig) { r.restart(r.snapshot()) }, 30},
		"all nodes restart twice": {true, func(r *rig) {
			r.startAgain(r.startAgain(r.snapshot()))
		}, 30},
	} {
		t.Run(name, func(t *testing.T) {
			for _, offset := range []int64{c.believed, c.believed + 1} {
				simulate(t, func(r *rig) {
					r.readTo20(c.readsOn)
					c.event(r)
					r.put("T", 0, 100)
					if offset > c.believed {
						r.rewinds(pullAt(5, "renamed", offset), 20)
						r.disbelieves(offset)
						return
					}
					r.verdict(stay, pullAt(3, "", offset))
					r.verdict(stay, pullAt(5, "renamed", offset))
					r.verdict(stay, pullAt(4, "a", offset))
				})
			}
		})
	}
}

func TestAPullerMayMoveBeforeItsLastReport(t *testing.T) {
	simulate(t, func(r *rig) {
		r.readTo20(true)
		r.verdict(stay, pullAt(3, "", 30))
		r.verdict(stay, pullAt(4, "a", 30))
	})
}

func TestAJumpWhileACopyIsAwayIsBelievedOnlyIfAnotherOneReads(t *testing.T) {
	for anotherReads, want := range map[bool][2]configsyncv1.Verdict{true: {stay, stay}, false: {move, rewind}} {
		simulate(t, func(r *rig) {
			r.standbyAway = true
			r.readTo20(anotherReads)
			for i, name := range []string{"", "a"} {
				r.readTo(pullAt(uint64(3+i), name, 20), 20, true)
				c := pullAt(uint64(3+i), name, 30)
				c.Absence = configsyncv1.PullerAbsence_PULLER_ABSENCE_CERTAIN
				if name != "" { // The group's reach would pass for what the broadcaster has read before its heartbeat.
					r.verdict(stay, &report{Committed: 15, Next: 15})
				}
				r.verdict(want[i], c)
			}
		})
	}
}

func TestTheSecondMemberFromAnUnknownLogIsNotBelieved(t *testing.T) {
	simulate(t, func(r *rig) {
		r.readTo20(false)
		r.verdict(move, pullAt(3, "", 25))
		r.readTo(pullAt(3, "", 15), 30, true)
		r.verdict(move, pullAt(4, "", 28))
		pass(position.MaxAbsence)
		r.verdict(stay, pullAt(5, "", 28))
	})
}

func TestOnlyReportsCountAfterALiftedFence(t *testing.T) {
	simulate(t, func(r *rig) {
		r.readTo20(true)
		r.liftFence()
		r.rewinds(pullAt(5, "renamed", 25), 20)
		r.disbelieves(21)
		r.verdict(move, pullAt(3, "", 18)) // The delivered range of a group also covers what a member has dropped unconsumed.
	})
}

func TestABroadcasterIsJudgedByWhereItArrivedBeforeItsHeartbeat(t *testing.T) {
	for arrived, want := range map[int64]configsyncv1.Verdict{20: stay, 21: rewind} {
		simulate(t, func(r *rig) {
			r.put("T", 0, 100)
			r.readTo(pullAt(1, "a", 0), 20, false)
			first, second := pullAt(2, "", arrived), pullAt(3, "", 50)
			first.Commits, second.Commits = false, false
			r.readTo(first, 50, false)
			r.readTo(second, 80, true)
			second.Broadcaster, second.Next = "a", 80
			r.verdict(want, second)
		})
	}
}

func TestAPullerAtAProxyWithoutReportsIsBelieved(t *testing.T) {
	simulate(t, func(r *rig) {
		r.readTo20(false)
		r.verdict(stay, broadcasterAt("a", 20))
		r.verdict(stay, pullAt(4, "a", 30))
	})
}
