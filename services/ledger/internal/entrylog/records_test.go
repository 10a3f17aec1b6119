package entrylog_test

import (
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/testkit/testmark"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
	"github.com/tandemlog/tandem/services/ledger/internal/entrylog/entry"
	"github.com/tandemlog/tandem/services/ledger/internal/entrylog/meta"
)

func recordAt(i raft.Index, term raft.Term) *raft.Record {
	return &raft.Record{At: raft.Mark{Index: i, Term: term}, Members: []raft.Member{{ID: "n0", Key: raft.Key(i), Voter: true}}}
}

func recordEntry(r *raft.Record) []raft.Entry {
	p := entry.New(entry.RecordChannel, entry.EncodeRecord(r))
	return []raft.Entry{{Index: r.At.Index, Term: r.At.Term, Kind: raft.Members, Size: len(p), Payload: p, Record: r}}
}

// TestRecordsAtEveryCrash: a start finds the records of exactly the entries that it finds, and the one of the base.
func TestRecordsAtEveryCrash(t *testing.T) {
	testmark.Sequential(t)
	fsys, o := memfs.New(), options()
	o.Owner = &meta.Owner{Group: "g", Self: "n0", Members: []raft.NodeID{"n0", "n1", "n2"}}
	var left []*memfs.FS
	fsys.SetHook(func(op memfs.Op) memfs.Action {
		if op.Kind.Mutates() {
			left = append(left, killed(fsys), powerLoss(fsys))
		}
		return memfs.Proceed
	})
	l, _ := open(t, fsys, o)
	purged, atBase, ofReset := recordAt(3, 1), recordAt(4, 1), recordAt(7, 2)
	if err := errors.Join(
		l.SaveHard(raft.HardState{Term: 3, Voter: true}), l.Append(made(0, 3, 1)), l.Append(recordEntry(purged)),
		l.Append(recordEntry(atBase)), l.Append(recordEntry(recordAt(5, 1))), l.Sync(), l.Checkpoint(4),
		l.Truncate(truncateTo(4, 1)), l.Append(made(5, 30, 2)), l.Append(recordEntry(recordAt(35, 2))), l.Sync(),
		l.Purge(20, 0), l.Truncate(consensus.Truncation{Last: 99, Term: 3, Reset: true, Record: ofReset}),
	); err != nil {
		t.Fatal(err)
	}
	fsys.SetHook(nil)
	closeLog(t, l)
	for i, fsys := range append(left, fsys) {
		l, r := open(t, fsys, o)
		want := map[raft.Index][]*raft.Record{20: {atBase}, 99: {ofReset}}[r.Base.Index]
		for _, e := range contents(t, l) {
			if e.Record != nil {
				want = append(want, e.Record)
			}
		}
		if !reflect.DeepEqual(r.Records, want) {
			t.Errorf("crash %d, entries %d to %d: records %v, want %v", i, l.First(), l.Last(), r.Records, want)
		}
		closeLog(t, l)
		if saved, _ := durable.ReadFile(fsys, root+"/"+meta.LogFile); want != nil && !strings.Contains(string(saved), "g+members") {
			t.Errorf("crash %d: an older release would take this folder: %s", i, saved)
		}
	}
	founders := o.Owner.Members
	o.Owner = &meta.Owner{Group: "g", Self: "n0", Members: []raft.NodeID{"n0"}} // `peers` was edited
	for range 2 {
		l, r := open(t, fsys, o)
		if err := l.SaveHard(raft.HardState{Term: 4, Voter: true}); err != nil || !slices.Equal(r.Founders, founders) {
			t.Errorf("founders %v, %v", r.Founders, err)
		}
		closeLog(t, l)
	}
}
