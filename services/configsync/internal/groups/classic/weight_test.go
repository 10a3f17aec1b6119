package classic

import (
	"log/slog"
	"strings"
	"testing"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
)

func TestALongIDCountsByItsSize(t *testing.T) {
	ps := New(func(string) bool { return false }, slog.New(slog.DiscardHandler))
	id, r := strings.Repeat("i", 1024), ps.addStream()
	report := &configsyncv1.PullerReport{Group: "G", Pullers: []*configsyncv1.Puller{{ClientId: id}}}
	if err := ps.applyReport(r, report, 0); err != nil {
		t.Fatal(err)
	}
	g, key := ps.groups["G"], lockKey{"T", 0}
	ps.setLock(g, key, "short", "", 1)
	if ps.setLock(g, key, id, "", 1); ps.memberQuotaUsed != 5 || ps.lockQuotaUsed != 5 {
		t.Errorf("it counts as %d members and %d locks, want 5", ps.memberQuotaUsed, ps.lockQuotaUsed)
	}
	ps.unlock(g, key)
	if ps.removeStream(r, 0); ps.memberQuotaUsed != 0 || ps.lockQuotaUsed != 0 {
		t.Errorf("%d members and %d locks are left", ps.memberQuotaUsed, ps.lockQuotaUsed)
	}
}

func TestTheNotesForASlowProxyAreBoundedByTheirBytes(t *testing.T) {
	ps := New(func(string) bool { return false }, slog.New(slog.DiscardHandler))
	from, slow, note := ps.addStream(), ps.addStream(), &configsyncv1.ClientNote{Content: make([]byte, 4<<20)}
	for range cap(slow.clientNotes) {
		ps.forwardClientNote(from, note)
	}
	if want := maxNoteBytes / len(note.GetContent()); len(slow.clientNotes) != want {
		t.Errorf("%d notes wait, want %d", len(slow.clientNotes), want)
	}
}
