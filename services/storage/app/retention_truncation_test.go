package app

import (
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/testkit/testmark"
)

// truncateAfterRemoval has a master and one slave remove their first file while a third node is away. That node is
// then promoted by force, and the others follow it. All nodes have what before puts, and only the losers what after
// puts. It returns the losers.
func truncateAfterRemoval(t *testing.T, before, after func(master *node)) []*node {
	t.Helper()
	nodes := group(t, syncMaster, 2, keeps(2), levels("1h"))
	master, losers, winner := nodes[0], nodes[:2], nodes[2]
	startInSync(nodes)
	before(master)
	master.putLarge(6)
	winner.awaitEnd(master.end64())
	winner.halt()
	after(master)
	master.putLarge(4)
	for _, n := range losers {
		n.awaitRetention(master.end64())
	}
	for _, n := range losers {
		n.halt()
	}
	if _, err := winner.start().promote(true); err != nil {
		t.Fatal(err)
	}
	end := winner.awaitWritable().end64()
	for _, n := range losers {
		n.start().await("the log of the winner", func(s *storagev1.StatusResponse) bool {
			w := s.GetWatermarks()
			return s.GetWhole() && w.GetWrittenOffset() == end && w.GetDispatchedOffset() == end
		})
		if kept := n.kept(); len(kept) != 1 || kept[0].GetFromOffset() != end {
			t.Errorf("the logs part at %d, and the node has kept %v", end, kept)
		}
	}
	winner.halt()
	return losers
}

func TestWaitingMessagesSurviveAChangeOfMasterAfterAForcedPromotion(t *testing.T) {
	testmark.Heavy(t)
	t.Parallel()
	for name, tc := range map[string]struct {
		property               string
		commit                 bool
		levels, timers, halves int64
	}{
		"a moved delayed message":  {property: "DELAY=1", levels: 1},
		"a moved timed message":    {property: "TIMER_DELAY_SEC=3600", timers: 1},
		"a moved half message":     {property: "TRAN_MSG=true", halves: 1},
		"a committed half message": {property: "TRAN_MSG=true", halves: 1, commit: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var id string
			losers := truncateAfterRemoval(t, func(master *node) {
				id = master.put([]byte("x"), later(tc.property, "PGROUP=shop")).GetTransactionId()
			}, func(master *node) {
				if tc.commit {
					master.wantEnd(id, true, "")
				}
			})
			next := losers[1]
			if _, err := next.promote(false); err != nil {
				t.Fatal(err)
			}
			next.awaitSlaves(1)
			for _, n := range losers {
				n.awaitWaiting(tc.levels, tc.timers, tc.halves)
			}
			if tc.halves > 0 {
				next.wantEnd(id, true, "")
				next.wantBodies(laterTopic, "x")
			}
		})
	}
}

func TestATruncationThatReopensNoRemovedMessageKeepsTheLog(t *testing.T) {
	t.Parallel()
	finish := func(master *node) {
		master.wantEnd(master.half("x"), true, "")
		handle := master.put([]byte("x"), later("TIMER_DELAY_SEC=3600")).GetRecallHandle()
		if reason := master.recall(laterTopic, handle); reason != "" {
			t.Error(reason)
		}
	}
	for _, n := range truncateAfterRemoval(t, finish, finish) {
		if n.status().GetWatermarks().GetFirstOffset() == 0 {
			t.Errorf("node %d has copied the entire log", n.cfg.BrokerID)
		}
	}
}
