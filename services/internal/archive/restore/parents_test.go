package restore

import (
	"errors"
	"reflect"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/bucket/buckettest"
	"github.com/tandemlog/tandem/services/internal/archive/parents"
	"github.com/tandemlog/tandem/services/internal/archive/remote"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

func TestARestoredFolderNamesAllItsAncestors(t *testing.T) {
	parentsAfter := func(m *master, log, url string) []parents.Parent {
		t.Helper()
		fsys, objects := memfs.New(), len(m.bucket.Objects())
		o := m.options(fsys, 0)
		o.Log, o.URL = log, url
		_, err := Run(t.Context(), o)
		testkit.Must(t, err)
		data, _, err := durable.ReadChecked(fsys.CrashClone(memfs.OnlySynced), dir+"/"+parents.File)
		testkit.Must(t, err)
		list, err := parents.Parse(data)
		if testkit.Must(t, err); len(m.bucket.Objects()) != objects {
			t.Error("a restore has written to the bucket")
		}
		return list
	}
	parent := func(id uint64, url string, from, to int) parents.Parent {
		return parents.Parent{
			URL: url, Log: remote.Log{Cluster: "c", Broker: "a", ID: id}, Time: 120,
			History: epochs.History{{Epoch: 1, ID: id}},
			Range:   archive.Range{From: offsetOf(from), To: offsetOf(to)},
		}
	}
	first := usual(t)
	list := parentsAfter(first, "", "/old")
	if want := []parents.Parent{parent(1, "/old", 0, 4)}; !reflect.DeepEqual(list, want) {
		t.Errorf("the parents are %+v", list)
	}

	second := newMaster(t, first.bucket, "a", 2)
	second.write(second.name(archive.KindParents, 0, 0), parents.Encode(list))
	second.tail(8, 12)
	second.point(8, 12)
	const log = "0000000000000002"
	list = parentsAfter(second, log, "/new")
	if want := []parents.Parent{parent(1, "/new", 0, 4), parent(2, "/new", 4, 8)}; !reflect.DeepEqual(list, want) {
		t.Errorf("the parents of the second restore are %+v", list)
	}

	first.write(archive.Pin(second.epoch, offsetOf(4), time.Now().UnixMilli()), nil)
	first.write(archive.Pin(epochs.Key{Number: 1, ID: 3}, offsetOf(4), 0), nil)
	all, err := List(t.Context(), Source{Bucket: first.bucket})
	if testkit.Must(t, err); len(all[0].Pins) != 1 || all[0].Pins[0].Log != log || len(all[1].Parents) != 1 {
		t.Errorf("the list is %+v", all)
	}

	harms["changed"](second, second.key(archive.KindParents, 0))
	o := second.options(memfs.New(), 0)
	o.Log = log
	if _, err := Run(t.Context(), o); !errors.Is(err, parents.ErrDamaged) {
		t.Errorf("with a damaged list: %v", err)
	}
	_, err = parents.Unpin(t.Context(), second.bucket, 2, 0)
	testkit.Must(t, err)
	if _, err := Run(t.Context(), o); err != nil {
		t.Errorf("after the parents are given up: %v", err)
	}
}

func TestAnArchiveWithoutOlderMessagesIsNoParent(t *testing.T) {
	m, fsys := newMaster(t, buckettest.New(), "a", 1), memfs.New()
	m.write(m.name(archive.KindGap, 0, 4), nil)
	m.segment(4, 8)
	m.point(4, 8)
	m.restores(m.options(fsys, 0), 4, 8, 8)
	if _, err := fsys.Stat(dir + "/" + parents.File); err == nil {
		t.Error("the folder has a list of parents")
	}
}

func TestOlderMessagesCanBeGivenUp(t *testing.T) {
	m := usual(t)
	for _, skip := range []bool{false, true} {
		o := m.options(memfs.New(), 0)
		o.SkipOlder = skip
		r := m.restores(o, 4, 14, 12)
		if _, err := o.FS.Stat(dir + "/" + parents.File); (err != nil) != skip || r.NeedsArchive == skip {
			t.Errorf("SkipOlder is %t: %+v, %v", skip, r, err)
		}
	}
}
