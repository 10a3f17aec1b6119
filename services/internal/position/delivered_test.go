package position

import "testing"

// A consumer has moved to another proxy, has read the message 33 there, and that proxy has crashed before its report.
func TestAnAbandonedConnectionDoesNotSayHowFarAConsumerHasRead(t *testing.T) {
	const logEnd, queueEnd = 5000, 34
	report := func(connection uint64, offset int64) Report {
		conn := Connection{ID: ConnectionID{Proxy: 1, Connection: connection}, IsReading: true, ArrivalOffset: offset}
		return Report{FirstUnfinished: offset, NextOffset: offset, Kind: Push, BroadcasterID: "a", Conn: conn}
	}
	s := Situation{Group: GroupPosition{Offset: NoOffset}, Saved: SavedState{
		Broadcaster: BroadcasterState{PositionAccepted: true}, Delivered: DeliveredRange{State: Reading, Next: 33},
		QueueEndAt: map[int64]int64{logEnd: queueEnd},
	}}
	abandoned := report(1, 33)
	paused := Progress{Conn: Connection{ID: abandoned.Conn.ID}, NextOffset: abandoned.NextOffset}
	s.Saved.Delivered = s.DeliveredRangeAfter(abandoned, Stay).Advance(paused, logEnd)

	for offset, want := range map[int64]Verdict{queueEnd: Stay, queueEnd + 1: Rewind} {
		if got := s.Judge(report(2, offset)); got != want {
			t.Errorf("at %d: %v, want %v", offset, got.Proto(), want.Proto())
		}
	}
}

// Two broadcasters with constant client ids have left this log at 20, and have read up to 70 at a standby that was then
// given up. The shared range would let the second one skip, as it looks like a process whose client id has returned.
func TestABroadcasterFromAnAbandonedStandbyIsJudgedByItsOwnRange(t *testing.T) {
	left := DeliveredRange{State: Left, Next: 20}
	for name, others := range map[string]SavedState{
		"it returns first": {SharedDelivered: left},
		"the other has gone back and reads on": {
			SharedDelivered:   DeliveredRange{State: Reading, Next: 120},
			AllMembersRewinds: BroadcasterState{RewoundFrom: 70, RewoundTo: 20},
		},
		"the other was never at the standby, and has stopped at 70": {SharedDelivered: DeliveredRange{State: Left, Next: 70}},
	} {
		s := Situation{Group: GroupPosition{Offset: NoOffset}, Saved: others}
		s.Saved.Broadcaster, s.Saved.Delivered = BroadcasterState{PositionAccepted: true}, left
		conn := Connection{ID: ConnectionID{Proxy: 1, Connection: 2}, IsReading: true, ArrivalOffset: 70}
		report := Report{FirstUnfinished: 70, NextOffset: 70, Kind: Push, BroadcasterID: "b", Conn: conn}
		if verdict, to := s.Judge(report), s.RewindTo(report); verdict != Rewind || to != 20 {
			t.Errorf("%s: %v to %d", name, verdict.Proto(), to)
		}
	}
}
