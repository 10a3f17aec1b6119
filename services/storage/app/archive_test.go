package app

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/bucket"
	"github.com/tandemlog/tandem/services/internal/archive/object"
	"github.com/tandemlog/tandem/services/internal/archive/remote"
)

func archivesTo(dir string) func(*Config) {
	return func(c *Config) { c.Archive.URL, c.Archive.Interval = dir, 100*time.Millisecond }
}

// awaitArchived waits until the archive has the master's log, and a point of its epoch.
func (n *node) awaitArchived() *storagev1.StatusResponse {
	n.t.Helper()
	end := n.end64()
	return n.await("the upload", func(s *storagev1.StatusResponse) bool {
		a := s.GetArchive()
		return a.GetLeads() && a.GetCompleteOffset() >= end && a.GetFailure() == nil &&
			a.GetNewestPoint().AsTime().After(s.GetStartedAt().AsTime().Add(-time.Millisecond))
	})
}

// restored returns the newest point of the archive in a folder, and the log from its first offset on.
func restored(t *testing.T, dir string) (archive.Name, object.Point, []byte) {
	t.Helper()
	ok := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx := t.Context()
	b, err := bucket.Open(bucket.Config{URL: dir})
	ok(err)
	logs, err := remote.Logs(ctx, b)
	if ok(err); len(logs) != 1 {
		t.Fatalf("the archive has the logs %v", logs)
	}
	objects := remote.New(b, logs[0])
	l, err := objects.ForRestore(ctx, 0, func(archive.Contents) int64 { return 0 })
	ok(err)
	history, err := l.History(0)
	ok(err)
	plan, err := l.Restore(history, archive.End)
	ok(err)
	var log []byte
	for _, piece := range plan.Pieces {
		data, err := objects.Read(ctx, piece.Object)
		if ok(err); piece.Object.Kind == archive.KindIndex {
			index, err := object.ParseIndex(piece.Object, data)
			ok(err)
			data, err = objects.ReadPart(ctx, index[0]) // These files are smaller than a part.
			ok(err)
		}
		log = append(log, data[piece.From-piece.Object.From:piece.To-piece.Object.From]...)
	}
	point, err := objects.ReadPoint(ctx, plan.Point)
	ok(err)
	return plan.Point, point, log
}

func TestAGroupArchivesThroughAChangeOfTheMaster(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	nodes := group(t, syncMaster, 1, archivesTo(dir), keeps(2))
	old, next := nodes[0].start(), nodes[1].start()
	old.awaitWritable().awaitSlaves(1)
	old.putLarge(14)
	for _, n := range nodes {
		n.awaitRetention(old.end64())
	}
	if _, err := next.promote(false); err != nil {
		t.Fatal(err)
	}
	next.awaitWritable().putLarge(1)
	if a := next.awaitArchived().GetArchive(); len(a.GetGaps()) > 0 || a.GetStartOffset() > 0 || a.GetUrl() != dir {
		t.Errorf("%v", a)
	}
	next.awaitMetric(14*60<<10, "storage_archive_size_bytes")
	name, point, log := restored(t, dir)
	first := next.status().GetWatermarks().GetFirstOffset()
	want := make([]byte, next.end64()-first)
	for at := int64(0); at < int64(len(want)); at += point.FileSize {
		file := want[at:min(at+point.FileSize, int64(len(want)))]
		if err := (archivedNode{next.app}).ReadAt(t.Context(), file, first+at); err != nil {
			t.Fatal(err)
		}
	}
	for _, file := range []string{"topics.json", "subscriptionGroup.json", "consumerOffset.json", "delayOffset.json"} {
		if !json.Valid(point.Tables[file]) {
			t.Errorf("without config sync, %s is %q", file, point.Tables[file])
		}
	}
	if name.From+int64(len(log)) != next.end64() || !bytes.HasSuffix(log, want) || name.From > 0 && len(point.Starts) != 1 {
		t.Errorf("%d bytes are restored from %d on, with the starts %v", len(log), name.From, point.Starts)
	}
}

func TestAFolderThatIsNotMountedHoldsTheFiles(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "mount")
	move := func(from, to string) {
		if err := os.Rename(from, to); err != nil {
			t.Fatal(err)
		}
	}
	mkdir := func() {
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	mkdir()
	n := alone(t, archivesTo(dir), keeps(2)).start().awaitWritable()
	n.awaitArchived()
	n.halt()
	move(dir, dir+".away")
	mkdir()
	n.start().awaitWritable().putLarge(14)
	s := n.await("the reasons", func(s *storagev1.StatusResponse) bool {
		return s.GetRetention().GetReason() == "ARCHIVE_LACKS" && s.GetArchive().GetFailure().GetReason() == "ARCHIVE_NO_BUCKET"
	})
	if s.GetWatermarks().GetFirstOffset() != 0 || strings.Count(n.log.String(), "is not mounted") != 1 {
		t.Errorf("%v", s)
	}
	if err := os.Remove(dir); err != nil {
		t.Fatal(err)
	}
	move(dir+".away", dir)
	n.awaitRetention(n.end64())
}

func TestAMasterThatArchivesNeverResumesItsEpoch(t *testing.T) {
	t.Parallel()
	for name, nodes := range map[string][]*node{
		"alone": {alone(t)}, "async": group(t, asyncMaster, 1), "sync": group(t, syncMaster, 2),
	} {
		for _, n := range nodes {
			n.start()
		}
		m := nodes[0].awaitWritable()
		m.put([]byte("m"))
		restart := func() int64 {
			m.halt()
			return m.start().awaitWritable().status().GetPromisedEpoch()
		}
		before := m.status().GetPromisedEpoch()
		if got := restart(); got != before || m.status().GetArchive() != nil {
			t.Errorf("%s without an archive: epoch %d after %d", name, got, before)
		}
		m.change(archivesTo(t.TempDir()))
		if got := restart(); got <= before {
			t.Errorf("%s: epoch %d after %d", name, got, before)
		}
	}
}
