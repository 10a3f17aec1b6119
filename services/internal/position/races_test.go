package position_test

import (
	"testing"

	"github.com/tandemlog/tandem/services/internal/position"
)

// This file has the orders of events in which a reset or a truncation is most easily lost.

// truncatedAt returns the situation after a recent truncation at the group's offset.
func truncatedAt(offset int64) position.Situation {
	s := groupAt(offset, 0)
	s.Truncation = position.QueueTruncation{ID: 7, QueueEnd: offset, Recent: true}
	return s
}

// After a failover a client's first request is often a commit, so the proxy takes it for a push consumer.
func TestANoticeDoesNotCountForAPlainConsumer(t *testing.T) {
	p := position.New()
	p.ObserveCommit(lite, 70, start)
	expect(t, position.Moving, truncatedAt(20), &p)
	if !p.NeedsResetNotice(start) {
		t.Fatal("no notice is sent")
	}
	p.DeliverCorrection(start)
	p.ObservePull(plain, 70, position.OffsetLookup{}, start)
	expect(t, position.Moving, truncatedAt(20), &p)

	p.DeliverCorrection(start) // in the answer to that pull
	p.ObservePull(plain, 25, position.OffsetLookup{}, start)
	expect(t, position.Accepted, truncatedAt(20), &p)
}

func TestAPlainConsumerThatFollowsOneResetGetsTheNextToo(t *testing.T) {
	p := acceptedAt(t, plain, 100)
	p.Invalidate()
	expect(t, position.Moving, groupAt(50, 1), p)
	to := p.DeliverCorrection(start)
	p.Invalidate()
	expect(t, position.Moving, groupAt(10, 2), p)
	p.ObservePull(plain, to, position.OffsetLookup{}, start)
	expect(t, position.Moving, groupAt(10, 2), p)
}

func TestAHeartbeatDuringACheckEndsTheWaitForIt(t *testing.T) {
	s, p := groupAt(10, 1), position.New()
	s.AllBroadcast = true
	p.ObservePull(push, 100, position.OffsetLookup{}, start)
	report, checkID := p.Report()
	p.ObservePull(position.Client{Kind: position.Push, BroadcasterID: "a"}, 100, position.OffsetLookup{}, start)
	p.ApplyAnswer(answerTo(s, report), checkID)
	if !p.NeedsCheck() {
		t.Fatalf("the state is %v, and no check is due", p.State())
	}
}

func TestEachWayToBecomeKnownEndsTheWaitOfANewcomer(t *testing.T) {
	s := groupAt(position.NoOffset, 0)
	s.Truncation = position.QueueTruncation{ID: 7, QueueEnd: 200}
	s.Saved = position.SavedState{Truncations: position.TruncationChain{{LogOffset: 20}}, QueueEndAt: map[int64]int64{20: 20}}
	for name, becomeKnown := range map[string]func(*position.Position){
		"a heartbeat":          func(p *position.Position) { p.ObserveClient(push) },
		"a commit after one":   func(p *position.Position) { p.ObserveCommit(push, 0, start) },
		"an overdue heartbeat": func(p *position.Position) { p.ObservePull(push, 100, position.OffsetLookup{}, start) },
	} {
		for _, duringCheck := range []bool{false, true} {
			t.Run(name, func(t *testing.T) {
				p := position.New()
				p.ObservePull(position.Client{Kind: position.Push, IsNewcomer: true}, 100,
					position.OffsetLookup{}, start)
				report, checkID := p.Report()
				if !duringCheck {
					expect(t, position.Waiting, s, &p)
				}
				becomeKnown(&p)
				if p.ApplyAnswer(answerTo(s, report), checkID) {
					t.Fatal("the verdict on the newcomer still counts")
				}
				expect(t, position.Accepted, s, &p)
			})
		}
	}
}

func TestACommitFromBeforeAJumpBackDoesNotCrossATruncation(t *testing.T) {
	var seek position.OffsetLookup
	seek.ObserveMinOffset()
	for _, lookup := range []position.OffsetLookup{{}, seek} {
		p := acceptedAt(t, plain, 70)
		p.ObserveCommit(plain, 70, start)
		p.Invalidate()
		p.ObservePull(plain, 5, lookup, start)
		checkIn(truncatedAt(20), p)
		if commit, ok := p.PendingCommit(); ok {
			t.Fatalf("after the lookup %+v, %+v is saved in the new log", lookup, commit)
		}
	}
}

