package classic

import (
	"log/slog"
	"strings"
	"testing"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
)

func TestALongIDCountsByItsSize(t *testing.T) {
	ps := New(func(string) bool { return false }, slog.New(slog.DiscardHandler))
	id, r := strings.Repeat("i", 1024), ps.connect()
	report := &configsyncv1.PullerReport{Group: "G", Pullers: []*configsyncv1.Puller{{ClientId: id}}}
	if err := ps.report(r, report, 0); err != nil {
		t.Fatal(err)
	}
	g, key := ps.groups["G"], lockKey{"T", 0}
	ps.setLock(g, key, "short", "", 1)
	if ps.setLock(g, key, id, "", 1); ps.count != 5 || ps.locks != 5 {
		t.Errorf("it counts as %d members and %d locks, want 5", ps.count, ps.locks)
	}
	ps.unlock(g, key)
	if ps.disconnect(r, 0); ps.count != 0 || ps.locks != 0 {
		t.Errorf("%d members and %d locks are left", ps.count, ps.locks)
	}
}

func TestTheNotesForASlowProxyAreBoundedByTheirBytes(t *testing.T) {
	ps := New(func(string) bool { return false }, slog.New(slog.DiscardHandler))
	from, slow, note := ps.connect(), ps.connect(), &configsyncv1.ClientNote{Content: make([]byte, 4<<20)}
	for range cap(slow.notes) {
		ps.pass(from, note)
	}
	if want := maxNoteBytes / len(note.GetContent()); len(slow.notes) != want {
		t.Errorf("%d notes wait, want %d", len(slow.notes), want)
	}
}
