package app

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/services/storage/internal/tiered/archivedrange"
)

// archiveOldMessage gives laterTopic the message "old", which only the archive has, and then "new".
func (n *node) archiveOldMessage() *node {
	n.t.Helper()
	n.put([]byte("old"), later())
	n.putLarge(14)
	n.put([]byte("new"), later())
	n.awaitRetention(n.end64())
	return n
}

func (n *node) restartWithArchive(dir string) *node {
	n.t.Helper()
	n.halt()
	n.change(archivesTo(dir))
	return n.start().awaitWritable()
}

// readAt returns the status of a read of laterTopic, without a wait for the archive.
func (n *node) readAt(offset int64) storagev1.GetStatus {
	n.t.Helper()
	resp, err := n.message().GetMany(n.t.Context(),
		&storagev1.GetManyRequest{Reads: []*storagev1.GetRequest{{Topic: laterTopic, QueueOffset: offset}}})
	testkit.Must(n.t, err)
	return resp.GetResults()[0].GetStatus()
}

func readFailure(s *storagev1.StatusResponse) string {
	return s.GetPastFailure().GetReason() + s.GetArchive().GetReadFailure().GetReason()
}

// awaitHeldReader waits until the node says why the reader of "old" waits, and checks that "new" is served.
func (n *node) awaitHeldReader(reason string) {
	n.t.Helper()
	n.awaitEnd(n.end64())
	n.await(reason, func(s *storagev1.StatusResponse) bool { return readFailure(s) == reason })
	if old, recent := n.readAt(0), n.readAt(1); old != storagev1.GetStatus_GET_STATUS_ARCHIVE_PENDING ||
		recent != storagev1.GetStatus_GET_STATUS_FOUND {
		n.t.Fatalf("the readers get %v and %v", old, recent)
	}
}

// awaitPast waits until no reader waits, and checks the messages.
func (n *node) awaitPast(want ...string) {
	n.t.Helper()
	n.await("the end of the wait", func(s *storagev1.StatusResponse) bool {
		return readFailure(s) == "" && n.readAt(0) != storagev1.GetStatus_GET_STATUS_ARCHIVE_PENDING
	})
	n.wantBodies(laterTopic, want...)
}

func (n *node) giveUpPast(validateOnly bool) int64 {
	n.t.Helper()
	resp, err := n.admin().GiveUpArchivedPast(n.t.Context(),
		&storagev1.GiveUpArchivedPastRequest{ValidateOnly: validateOnly})
	testkit.Must(n.t, err)
	return resp.GetLogBytes()
}

// makeFolderOfRelease5 stops the node, and removes what that release has not written.
func (n *node) makeFolderOfRelease5() {
	n.t.Helper()
	n.halt()
	file := filepath.Join(n.cfg.StorePathRootDir, archivedrange.File)
	if err := errors.Join(n.fs.Remove(file), n.fs.RemoveAll(file+".bak")); err != nil {
		n.t.Fatal(err)
	}
}

// copyObjects makes each object appear at once, as a bucket does.
func copyObjects(t *testing.T, from, to string) {
	t.Helper()
	keys, err := fs.Glob(os.DirFS(from), "*/*/*/v1/*/*")
	for _, key := range keys {
		target := filepath.Join(to, key)
		err = errors.Join(err, os.MkdirAll(filepath.Dir(target), 0o700), os.Link(filepath.Join(from, key), target))
	}
	testkit.Must(t, err)
}

// deleteLog takes the objects of a log out of an archive, all at once.
func deleteLog(t *testing.T, dir string, s *storagev1.StatusResponse) {
	t.Helper()
	log := filepath.Join(dir, s.GetCluster(), s.GetBrokerName(), fmt.Sprintf("%016x", s.GetLogId()))
	if err := os.Rename(log, filepath.Join(t.TempDir(), "deleted")); err != nil {
		t.Fatal(err)
	}
}

func TestReadersWaitAtANewAddressUntilTheObjectsAreCopied(t *testing.T) {
	t.Parallel()
	for name, stop := range map[string]func(*node){
		"this release": (*node).halt, "release 5": (*node).makeFolderOfRelease5,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			from, to := t.TempDir(), t.TempDir()
			n := alone(t, archivesTo(from), keeps(2)).start().awaitWritable().archiveOldMessage()
			stop(n)
			n.change(archivesTo(to))
			n.start().awaitWritable().awaitHeldReader("ARCHIVE_OBJECT_MISSING")
			n.await("a point", func(s *storagev1.StatusResponse) bool { return s.GetArchive().GetNewestPoint() != nil })
			child := restored(t, to)
			child.change(archivesTo(to))
			child.start().awaitWritable().awaitHeldReader("ARCHIVE_OBJECT_MISSING")

			copyObjects(t, from, to)
			n.awaitPast("old", "new")
			child.awaitPast("old", "new")
			if lost := n.giveUpPast(false); lost != 0 {
				t.Errorf("%d bytes of a whole archive are given up", lost)
			}
		})
	}
}

