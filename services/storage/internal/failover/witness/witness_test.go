package witness

import (
	"errors"
	"log/slog"
	"os"
	"reflect"
	"strconv"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

const file = "/w/tandem/witness/a.record"

var first = epochs.Entry{Epoch: 1, ID: 0xa1}

// rig is a Keeper and the pair "a" that calls it.
type rig struct {
	*Service
	t    *testing.T
	disk *memfs.FS
}

func open(t *testing.T, disk *memfs.FS) rig {
	t.Helper()
	k, err := Open(Options{FS: disk, Root: "/w", Cluster: "c", BrokerName: "own", Log: slog.New(slog.DiscardHandler)})
	r := rig{k, t, disk}
	r.must(err)
	return r
}

func (r rig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func request(action epoch.WitnessAction, id uint64, number int64, nodes ...int64) epoch.WitnessRequest {
	return epoch.WitnessRequest{Cluster: "c", BrokerName: "a", Action: action, Record: epoch.WitnessRecord{
		ID: id, FirstEpoch: first, Epoch: epochs.Key{Number: 1, ID: first.ID}, Seq: number, InSync: nodes,
	}}
}

func (r rig) ask(req epoch.WitnessRequest) epoch.WitnessRecord {
	r.t.Helper()
	a, err := r.Consult(r.t.Context(), req)
	r.must(err)
	return a.Record
}

func (r rig) look() epoch.WitnessRecord { return r.ask(request(epoch.WitnessRead, 0, 0)) }

// withBoth returns a witness whose record has both nodes.
func withBoth(t *testing.T) (rig, epoch.WitnessRecord) {
	t.Helper()
	r := open(t, memfs.New())
	id := r.ask(request(epoch.WitnessRenew, 0, 0)).ID
	return r, r.ask(request(epoch.WitnessSave, id, 1, 0, 1))
}

func TestFormatExample(t *testing.T) {
	doc, err := os.ReadFile("FORMAT.md")
	r := open(t, memfs.New())
	r.must(err)
	want := epoch.WitnessRecord{
		ID: 7, FirstEpoch: first, Epoch: epochs.Key{Number: 4, ID: 0xc4}, Seq: 2, InSync: []int64{0, 1}, SharedEnd: 900,
	}
	r.must(r.writeRecord("a", want))
	written, _, err := durable.ReadChecked(r.disk, file)
	r.must(err)
	if example := strings.Split(string(doc), "```\n")[1]; example != string(written)+"\n" {
		t.Errorf("FORMAT.md has %s, written is %s", example, written)
	}
	if pairs := open(t, r.disk).Pairs(); len(pairs) != 1 || !reflect.DeepEqual(pairs[0].Record, want) {
		t.Errorf("read back %+v", pairs)
	}
}

func TestAnAnswerSurvivesALossOfPower(t *testing.T) {
	r, both := withBoth(t)
	alone := r.ask(request(epoch.WitnessSave, both.ID, 2, 0))
	if got := open(t, r.disk.CrashClone(memfs.OnlySynced)).look(); len(alone.InSync) != 1 || !reflect.DeepEqual(got, alone) {
		t.Errorf("answered %+v, and found %+v", alone, got)
	}
}

// The backup of the file has both nodes, one of which lacks messages.
func TestAnOlderRecordIsNeverUsed(t *testing.T) {
	for name, harm := range map[string]func(*memfs.FS) error{
		"removed": func(disk *memfs.FS) error { return disk.Remove(file) },
		"cut": func(disk *memfs.FS) error {
			f, err := disk.OpenFile(file, os.O_RDWR, 0)
			if err != nil {
				return err
			}
			return errors.Join(f.Truncate(20), f.Close())
		},
	} {
		r, both := withBoth(t)
		r.ask(request(epoch.WitnessSave, both.ID, 2, 0))
		r.must(harm(r.disk))
		elect := request(epoch.WitnessElect, both.ID, 0)
		elect.NodeID, elect.Record.Epoch.Number = 1, 2
		if got := open(t, r.disk).ask(elect); got.ID != 0 {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestRefusalsNameTheirRemedy(t *testing.T) {
	r, both := withBoth(t)
	r.must(durable.WriteChecked(r.disk, r.recordPath("newer"), []byte(`{"version":2}`)))
	for says, change := range map[string]func(*epoch.WitnessRequest){
		"it has brokerClusterName c": func(q *epoch.WitnessRequest) { q.Cluster = "other" },
		"the pair's own brokerName":  func(q *epoch.WitnessRequest) { q.BrokerName = "own" },
		"remove " + file:             func(q *epoch.WitnessRequest) { q.Record.FirstEpoch.ID++ },
		"the version that wrote":     func(q *epoch.WitnessRequest) { q.BrokerName = "newer" },
		"broker_name":                func(q *epoch.WitnessRequest) { q.BrokerName = "../a" },
		"no pair can have led":       func(q *epoch.WitnessRequest) { q.Record.InSync = []int64{0, 1, 2} },
	} {
		q := request(epoch.WitnessSave, both.ID, 2, 0)
		change(&q)
		_, err := r.Consult(t.Context(), q)
		if e := errdefs.As(err); e == nil || !strings.Contains(err.Error()+e.Remedy, says) {
			t.Errorf("%v, want %q", err, says)
		}
	}
	if got := r.look(); !reflect.DeepEqual(got, both) {
		t.Errorf("a refusal has changed the record to %+v", got)
	}
}

func TestANameIsFreeOnceItsFileIsRemoved(t *testing.T) {
	r, _ := withBoth(t)
	r.must(r.disk.Remove(file))
	q := request(epoch.WitnessRenew, 0, 0)
	q.Record.FirstEpoch.ID++
	if got := r.ask(q); got.ID == 0 || got.FirstEpoch != q.Record.FirstEpoch {
		t.Errorf("the second pair gets %+v", got)
	}
}

func TestAFullDiskSavesNothing(t *testing.T) {
	r, both := withBoth(t)
	r.disk.SetQuota(r.disk.Used())
	save := request(epoch.WitnessSave, both.ID, 2, 0)
	for _, q := range []epoch.WitnessRequest{request(epoch.WitnessRead, both.ID, 0), save} {
		if _, err := r.Consult(t.Context(), q); !errors.Is(err, errDiskFull) {
			t.Errorf("action %d: %v", q.Action, err)
		}
	}
	r.disk.SetQuota(0)
	if before, after := r.look(), r.ask(save); len(before.InSync) != 2 || len(after.InSync) != 1 {
		t.Errorf("with space again: %+v, then %+v", before, after)
	}
}

// A write that fails may have reached the file. No answer may tell of it unless it has reached the disk.
func TestAFailedWriteIsNotAnswered(t *testing.T) {
	for failAt := 0; ; failAt++ {
		r, both := withBoth(t)
		left := failAt
		r.disk.SetHook(func(memfs.Op) memfs.Action {
			if left--; left == -1 {
				return memfs.FailAfter(vfs.ErrNoSpace)
			}
			return memfs.Proceed
		})
		_, err := r.Consult(t.Context(), request(epoch.WitnessSave, both.ID, 2, 0))
		r.disk.SetHook(nil)
		if left >= 0 {
			return
		}
		if got, found := r.look(), open(t, r.disk.CrashClone(memfs.OnlySynced)).look(); got.Seq > found.Seq {
			t.Errorf("operation %d fails (%v): it answers %+v, and its disk has %+v", failAt, err, got, found)
		}
	}
}

func TestTheNumberOfPairsIsBounded(t *testing.T) {
	r := open(t, memfs.New())
	q := request(epoch.WitnessRead, 0, 0)
	for i := range maxPairs {
		q.BrokerName = "b" + strconv.Itoa(i)
		r.ask(q)
	}
	if _, err := r.Consult(t.Context(), request(epoch.WitnessRead, 0, 0)); !errors.Is(err, errTooMany) {
		t.Error(err)
	}
}
