package epoch

import (
	"slices"
	"testing"
)

// playRestore copies the folder of the stopped node 1, plays a trace, and starts one node on the copy and the others
// empty. It reports whether the group then confirms puts.
func playRestore(c timedConfig, trace string, onto int) (w *world, serves bool) {
	w = newWorld(allEnabled, c)
	play := func(trace string) {
		for _, a := range parseTrace(trace) {
			w.apply(a)
		}
	}
	play("wait 0 0 10; stop 1 0 10")
	lineage, log := w.nodes[1].lin, slices.Clone(w.nodes[1].log)
	play(trace + "; kill 9 0 10")
	for _, n := range w.nodes {
		n.lin, n.log, n.synced, n.clean = Lineage{}, nil, 0, true
	}
	for i := range w.records {
		w.records[i].lost = simMost // a restore gives them up
	}
	n, from := w.nodes[onto], w.step
	n.lin, n.log, n.synced = lineage, log, len(log)
	w.begun, w.newest = nil, 0
	play("start 9 0 40")
	return w, w.lastPut > from
}

func TestAGroupIsRestoredFromTheCopyOfAFolder(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		c     timedConfig
		trace string
	}{
		"pair, killed together":       {timedPair(), "start 1 0 30"},
		"pair, slave stopped first":   {timedPair(), "start 1 0 30; stop 1 0 4"},
		"pair, master stopped first":  {timedPair(), "start 1 0 30; stop 0 0 10"},
		"pair, master killed first":   {timedPair(), "start 1 0 30; kill 0 0 20"},
		"pair, lone master restarted": {timedPair(), "start 1 0 30; stop 1 0 4; restart 0 0 20"},
		"three nodes":                 {three, "start 1 0 30; stop 0 0 10"},
	} {
		for onto := range 2 {
			w, serves := playRestore(tc.c, tc.trace, onto)
			if w.settle(); !serves || w.violation != "" {
				t.Errorf("%s, copy at node %d: serves %t %s", name, onto, serves, w.violation)
			}
		}
	}
}

// The slave has not run since the copy, so the empty folder of the master may be a disk that is not mounted.
func TestASlaveThatWasAwayIsNotTakenForARestore(t *testing.T) {
	t.Parallel()
	if w, serves := playRestore(timedPair(), "wait 0 0 30", 1); serves || w.violation != "" {
		t.Errorf("serves %t %s", serves, w.violation)
	}
}

// The record names the node, by an id that a later folder has confirmed messages under.
func TestTheWitnessElectsNoNodeOnAnEarlierFolder(t *testing.T) {
	t.Parallel()
	w := newWorld(allEnabled, timedPair())
	play := func(trace string) {
		for _, a := range parseTrace(trace) {
			w.apply(a)
		}
	}
	play("wait 0 0 10; stop 1 0 20")
	n := w.nodes[1]
	lineage, log := n.lin, slices.Clone(n.log)
	play("start 1 0 30; kill 9")
	n.lin, n.log, n.synced, n.clean = lineage, log, len(log), true
	if play("start 1 0 60"); n.writable || w.violation != "" {
		t.Errorf("master %t %s", n.writable, w.violation)
	}
}

func TestWhatAMasterMayLoseIsNotShared(t *testing.T) {
	for syncFlush, want := range map[bool]int64{false: 200, true: 100} {
		var c soloState
		s := LocalState{Lineage: Lineage{SyncFlush: syncFlush}, AckedEnd: 200, FlushedEnd: 150}
		for _, end := range []int64{100, 200, 300} {
			c.recordSharedEnd(s, end)
		}
		if c.replicatedEnd != want {
			t.Errorf("sync flush %t: %d, want %d", syncFlush, c.replicatedEnd, want)
		}
	}
}

// The record changes only with its nodes, so it may be much older than what the old master has confirmed.
func TestANewMasterSharesWhatItHasFollowed(t *testing.T) {
	e := &Elector{witness: witnessContact{WitnessAnswer: WitnessAnswer{Record: WitnessRecord{SharedEnd: 100}}}}
	for _, tc := range [][3]int64{{0, 300, 100}, {200, 300, 200}, {400, 300, 300}, {0, 50, 0}} {
		if got := e.initialSharedEnd(LocalState{UpstreamReadable: tc[0], End: tc[1]}); got != tc[2] {
			t.Errorf("readable %d, end %d: %d, want %d", tc[0], tc[1], got, tc[2])
		}
	}
}