func TestFollowersWithoutTheKeyKnowThePast(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	master := alone(t, archivesTo(dir), keeps(2)).start().awaitWritable()
	standby := follower(t, 1, master, keeps(2)).start()
	standby.awaitRetention(master.archiveOldMessage().end64())
	below := follower(t, 2, standby).start()
	below.awaitEnd(master.end64())
	below.awaitHeldReader("ARCHIVE_NEEDED")
	master.await("the standby's address", func(s *storagev1.StatusResponse) bool {
		return slices.Equal(s.GetArchive().GetFollowersWithoutUrl(), []string{standby.cfg.Listen})
	})
	master.halt()
	standby.halt()
	if _, err := standby.start().promote(true); err != nil {
		t.Fatal(err)
	}
	standby.awaitWritable().awaitHeldReader("ARCHIVE_NEEDED")
	if remedy := standby.status().GetPastFailure().GetRemedy(); !strings.Contains(remedy, dir) {
		t.Errorf("the remedy is %q", remedy)
	}
	standby.restartWithArchive(dir).awaitPast("old", "new")
}

func TestOnlyTheCommandTurnsAnArchiveOff(t *testing.T) {
	t.Parallel()
	n := alone(t, archivesTo(t.TempDir()), keeps(2)).start().awaitWritable().archiveOldMessage().restartWithArchive("")
	idle := follower(t, 1, n).start()
	idle.awaitEnd(n.end64())
	if n.giveUpPast(true) == 0 {
		t.Error("nothing would be given up")
	}
	n.awaitHeldReader("ARCHIVE_NEEDED")
	idle.awaitHeldReader("ARCHIVE_NEEDED")
	n.awaitMetric(1, "storage_archive_failing")
	n.giveUpPast(false)
	idle.awaitPast("new")
	n.restartWithArchive("").awaitPast("new")
	n.restartWithArchive(t.TempDir()).awaitPast("new")
}

func TestAnArchiveThatRelease5HasTurnedOffStaysGivenUp(t *testing.T) {
	t.Parallel()
	n := alone(t, archivesTo(t.TempDir()), keeps(2)).start().awaitWritable().archiveOldMessage()
	n.makeFolderOfRelease5()
	n.change(archivesTo(""))
	n.start().awaitWritable().awaitPast("new")
	n.restartWithArchive(t.TempDir()).awaitPast("new")
}

func TestAGroupWithFailoverNoticesAKeyThatTheUpgradeHasLost(t *testing.T) {
	t.Parallel()
	g := group(t, syncMaster, 2, archivesTo(t.TempDir()), keeps(2), func(c *Config) {
		c.HA.Failover, c.HA.FailoverTimeout = true, 8*time.Second
	})
	for _, n := range g {
		n.start()
	}
	for _, n := range g {
		n.await("failover", func(s *storagev1.StatusResponse) bool {
			return s.GetFailover().GetGroupReady() && s.GetFailover().GetObstacle() == ""
		})
	}
	end := g[0].archiveOldMessage().end64()
	lost, turnedOff := g[1], g[2]
	lost.awaitRetention(end)
	turnedOff.awaitRetention(end)
	lost.makeFolderOfRelease5()

	g[0].halt()
	g[0].change(archivesTo(""))
	g[0].start()
	turnedOff.await("the next epoch", func(s *storagev1.StatusResponse) bool {
		return slices.ContainsFunc(s.GetEpochs(), func(e *storagev1.Epoch) bool { return e.GetStartOffset() >= end })
	})
	turnedOff.makeFolderOfRelease5()
	g[0].halt()

	// Each node runs alone, so that it learns no note from another one.
	for n, want := range map[*node]string{lost: "ARCHIVE_NEEDED", turnedOff: ""} {
		n.change(archivesTo(""))
		if got := readFailure(n.start().status()); got != want {
			t.Errorf("node %d reports %q, want %q", n.cfg.BrokerID, got, want)
		}
		n.halt()
	}
}

func TestAnEmptiedBucketIsReportedWithoutARead(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	n := alone(t, archivesTo(dir), keeps(2)).start().awaitWritable().archiveOldMessage()
	status := n.awaitArchived()
	n.halt()
	deleteLog(t, dir, status)
	n.start().awaitWritable().awaitHeldReader("ARCHIVE_OBJECT_MISSING")
	if lost, want := n.giveUpPast(false), status.GetWatermarks().GetFirstOffset(); lost != want {
		t.Errorf("%d bytes are given up, want %d", lost, want)
	}
	n.awaitPast("new")
	if a := n.awaitArchived().GetArchive(); len(a.GetGaps()) > 0 {
		t.Errorf("the decision is reported as a loss: %v", a)
	}
}

func TestADeletedParentIsGivenUpWithoutARestart(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	old := alone(t, archivesTo(dir), keeps(2)).start().awaitWritable().archiveOldMessage()
	removed := time.Now()
	status := old.restartWithArchive(dir).await("a point", func(s *storagev1.StatusResponse) bool {
		return s.GetArchive().GetNewestPoint().AsTime().After(removed)
	})
	old.halt()
	n := restored(t, dir)
	deleteLog(t, dir, status)
	n.change(archivesTo(dir))
	n.start().awaitWritable().awaitHeldReader("ARCHIVE_OBJECT_MISSING")
	n.restartWithArchive("").awaitHeldReader("ARCHIVE_NEEDED")
	n.restartWithArchive(dir)
	n.await("the epoch", func(s *storagev1.StatusResponse) bool { return s.GetArchive().GetLeads() })
	n.giveUpPast(false)
	n.awaitPast("new")
	replacement := follower(t, 1, n, archivesTo(dir)).start()
	replacement.awaitEnd(n.end64())
	replacement.awaitPast("new")
}
