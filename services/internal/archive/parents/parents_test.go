package parents

import (
	"bytes"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/bucket"
	"github.com/tandemlog/tandem/services/internal/archive/bucket/buckettest"
	"github.com/tandemlog/tandem/services/internal/archive/object"
	"github.com/tandemlog/tandem/services/internal/archive/remote"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

var (
	child      = remote.Log{Cluster: "east", Broker: "a", ID: 7}
	childEpoch = epochs.Key{Number: 1, ID: 7}
)

func example() Parent {
	return Parent{
		URL: "/mnt/archive", Log: remote.Log{Cluster: "east", Broker: "a", ID: 0xab},
		History: epochs.History{
			{Epoch: 1, ID: 0xab}, {Epoch: 3, ID: 0xcd, Start: 4096},
		},
		Range: archive.Range{To: 8192}, Time: 1700000000000,
	}
}

func TestTheExampleOfTheFormat(t *testing.T) {
	page, err := os.ReadFile("FORMAT.md")
	testkit.Must(t, err)
	_, text, _ := strings.Cut(string(page), "```json")
	text, _, _ = strings.Cut(strings.ReplaceAll(text, "\n", ""), "```")
	if got := string(Encode([]Parent{example()})); got != text+"\n" {
		t.Errorf("written as %s", got)
	}
	if got, err := Parse([]byte(text)); err != nil || !reflect.DeepEqual(got, []Parent{example()}) {
		t.Errorf("read as %+v, %v", got, err)
	}
	for old, changed := range map[string]string{
		`"version":1`: `"version":2`, `"from":0`: `"from":1`, `"to":8192`: `"to":0`, `"number":3`: `"number":1`,
		`"log":"0`: `"log":"x`, `"history"`: `"other"`, `]}`: ``,
	} {
		if _, err := Parse([]byte(strings.Replace(text, old, changed, 1))); !errors.Is(err, ErrDamaged) {
			t.Errorf("%s: %v", changed, err)
		}
	}
}

func TestExtend(t *testing.T) {
	for first, want := range map[int64][]archive.Range{
		0: nil, 4096: {{To: 4096}}, 8192: {{To: 8192}}, 12288: {{To: 8192}, {From: 8192, To: 12288}},
	} {
		var got []archive.Range
		for _, p := range Extend([]Parent{example()}, Parent{Log: child, Range: archive.Range{To: first}}) {
			got = append(got, p.Range)
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("a log from %d on has the parents %v", first, got)
		}
	}
}

func announce(t *testing.T, b bucket.Bucket, l remote.Log) {
	t.Helper()
	n := archive.Name{Kind: archive.KindEpoch, Epoch: epochs.Key{Number: 1, ID: l.ID}}
	_, _, err := remote.New(b, l).Write(t.Context(), n, nil)
	testkit.Must(t, err)
}

// node returns the Finder of a node, whose folder was restored if there is a list.
func node(t *testing.T, b bucket.Bucket, list ...Parent) *Finder {
	t.Helper()
	fsys := memfs.New()
	testkit.Must(t, durable.MkdirAll(fsys, "/node/tandem"))
	if len(list) > 0 {
		testkit.Must(t, durable.WriteChecked(fsys, "/node/"+File, Encode(list)))
	}
	f := NewFinder(b, bucket.Config{URL: "/own"}, fsys, "/node")
	t.Cleanup(f.Close)
	return f
}

func finds(t *testing.T, f *Finder, own remote.Log, want int) []Found {
	t.Helper()
	found, err := f.Find(t.Context(), own)
	if err != nil || len(found) != want {
		t.Fatalf("found %+v, %v; want %d parents", found, err, want)
	}
	return found
}

func TestAGroupLearnsOfItsParentPinsItAndGivesItUp(t *testing.T) {
	b, ctx, p := buckettest.New(), t.Context(), example()
	announce(t, b, p.Log)
	restored, slave := node(t, b, p), node(t, b)
	finds(t, restored, child, 1)
	finds(t, restored, p.Log, 0)
	if _, err := slave.Find(ctx, child); !errors.Is(err, ErrUnknown) {
		t.Fatalf("before the archive has begun: %v", err)
	}
	for now := range int64(2) {
		testkit.Must(t, restored.Publish(ctx, child, childEpoch, now))
	}
	found := finds(t, slave, child, 1)[0]
	for _, step := range [][2]int64{{5, 5}, {renewAfter, 5}, {renewAfter + 5, renewAfter + 5}} {
		testkit.Must(t, found.Pin(ctx, childEpoch, step[0]))
		if pins, _ := Pins(ctx, found.Archive); len(pins) != 1 || pins[0].Time != step[1] || pins[0].To != p.To {
			t.Fatalf("at %d the pins are %v", step[0], pins)
		}
	}
	testkit.Must(t, found.Pin(ctx, epochs.Key{Number: 1, ID: 8}, 0))
	if u, err := Unpin(ctx, b, child.ID, 0); err != nil || !u.Detached || len(u.From) != 1 {
		t.Fatalf("%+v, %v", u, err)
	}
	testkit.Must(t, restored.Publish(ctx, child, childEpoch, 9))
	finds(t, restored, child, 0)
	if pins, _ := Pins(ctx, found.Archive); len(pins) != 1 || pins[0].Epoch.ID != 8 {
		t.Errorf("the pins are %v, want only the other group's", pins)
	}
}

func TestAParentAtAnotherAddress(t *testing.T) {
	own, ctx, p := buckettest.New(), t.Context(), example()
	p.URL = t.TempDir()
	other, err := bucket.Open(bucket.Config{URL: p.URL})
	testkit.Must(t, err)
	announce(t, other, p.Log)
	found := finds(t, node(t, own, p), child, 1)[0]
	testkit.Must(t, found.Pin(ctx, childEpoch, 1))
	if pins, _ := Pins(ctx, remote.New(other, p.Log)); len(pins) != 1 || len(own.Objects()) > 0 {
		t.Errorf("the pins are %v", pins)
	}

	testkit.Must(t, os.RemoveAll(filepath.Join(p.URL, "east")))
	testkit.Must(t, found.Pin(ctx, childEpoch, 1))
	if logs, _ := remote.Logs(ctx, other, "", ""); len(logs) > 0 {
		t.Errorf("a pin has brought the deleted %v back", logs)
	}

	p.URL = t.TempDir()
	if err := finds(t, node(t, own, p), child, 1)[0].Pin(ctx, childEpoch, 1); !errors.Is(err, bucket.ErrNoBucket) {
		t.Errorf("a folder that is not mounted: %v", err)
	}
}

func TestANodeGoesByItsOwnListIfTheArchivesIsCold(t *testing.T) {
	b := buckettest.New()
	f := node(t, b, example())
	testkit.Must(t, f.Publish(t.Context(), child, childEpoch, 1))
	b.Refuse(buckettest.Get, bucket.ErrCold, slices.Collect(maps.Keys(b.Objects()))...)
	announce(t, b, child)
	announce(t, b, example().Log)
	finds(t, f, child, 1)
	if _, err := node(t, b).Find(t.Context(), child); !errors.Is(err, bucket.ErrCold) {
		t.Errorf("a node without a list gets %v", err)
	}
}

// upload gives a log an epoch, and a tail or a segment with the record of an origin.
func upload(t *testing.T, b bucket.Bucket, id uint64, kind archive.Kind, o Origin, time int64) {
	t.Helper()
	a := remote.New(b, remote.Log{Cluster: child.Cluster, Broker: child.Broker, ID: id})
	n := archive.Name{Kind: archive.KindEpoch, Epoch: epochs.Key{Number: 1, ID: id}, Time: time}
	_, _, err := a.Write(t.Context(), n, object.EncodeHistory(epochs.History{n.Epoch.EntryAt(0)}))
	testkit.Must(t, err)
	data := record.Append(nil, &record.Draft{Topic: "T"}, false)
	record.Stamp(data, 0, o.Offset, o.StoreTime)
	n.Kind, n.Range = kind, archive.Range{From: o.Offset, To: o.Offset + int64(len(data))}
	if kind == archive.KindTail {
		_, _, err = a.Write(t.Context(), n, data)
	} else {
		keep := func(string) int64 { return 1 }
		_, err = a.WriteSegment(t.Context(), n, bytes.NewReader(data), keep, new(object.Buffers))
	}
	testkit.Must(t, err)
}

func TestTheParentOfABackupIsFoundByItsFirstRecord(t *testing.T) {
	for _, kind := range []archive.Kind{archive.KindTail, archive.KindIndex} {
		b, origin := buckettest.New(), Origin{Offset: 4096, StoreTime: 77}
		f := node(t, b)
		testkit.Must(t, durable.WriteChecked(f.fs, f.originFile, origin.Encode()))
		upload(t, b, 1, kind, Origin{Offset: 4096, StoreTime: 76}, 100)
		upload(t, b, child.ID, kind, origin, 400)
		testkit.Must(t, f.Publish(t.Context(), child, childEpoch, 1))
		finds(t, f, child, 0)

		upload(t, b, 2, kind, origin, 300) // This log was restored from the same backup.
		upload(t, b, 3, kind, origin, 200)
		testkit.Must(t, f.Publish(t.Context(), child, childEpoch, 1))
		if p := finds(t, node(t, b), child, 1)[0]; p.Log.ID != 3 || p.To != origin.Offset {
			t.Errorf("the parent is %+v", p.Parent)
		}
	}
}
