package statefile

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

func TestOwner(t *testing.T) {
	a, b := BrokerGroup{"c", "a"}, BrokerGroup{"c", "b"}
	disk := memfs.New()
	if err := durable.MkdirAll(disk, "root"); err != nil {
		t.Fatal(err)
	}
	check := func(who BrokerGroup, want error) {
		t.Helper()
		if err := New(disk, "root").CheckOwner(who); !errors.Is(err, want) {
			t.Errorf("%v: %v, want %v", who, err, want)
		}
	}
	adopt := func(who, want BrokerGroup) {
		t.Helper()
		if was, err := ReassignFolder(disk, "root", who); err != nil || was != want {
			t.Errorf("adopted by %v: was %v's, %v; want %v", who, was, err, want)
		}
	}
	check(a, nil)
	adopt(a, BrokerGroup{})
	f := opened(t, disk) // of a version that did not save the names
	check(a, nil)
	adopt(a, BrokerGroup{})
	l := sampleLineage()
	l.Cluster, l.BrokerName = a.Cluster, a.Name
	if err := f.WriteLineage(l); err != nil {
		t.Fatal(err)
	}
	check(a, nil)
	check(b, ErrOtherBroker)
	full(disk, true)
	if _, err := ReassignFolder(disk, "root", b); !errors.Is(err, vfs.ErrNoSpace) {
		t.Errorf("adopted on a full disk: %v", err)
	}
	full(disk, false)
	check(b, ErrOtherBroker)
	adopt(b, a)
	check(a, ErrOtherBroker)
	check(b, nil)
	adopt(b, b)
	if got, _, _, err := New(disk, "root").ReadLineage(); err != nil || got.Promised != l.Promised || got.Role != l.Role || got.DurableEnd != l.DurableEnd {
		t.Errorf("%+v is kept of %+v, %v", got, l, err)
	}

	// The backup, which still says a, neither refuses nor becomes the newest: what a start makes of a backup would be lost.
	file, err := disk.OpenFile("root/tandem/lineage", os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := file.WriteAt([]byte("rotten"), 40); err != nil {
		t.Fatal(err)
	}
	if err := file.Close(); err != nil {
		t.Fatal(err)
	}
	check(b, nil)
	adopt(b, BrokerGroup{})
	if got, _, backup, err := New(disk, "root").ReadLineage(); err != nil || !backup || got.BrokerName != a.Name {
		t.Errorf("%+v, backup %t, %v", got, backup, err)
	}
}

// A lineage that a later version has written is refused before the start changes anything, and not called broken.
func TestOwnerOfALaterVersion(t *testing.T) {
	disk := memfs.New()
	if err := errors.Join(durable.MkdirAll(disk, "root/tandem"), durable.WriteChecked(disk, "root/tandem/lineage", []byte("lineage 99\nnew 1\n"))); err != nil {
		t.Fatal(err)
	}
	err := New(disk, "root").CheckOwner(BrokerGroup{"c", "a"})
	if !errors.Is(err, epoch.ErrBadLineage) || !strings.Contains(err.Error(), "run the version that wrote it") || strings.Contains(err.Error(), "empty folder") {
		t.Errorf("%v", err)
	}
}
