package entrylog_test

import (
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
	"github.com/tandemlog/tandem/services/ledger/internal/entrylog/meta"
)

// TestFoundWithACrashAtEveryStep: all entries stay, and the founder's promises never stand in the old generation.
func TestFoundWithACrashAtEveryStep(t *testing.T) {
	l, fsys := filled(t)
	old := raft.HardState{Term: 3, Vote: "n1", Voter: true}
	if err := l.SaveHard(old); err != nil {
		t.Fatal(err)
	}
	var left []*memfs.FS
	fsys.SetHook(func(op memfs.Op) memfs.Action {
		if op.Kind.Mutates() {
			left = append(left, killed(fsys), powerLoss(fsys))
		}
		return memfs.Proceed
	})
	g, err := l.Found(0xabc, meta.Owner{Group: "g", Self: "n0", Members: []raft.NodeID{"n0"}})
	fsys.SetHook(nil)
	if err != nil {
		t.Fatal(err)
	}
	between, founder := old, raft.HardState{Term: 4, Vote: "n0", Voter: true, Founding: true, Generation: g}
	between.Generation = g
	seen := map[raft.HardState]bool{}
	for _, fsys := range append(left, powerLoss(fsys)) {
		l, r := open(t, fsys, options())
		seen[r.HardState] = true
		if r.Last != 299 {
			t.Errorf("%+v", r.Start)
		}
		closeLog(t, l)
	}
	if len(seen) != 3 || !seen[old] || !seen[between] || !seen[founder] {
		t.Errorf("%+v", seen)
	}
	closeLog(t, l)
	if saved, err := durable.ReadFile(fsys, root+"/"+meta.LogFile); !strings.Contains(string(saved), `"group":"g#1.abc"`) {
		t.Errorf("an older release would take this folder: %s, %v", saved, err)
	}
}

// TestIdentityWithACrashAtEveryStep: an empty node that joins a group never has a term without the group's id.
func TestIdentityWithACrashAtEveryStep(t *testing.T) {
	fsys := memfs.New()
	l, _ := open(t, fsys, options())
	joined := raft.HardState{Term: 3, Group: raft.Identity{ID: 77, Settled: true}}
	var left []*memfs.FS
	fsys.SetHook(func(op memfs.Op) memfs.Action {
		if op.Kind.Mutates() {
			left = append(left, killed(fsys), powerLoss(fsys))
		}
		return memfs.Proceed
	})
	err := l.SaveHard(joined)
	fsys.SetHook(nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, fsys := range left {
		l, r := open(t, fsys, options())
		if r.Term != 0 && r.HardState != joined {
			t.Errorf("%#v", r.HardState)
		}
		closeLog(t, l)
	}
	closeLog(t, l)

	if err := meta.WriteHard(fsys, root, raft.HardState{Term: 4}); err != nil { // as version 0.3.0 does
		t.Fatal(err)
	}
	l, r := open(t, fsys, options())
	if r.Group != (raft.Identity{ID: 77}) {
		t.Errorf("after an older release: %#v", r.Group)
	}
	closeLog(t, l)
}
