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
