package coordinator

import (
	"testing"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/services/configsync/internal/notes"
	"github.com/tandemlog/tandem/services/internal/position"
)

// pullAt is the first claim on a connection of a proxy that reports progress. Without a name the puller commits.
func pullAt(connection uint64, name string, offset int64) *claim {
	c := broadcasterAt(name, offset)
	c.Commits = name == ""
	c.Visit = &configsyncv1.PullerVisit{Proxy: 1, Connection: connection, Reading: true, ArrivedAt: offset}
	return c
}

// readTo has a claim accepted, and reports that its connection has read up to an offset.
func (r *rig) readTo(c *claim, next int64, readsOn bool) {
	r.t.Helper()
	p := position.Progress{
		Visit: position.ClaimOf(c).Visit, Broadcaster: c.GetBroadcaster(), Next: next,
		History: r.verdict(stay, c).GetHistory(),
	}
	p.Visit.Reading = readsOn
	report := &configsyncv1.PullerProgress{Queues: []*configsyncv1.QueueProgress{p.Proto("G", "T", 0)}}
	r.c.session.Load().takeProgress(report)
}

// readTo20 lets the group and the broadcaster "a" read 20 of 30 messages.
func (r *rig) readTo20(readsOn bool) {
	r.put("T", 0, 30)
	r.readTo(pullAt(1, "", 0), 20, readsOn)
	r.readTo(pullAt(2, "a", 0), 20, readsOn)
	r.commit(15)
}

// disbelieves expects that the pullers of readTo20 are sent back from an offset.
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
		"the proxy is lost":        {true, func(*rig) { pass(2 * notes.LostProxyTime) }, 30},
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
						r.disbelieves(offset)
						return
					}
					r.verdict(stay, pullAt(3, "", offset))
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

func TestAJumpOnOneConnectionIsBelievedUnlessACopyIsAway(t *testing.T) {
	for away, want := range map[bool][2]configsyncv1.Verdict{false: {stay, stay}, true: {move, rewind}} {
		simulate(t, func(r *rig) {
			own := r.lastSnapshot()
			r.standbyAway = away
			r.startAgain(own)
			r.readTo20(true)
			for i, c := range []*claim{pullAt(1, "", 30), pullAt(2, "a", 30)} {
				c.Absence = configsyncv1.PullerAbsence_PULLER_ABSENCE_CERTAIN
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
		pass(position.AwayTime)
		r.verdict(stay, pullAt(5, "", 28))
	})
}

func TestOnlyReportsCountWhileARivalMayServe(t *testing.T) {
	for name, lose := range map[string]func(r *rig){
		"a peer is silent":    func(r *rig) { r.silent = []string{"rival"} },
		"the standby is away": func(r *rig) { r.standbyAway = true },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(r *rig) {
				r.readTo20(true)
				own := r.lastSnapshot()
				lose(r)
				pass(time.Minute)
				r.startAgain(own)
				r.disbelieves(21)
				r.rewinds(pullAt(5, "started at the rival", 25), 0)
			})
		})
	}
}

// The reach of a group covers messages that a member has dropped unconsumed, and messages that another member holds.
func TestTheReachOfAGroupProvesNothingWhileTheStandbyIsAway(t *testing.T) {
	simulate(t, func(r *rig) {
		r.readTo20(false)
		own := r.lastSnapshot()
		r.standbyAway = true
		pass(time.Minute)
		r.startAgain(own)
		r.verdict(move, pullAt(3, "", 18))
		r.readTo(pullAt(4, "", 15), 30, true) // One member has returned first, and has taken all queues.
		r.verdict(move, pullAt(5, "", 25))
		r.verdict(move, pullAt(6, "", 35))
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