// An operator takes a reset back while the consumer still waits before it follows the first order.
func TestAResetBackToTheOldPlaceMovesAConsumerThatHasLeftIt(t *testing.T) {
	for _, first := range []int64{10, 90} {
		p := acceptedAt(t, push, 50)
		p.Invalidate()
		expect(t, position.Moving, groupAt(first, 1), p)
		p.DeliverCorrection(start)
		p.Invalidate()
		expect(t, position.Moving, groupAt(50, 2), p)
		if p.ObserveCommit(push, first, start) {
			t.Fatalf("its commit of %d counts", first)
		}
	}
}

func TestAStartThatAStandInHasRefusedStaysRefusedAtTheMaster(t *testing.T) {
	p, standIn := position.New(), groupAt(10, 0)
	standIn.ActingMaster = &position.ActingMaster{QueueEnd: 100}
	p.ObserveOffsetQuery(position.CheckAnswer{GroupOffset: position.NoOffset}, position.NoOffset, start)
	var end position.OffsetLookup
	end.ObserveMaxOffset(100)
	p.ObservePull(push, 100, end, start)
	expect(t, position.Moving, standIn, &p)
	p.Invalidate()
	expect(t, position.Moving, groupAt(10, 0), &p)

	p.ObservePull(push, p.DeliverCorrection(start), position.OffsetLookup{}, start)
	p.ObservePullAnswer(20)
	expect(t, position.Accepted, groupAt(10, 0), &p)
}

func TestAnOrderWhoseAnswerIsLostIsRepeated(t *testing.T) {
	p, s := position.New(), groupAt(10, 1)
	s.Group.LastReset = &position.ResetRecord{To: 10, QueueEnd: 100}
	p.ObservePull(lite, 100, position.OffsetLookup{}, start)
	expect(t, position.Moving, s, &p)
	p.DeliverCorrection(start)
	s.Group.Offset = 20 // by another member
	p.ObservePull(lite, 100, position.OffsetLookup{}, start)
	expect(t, position.Moving, s, &p)
}

// The consumer has left a pull behind, which the new master answers. Meanwhile it reads on at the deposed master.
func TestAConsumerThatReturnsFromADeposedMasterIsMovedBack(t *testing.T) {
	for name, comeBack := range map[string]func(*position.Position){
		"pull":   func(p *position.Position) { p.ObservePull(push, 77, position.OffsetLookup{}, start) },
		"commit": func(p *position.Position) { p.ObserveCommit(push, 77, start) },
	} {
		t.Run(name, func(t *testing.T) {
			p := acceptedAt(t, push, 74)
			p.Invalidate()
			expect(t, position.Accepted, truncatedAt(74), p)
			p.ObservePullAnswer(75)
			comeBack(p)
			if commit, ok := p.PendingCommit(); ok {
				t.Fatalf("%+v is saved without a check", commit)
			}
			expect(t, position.Moving, truncatedAt(74), p)
		})
	}
}

func TestAConsumerThatReturnsFromAnotherProxyOfTheSameMasterStays(t *testing.T) {
	s := truncatedAt(74)
	here, there := position.New(), position.New()
	for _, p := range []*position.Position{&here, &there} {
		p.ObservePull(push, 74, position.OffsetLookup{}, start)
		expect(t, position.Accepted, s, p)
	}
	there.ObservePullAnswer(77)
	here.ObservePull(push, 77, position.OffsetLookup{}, start)
	report, checkID := here.Report()
	if !here.AdoptHandoff(there.Handoff(start), answerTo(s, report), checkID) {
		t.Fatal("the trail is not followed")
	}
	expect(t, position.Accepted, s, &here)
}

// The client's offset only grows, so after a rewind it goes on committing the offset of the lost log.
func TestARewoundPushConsumerDoesNotCommitItsOldOffset(t *testing.T) {
	p := acceptedAt(t, push, 6)
	p.Invalidate()
	_, checkID := p.Report()
	p.ApplyAnswer(position.CheckAnswer{Verdict: position.Rewind, RewindTo: 1, GroupOffset: position.NoOffset}, checkID)
	p.ObservePull(push, p.DeliverCorrection(start), position.OffsetLookup{}, start)
	expect(t, position.Accepted, groupAt(position.NoOffset, 0), p)
	p.ObservePullAnswer(8)
	if p.ObserveCommit(push, 6, start) || p.ObserveCommitInPull(6) {
		t.Error("the old offset passes messages of the new log that may be unfinished")
	}
	if !p.ObserveCommit(push, 7, start) {
		t.Error("an offset of the new log does not count")
	}
}
