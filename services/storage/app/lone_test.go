package app

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/testmark"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
)

// loneMaster returns a pair whose slave is stopped, and whose master has confirmed the log up to end alone.
func loneMaster(t *testing.T, disk *memfs.FS) (master, slave *node, end int64) {
	m, s := pairOf(newNode(t, 0, witnessOnly).start(), func(c *Config) { c.FlushIntervalCommitLog = time.Hour })
	if disk != nil {
		m.fs = disk
	}
	s.start()
	m.start().awaitGroupReason("")
	m.fill(10)
	s.halt()
	m.await("a master that is alone", func(s *storagev1.StatusResponse) bool {
		return s.GetFailover().GetWitness().GetAlone()
	})
	m.fill(10)
	return m, s, m.end64()
}

func TestALoneMasterGoesOnAfterALossOfPower(t *testing.T) {
	t.Parallel()
	m, s, end := loneMaster(t, memfs.New())
	m.losePower()
	if st := m.awaitWritable().status(); m.end64() != end || !st.GetSuccession().GetComplete() {
		t.Errorf("it has confirmed up to %d: %v", end, st)
	}

	// With its slave it confirms before it flushes again, so it may lack messages after the next loss of power.
	s.start()
	m.awaitGroupReason("")
	testkit.Eventually(t, "a put that is confirmed and not flushed", func() bool {
		m.fill(1)
		return m.status().GetWatermarks().GetFlushedOffset() < m.end64() && !m.app.role.State().Lineage.SyncFlush
	})
}

func TestAPairWaitsForTheLogOfItsLoneMaster(t *testing.T) {
	t.Parallel()
	m, s, end := loneMaster(t, nil)
	m.halt()
	log, aside := filepath.Join(m.cfg.StorePathRootDir, "commitlog"), filepath.Join(t.TempDir(), "disk")
	testkit.Must(t, os.Rename(log, aside))
	for _, n := range []*node{m.start(), s.start()} {
		n.await("the missing log", func(s *storagev1.StatusResponse) bool {
			return strings.Contains(s.GetFailover().GetGroupRemedy(), "node 0 has confirmed messages alone, and now lacks")
		})
	}
	m.halt()
	if err := os.Remove(log); err != nil && !os.IsNotExist(err) {
		t.Fatal(err)
	}
	testkit.Must(t, os.Rename(aside, log))
	m.start().awaitGroupReason("")
	s.awaitEnd(end)
}

func TestTheSlaveTakesOverFromALoneMasterThatRestartsOnAFullDisk(t *testing.T) {
	testmark.Heavy(t)
	t.Parallel()
	disk := memfs.New()
	m, s, end := loneMaster(t, disk)
	m.halt()
	// Other programs take all the space that becomes free.
	disk.SetQuota(1)
	m.start().await("its own disk as the cause", func(s *storagev1.StatusResponse) bool {
		return strings.Contains(s.GetFailover().GetGroupRemedy(), "this node reports DISK_FULL")
	})
	if got := s.start().awaitWritable().end64(); got != end {
		t.Errorf("the new master has the log up to %d of %d", got, end)
	}
}

func TestAMasterWithoutItsLogNamesItself(t *testing.T) {
	t.Parallel()
	m := newNode(t, 1, asyncMaster)
	s := newNode(t, 2, slave)
	for _, n := range []*node{m, s} {
		n.cfg.HA.Peers = []string{m.cfg.Listen, s.cfg.Listen}
	}
	m.start().awaitWritable()
	m.fill(10)
	m.halt()
	testkit.Must(t, os.RemoveAll(filepath.Join(m.cfg.StorePathRootDir, "commitlog")))
	s.start()
	m.start().await("the missing log", func(s *storagev1.StatusResponse) bool {
		return s.GetReason() == "LOG_LOST" && strings.Contains(s.GetRemedy(), "the log of node 1 ends at 0")
	})
}
