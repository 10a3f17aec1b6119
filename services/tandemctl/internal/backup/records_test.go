package backup

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"
	"testing"
	"testing/iotest"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

const testFileSize = 1024

// soundLog returns a file with four records and a filler, and a second one with two records.
func soundLog() (log []byte, offsets []int64) {
	for i := range 6 {
		if i == 4 {
			log = record.AppendBlank(log, int32(testFileSize-len(log)))
			log = append(log, make([]byte, testFileSize-len(log))...)
		}
		at := int64(len(log))
		log, offsets = record.Append(log, &record.Draft{Topic: "T", Body: make([]byte, 100)}, true), append(offsets, at)
		record.Stamp(log[at:], int64(i), at, 1)
	}
	return log, offsets
}

// replica is a node whose log has records.
type replica struct {
	*node
	log []byte
}

func damagedAt(offsets ...int64) replica {
	log, _ := soundLog()
	for _, offset := range offsets {
		log[offset] ^= 1
	}
	return replica{newNode(), log}
}

func (r replica) Status(context.Context) (*client.NodeStatus, error) {
	marks := &storagev1.Watermarks{DispatchedOffset: int64(len(r.log))}
	return &client.NodeStatus{FileSize: testFileSize, Epochs: r.epochs, Watermarks: marks}, nil
}

func (r replica) Range(_ context.Context, from, to int64, w io.Writer) (int64, error) {
	return io.Copy(w, iotest.OneByteReader(bytes.NewReader(r.log[from:to])))
}

func TestDamageIsTakenFromAnotherNode(t *testing.T) {
	sound, offsets := soundLog()
	for _, within := range []int64{0, 2, 3, 5, 35, 150} { // the size, the magic, the offset and the body
		master := damagedAt(offsets[0]+within, offsets[3]+within, offsets[5]+within)
		others := []Storage{damagedAt(offsets[0] + within), damagedAt(offsets[1] + within)}
		var b bytes.Buffer
		m, err := Write(t.Context(), &b, Source{Master: master, Tables: master, Log: master, Others: others})
		if err != nil || m.Replaced.Count != 3 || !slices.Contains(master.calls, "scrub") {
			t.Fatalf("byte %d: %+v, %v, after the calls %v", within, m, err, master.calls)
		}
		if !bytes.Contains(b.Bytes(), sound[:testFileSize]) || !bytes.Contains(b.Bytes(), sound[testFileSize:]) {
			t.Errorf("byte %d: the backup lacks the sound log", within)
		}
		if m, err := Check(&b); err != nil || m.Damaged.Count > 0 {
			t.Errorf("byte %d: the check gives %+v, %v", within, m, err)
		}
	}
}

func TestDamageWithoutASoundCopyIsNamed(t *testing.T) {
	_, offsets := soundLog()
	master, unrelated := damagedAt(offsets[1]+2, offsets[5]+150), damagedAt()
	unrelated.epochs = []*storagev1.Epoch{{Id: 9}}
	s := Source{Master: master, Tables: master, Log: master, Others: []Storage{unrelated}}
	if _, err := Write(t.Context(), io.Discard, s); !errors.Is(err, ErrLogDamaged) {
		t.Fatalf("without AllowDamage: %v", err)
	}
	namesBoth := func(m *Manifest, err error) {
		t.Helper()
		if err != nil || !slices.Equal(m.Damaged.Offsets, []int64{offsets[1], offsets[5]}) {
			t.Fatalf("%+v, %v", m, err)
		}
	}
	var b bytes.Buffer
	s.AllowDamage = true
	namesBoth(Write(t.Context(), &b, s))
	namesBoth(Check(bytes.NewReader(b.Bytes())))
	namesBoth(Restore(&b, t.TempDir(), false))
}

// FuzzRecordChecker checks that accepted damage changes no byte, however the file is divided.
func FuzzRecordChecker(f *testing.F) {
	f.Add(damagedAt(2, 400).log[:testFileSize], uint8(7))
	f.Fuzz(func(t *testing.T, file []byte, piece uint8) {
		var out bytes.Buffer
		m := &Manifest{End: int64(len(file)), FileSize: max(testFileSize, int64(len(file)))}
		c := m.checker(0, &out, func(int64) bool { return true })
		for data := range slices.Chunk(file, int(piece)+1) {
			if _, err := c.Write(data); err != nil {
				t.Fatal(err)
			}
		}
		if !bytes.Equal(out.Bytes(), file) {
			t.Errorf("%d of %d bytes were passed on", out.Len(), len(file))
		}
	})
}
