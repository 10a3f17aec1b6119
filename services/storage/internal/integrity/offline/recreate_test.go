package offline_test

import (
	"net/netip"
	"os"
	"testing"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog"
	"github.com/tandemlog/tandem/services/storage/internal/derived"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue"
	"github.com/tandemlog/tandem/services/storage/internal/integrity/check"
)

// remade is an open store whose topic had 100 messages, in two files of the log, before it was deleted.
type remade struct {
	t      *testing.T
	fsys   *memfs.FS
	log    *commitlog.Log
	queues *queue.Set
	d      *derived.Dispatcher
}

func newRemade(t *testing.T) *remade {
	s := &remade{t: t}
	s.fsys, s.log = slave(t, func(int) int { return 0 })
	var err error
	s.queues, err = queue.Open(s.fsys, "/s", queue.Options{
		FileSize: 40 * queue.UnitSize, Deleted: func(string) (bool, bool) { return true, true },
	})
	testkit.Must(t, err)
	s.d, err = derived.New(derived.Options{}, s.log, s.queues)
	testkit.Must(t, err)
	s.put(100)
	s.dispatch()
	return s
}

// put appends count messages from queue offset 0 on.
func (s *remade) put(count int) {
	host, cursor := netip.MustParseAddrPort("10.0.0.1:10911"), commitlog.NewCursor(0)
	for range count {
		rec := record.Append(nil, &record.Draft{Topic: "T", BornHost: host, StoreHost: host, Body: []byte("b")}, true)
		_, err := s.log.Append(&commitlog.Batch{Records: [][]byte{rec}, Cursor: cursor})
		testkit.Must(s.t, err)
	}
}

func (s *remade) dispatch() {
	testkit.Must(s.t, s.d.CatchUp(s.t.Context(), s.log.End()))
	testkit.Must(s.t, s.queues.Flush())
}

func (s *remade) scrub(from, to int64) (found []check.Finding) {
	scrubber, err := check.NewScrubber(s.log, s.queues, s.queues.Dispatched, record.DelayLevels{}, nil)
	testkit.Must(s.t, err)
	_, err = scrubber.Run(s.t.Context(), check.ScrubOptions{
		From: from, To: to, OnFinding: func(f check.Finding) error { found = append(found, f); return nil },
	})
	testkit.Must(s.t, err)
	return found
}

func TestAStoreWithARecreatedTopicIsSound(t *testing.T) {
	for _, count := range []int{3, 130} {
		s := newRemade(t)
		before := s.fsys.CrashClone(memfs.All)
		s.put(count)
		var crashes []*memfs.FS
		s.fsys.SetHook(func(op memfs.Op) memfs.Action {
			if op.Kind.Mutates() {
				crashes = append(crashes, s.fsys.CrashClone(memfs.All))
			}
			return memfs.Proceed
		})
		s.dispatch()
		s.fsys.SetHook(nil)
		for i, left := range crashes {
			if r, found := inspect(t, left, "/s"); r.DamageCount > 0 {
				t.Errorf("%d new messages, crash %d: %+v", count, i, found)
			}
		}
		for _, span := range [][2]int64{{0, 0}, {0, fileSize}, {fileSize, 0}} {
			if found := s.scrub(span[0], span[1]); len(found) > 0 {
				t.Errorf("%d new messages, scrub of %v: %+v", count, span, found)
			}
		}
		testkit.Must(t, s.queues.Close())
		testkit.Must(t, s.log.Close(true))
		sound := func(whose string) {
			r, found := inspect(t, s.fsys, "/s")
			if r.DamageCount > 0 || r.UnitsCompared != int64(count) || r.UndispatchedRecords > 0 || len(found) > 1 {
				t.Errorf("%d new messages, folder of %s: %+v: %+v", count, whose, r, found)
			}
		}
		sound("Tandem")
		testkit.Must(t, s.fsys.Remove("/s/tandem/recreated"))
		old, err := durable.ReadFile(before, "/s/tandem/queues")
		testkit.Must(t, err)
		testkit.Must(t, durable.WriteFile(s.fsys, "/s/tandem/queues", old))
		sound("a broker that got it from Tandem")
		testkit.Must(t, s.fsys.RemoveAll("/s/tandem"))
		sound("a broker")
	}
}

// A repair writes the units that a scrub reports: these must be the new ones.
func TestLostUnitsOfARecreatedTopic(t *testing.T) {
	s := newRemade(t)
	begin := s.log.End()
	s.put(3)
	s.dispatch()
	f, err := s.fsys.OpenFile("/s/consumequeue/T/0/00000000000000000000", os.O_RDWR, 0)
	testkit.Must(t, err)
	_, err = f.WriteAt(make([]byte, 2*queue.UnitSize), 0)
	testkit.Must(t, err)
	testkit.Must(t, f.Close())
	if found := s.scrub(0, 0); len(found) != 2 || found[0].Offset != begin || found[0].Kind != check.UnitMissing {
		t.Errorf("scrub: %+v", found)
	}
	if r, found := inspect(t, s.fsys.CrashClone(memfs.All), "/s"); r.DamageCount != 2 {
		t.Errorf("check: %+v", found)
	}
}
