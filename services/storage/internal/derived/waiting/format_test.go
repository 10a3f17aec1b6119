package waiting

import (
	"encoding/binary"
	"encoding/hex"
	"hash/crc32"
	"os"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

func example(t testing.TB) (w *world, snapshot []byte) {
	w = newWorld(t, 0)
	w.next[Timers] = 1
	w.put("TIMER_DELAY_MS=2500")
	w.verify()
	w.index.Table().files.salt = 7
	snapshot, _ = w.index.Table().snapshot(w.index.last)
	return w, snapshot
}

func TestFormatHasTheExamples(t *testing.T) {
	w, snapshot := example(t)
	page, err := os.ReadFile("FORMAT.md")
	w.must(err)
	for name, text := range map[string]string{
		"entry":  hex.EncodeToString(w.index.Table().files.appendEntry(nil, &w.open[0])),
		"handle": Ticket{Entry: w.open[0]}.Handle(), "snapshot": hex.EncodeToString(snapshot),
	} {
		if !strings.Contains(strings.Join(strings.Fields(string(page)), ""), name+text) {
			t.Errorf("FORMAT.md lacks: %s %s", name, text)
		}
	}
}

func FuzzSnapshot(f *testing.F) {
	w, snapshot := example(f)
	f.Add(snapshot[:len(snapshot)-crc32.Size])
	f.Fuzz(func(t *testing.T, b []byte) {
		table, _ := loadSnapshot(w.index.files, binary.BigEndian.AppendUint32(b[:len(b):len(b)], crc32.ChecksumIEEE(b)))
		if table == nil {
			return
		}
		if due, _ := table.Due(Deliver, Never-second, 1); len(due) > 0 {
			t.Errorf("%v from files with another salt", due)
		}
	})
}

func FuzzHandle(f *testing.F) {
	f.Add(Ticket{Entry: Entry{Ref: Ref{Timers, 9}, Key: 1, Due: 2}}.Handle())
	f.Add(Ticket{Entry{Key: 1}, true, 3}.Handle())
	f.Fuzz(func(t *testing.T, text string) {
		e, timer := ParseHandle(Timers, text)
		if _, half := ParseHandle(Halves, text); timer && half || e.QueueOffset < 0 {
			t.Errorf("%+v", e)
		}
	})
}

// Whatever is accepted as a waiting message is found by the index, and can be delivered to its topic.
func FuzzDivert(f *testing.F) {
	for _, props := range []string{
		"DELAY\x012\x02REAL_TOPIC\x01U", "TIMER_DELAY_SEC\x019\x02TIMER_OUT_MS\x011", "TRAN_MSG\x01TRUE\x02PGROUP\x01g",
	} {
		f.Add([]byte(props))
	}
	f.Fuzz(func(t *testing.T, props []byte) {
		w, d := newWorld(t, 0), record.Draft{Topic: "T", QueueID: 3, Body: []byte("x"), Properties: props}
		if (record.Limits{}).Validate(&d) != nil {
			return
		}
		if waits, err := w.rules.Divert(&d, w.now, record.Limits{}); !waits || err != nil {
			return
		}
		w.append(d)
		w.verify()
		r := Record{w.open[0], &record.View{}}
		w.must(record.Decode(w.log, r.View))
		if d, err := r.Delivered(); err != nil || d.Topic != "T" || d.QueueID != 3 ||
			!RequestsWait(props) || r.Entry.Due < w.now {
			t.Errorf("%+v, %+v: %v", r.Entry, d, err)
		}
	})
}
