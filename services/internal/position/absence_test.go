package position_test

import (
	"testing"

	"github.com/tandemlog/tandem/services/internal/position"
)

var broadcaster = position.Client{Kind: position.Push, BroadcasterID: "a"}

// besideDeposedMaster returns the situation after a forced promotion, with the group's offset at 70.
func besideDeposedMaster() position.Situation {
	s := truncatedAt(70)
	s.OtherLog = position.DeposedLog
	return s
}

// answeredUpTo75 returns the position of a consumer whose pull at 70 has been answered.
func answeredUpTo75(t *testing.T, client position.Client, s position.Situation) *position.Position {
	t.Helper()
	p := position.New()
	p.ObservePull(client, 70, position.OffsetLookup{}, start)
	expect(t, position.Accepted, s, &p)
	p.ObservePullAnswer(75)
	return &p
}

func TestAJumpShowsEvenAShortVisitToADeposedMaster(t *testing.T) {
	for client, want := range map[position.Client]position.State{
		push: position.Moving, lite: position.Rewinding, broadcaster: position.Rewinding,
	} {
		for _, offset := range []int64{72, 80} {
			p := answeredUpTo75(t, client, besideDeposedMaster())
			p.ObservePull(client, offset, position.OffsetLookup{}, start)
			expect(t, want, besideDeposedMaster(), p)
			if to := p.DeliverCorrection(start); to != 70 {
				t.Errorf("%+v is sent from %d to %d", client, offset, to)
			}
		}
	}
}

func TestASeekStandsBesideADeposedMaster(t *testing.T) {
	s := besideDeposedMaster()
	var seek position.OffsetLookup
	seek.ObserveMinOffset()
	for _, to := range []int64{10, 90} {
		p := answeredUpTo75(t, lite, s)
		p.ObservePull(lite, to, seek, start.Add(routeTime))
		expect(t, position.Accepted, s, p)
		p.ObserveCommit(lite, 75, start.Add(routeTime)) // from before the seek
		expect(t, position.Accepted, s, p)

		p = answeredUpTo75(t, plain, s)
		p.ObservePull(plain, to, position.OffsetLookup{}, start)
		expect(t, position.Accepted, s, p)
	}
}

func TestAPeerThatIsOnlySilentUndoesNoSeekAndMovesNoSlowConsumer(t *testing.T) {
	s := besideDeposedMaster()
	s.OtherLog = position.SuspectedLog
	for client, offset := range map[position.Client]int64{push: 75, lite: 75, broadcaster: 75, plain: 90} {
		p := answeredUpTo75(t, client, s)
		p.ObservePull(client, offset, position.OffsetLookup{}, start.Add(routeTime))
		expect(t, position.Accepted, s, p)
	}
}

func TestASlowConsumerGoesBackOnlyOnce(t *testing.T) {
	for _, client := range []position.Client{plain, lite, broadcaster} {
		s, now := besideDeposedMaster(), start.Add(routeTime)
		p := answeredUpTo75(t, client, s)
		p.ObservePull(client, 75, position.OffsetLookup{}, now)
		expect(t, position.Rewinding, s, p)
		for offset := p.DeliverCorrection(now); offset < 90; offset += 5 {
			now = now.Add(routeTime)
			p.ObservePull(client, offset, position.OffsetLookup{}, now)
			expect(t, position.Accepted, s, p)
			p.ObservePullAnswer(offset + 5)
		}
	}
}

func TestATrailExplainsAnAbsence(t *testing.T) {
	for _, client := range []position.Client{push, lite, plain, broadcaster} {
		s, now := besideDeposedMaster(), start.Add(routeTime)
		here, there := answeredUpTo75(t, client, s), answeredUpTo75(t, client, s)
		there.ObservePullAnswer(80)
		here.ObservePull(client, 80, position.OffsetLookup{}, now)
		report, checkID := here.Report()
		if !here.AdoptHandoff(there.Handoff(now), answerTo(s, report), checkID) {
			t.Fatalf("%+v does not follow its trail", client)
		}
		expect(t, position.Accepted, s, here)
	}
}
