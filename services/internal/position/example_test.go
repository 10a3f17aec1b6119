package position_test

import (
	"fmt"
	"time"

	"github.com/tandemlog/tandem/services/internal/position"
)

// checkIn does what the proxy and the coordinator do together in a check.
func checkIn(s position.Situation, p *position.Position) position.State {
	report, checkID := p.Report()
	p.ApplyAnswer(answerTo(s, report), checkID)
	return p.State()
}

func answerTo(s position.Situation, report position.Report) position.CheckAnswer {
	return position.CheckAnswer{
		Verdict: s.Judge(report), GroupOffset: s.Group.Offset, ResetEpoch: s.Group.ResetEpoch,
		RewindTo: s.RewindTo(report), TruncationID: s.Truncation.ID,
	}
}

func Example_reset() {
	now, client, p := time.Unix(1e9, 0), position.Client{Kind: position.Push}, position.New()
	s := position.Situation{Group: position.GroupPosition{Offset: 90}}
	p.ObservePull(client, 100, position.OffsetLookup{}, now)
	fmt.Println("at 100:", checkIn(s, &p))

	s.Group = position.GroupPosition{Offset: 10, ResetEpoch: 1}
	p.Invalidate()
	fmt.Println("after the reset:", checkIn(s, &p), "to", p.DeliverCorrection(now))
	fmt.Println("its commit of 100 counts:", p.ObserveCommit(client, 100, now))

	p.ObservePull(client, 10, position.OffsetLookup{}, now)
	fmt.Println("at 10:", checkIn(s, &p))
	p.ObservePullAnswer(42)
	fmt.Println("a late commit of 100 counts:", p.ObserveCommit(client, 100, now))
	fmt.Println("its commit of 42 counts:", p.ObserveCommit(client, 42, now))
	// Output:
	// at 100: Accepted
	// after the reset: Moving to 10
	// its commit of 100 counts: false
	// at 10: Accepted
	// a late commit of 100 counts: false
	// its commit of 42 counts: true
}

func Example_truncation() {
	now := time.Unix(1e9, 0)
	for _, broadcaster := range []string{"", "a client"} {
		client, p := position.Client{Kind: position.Push, BroadcasterID: broadcaster}, position.New()
		s := position.Situation{Group: position.GroupPosition{Offset: 15}}
		p.ObservePull(client, 70, position.OffsetLookup{}, now)
		checkIn(s, &p)

		s.Truncation = position.QueueTruncation{ID: 7, QueueEnd: 20, Recent: true}
		p.Invalidate()
		fmt.Printf("broadcasts: %t, %v to %d\n", broadcaster != "", checkIn(s, &p), p.DeliverCorrection(now))
	}
	// Output:
	// broadcasts: false, Moving to 15
	// broadcasts: true, Rewinding to 20
}
