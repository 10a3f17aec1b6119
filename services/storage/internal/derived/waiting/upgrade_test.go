package waiting

import (
	"encoding/binary"
	"hash/crc32"
	"testing"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/storage/internal/derived"
)

// saveAs replaces the snapshot by the one that an older release would have written, and returns where the next start
// resumes.
func (w *world) saveAs(magic uint32) int64 {
	t, last := w.index.Table(), w.index.last
	w.must(w.index.Flush())
	parts := []any{snapshotHead{magic, uint32(len(t.lists)), t.files.salt, last, t.progress}}
	var pages []savedPage
	for _, q := range t.queues() {
		parts = append(parts, t.lists[q].last)
		for _, p := range t.lists[q].pages {
			pages = append(pages, p.savedPage)
		}
	}
	if magic != magicWithoutGroups {
		parts = append(parts, t.groups.appendTo(nil))
	}
	var b []byte
	for _, part := range append(parts, pages) {
		b, _ = binary.Append(b, binary.BigEndian, part)
	}
	name := w.index.files.dir + "/" + snapshotNames[0]
	w.must(durable.WriteFile(w.fs, name, binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b))))
	w.start(w.fs)
	var err error
	w.pos, err = w.index.Resume(w.t.Context(), derived.Records{Viewer: w, End: w.end})
	w.must(err)
	return w.pos
}

func TestTheSnapshotsOfOlderReleasesAreUsed(t *testing.T) {
	t.Parallel()
	for _, magic := range []uint32{magicWithoutGroups, magicWithoutOutcomes} {
		w := newWorld(t, 1)
		w.write(300)
		w.verify()
		if resumed := w.saveAs(magic); resumed != w.end() {
			t.Errorf("%x: resumes at %d of %d", magic, resumed, w.end())
		}
		w.verify()
	}
}

func TestASnapshotOfRelease4ThatCoversSerialsIsBuiltAgain(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	w.write(50)
	half := record.Draft{Topic: "T", Body: []byte("x"), Properties: []byte("TRAN_MSG\x01true\x02PGROUP\x01g")}
	_, err := w.rules.Divert(&half, w.now, record.Limits{})
	w.must(err)
	SetSerial(&half)
	w.append(half)
	w.put("TRAN_MSG=true PGROUP=g")
	w.verify()
	if resumed := w.saveAs(magicWithoutOutcomes); resumed != 0 {
		t.Errorf("resumes at %d", resumed)
	}
	w.verify()
}

// A master of version 0.4.0 computes the key without the serial, and ignores the third number of a transaction id.
func TestATransactionIDHasTheKeyOfRelease4(t *testing.T) {
	t.Parallel()
	const key, serial = 0x0102030405060708, 0xffff
	with := Ticket{Entry{Ref: Ref{Halves, 9}, Key: key ^ serial, Due: 5}, true, serial}
	without := Ticket{Entry: Entry{Ref: with.Ref, Key: key, Due: 5}}
	if with.Handle()[:32] != without.Handle()[:32] {
		t.Errorf("%s and %s", with.Handle(), without.Handle())
	}
	for _, ticket := range []Ticket{with, without} {
		if e, ok := ParseHandle(Halves, ticket.Handle()); !ok || e.Ref != ticket.Ref || e.Key != ticket.Key || e.Answer != ticket.Answer {
			t.Errorf("%+v is parsed as %+v", ticket, e)
		}
	}
}
