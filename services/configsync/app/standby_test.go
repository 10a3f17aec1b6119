package app

import (
	"context"
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/testkit/testmark"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/snapshot"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/registry/disk"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/internal/epochs/standby"
)

// withStandby starts a broker group and its standby, whose logs have two messages.
func withStandby(t *testing.T, count int, elects bool) (home, remote *sharing) {
	t.Helper()
	home, remote = &sharing{t: t}, &sharing{t: t}
	home.nodes, home.storages = withStorages(t, count,
		func(c *Config) { c.FlushConsumerOffsetInterval = time.Millisecond })
	f := newFakeStorage(t, standby.NodeID)
	f.locked(func() { f.site = &storagev1.SiteStatus{Standby: true, Passive: true, Copies: true} })
	n := newNode(t, standby.NodeID, slave, func(c *Config) {
		c.Storage.Address, c.Storage.Timeout, c.Peers = f.addr, 10*time.Minute, home.nodes[0].cfg.Peers
	})
	remote.nodes, remote.storages = []*node{n}, []*fakeStorage{f}
	for _, site := range []*sharing{home, remote} {
		for i, f := range site.storages {
			f.add(plain(2)...)
			f.locked(func() {
				f.lineage, f.end = []*storagev1.Epoch{{Epoch: 1, Id: 7}}, 2
				f.elects, f.inSync = elects && site == home, int32(len(site.nodes)-1)
			})
			site.nodes[i].cfg.Standby = []string{n.cfg.Listen}
			site.nodes[i].start()
		}
		o := &site.options
		o.Storage.Addresses, o.Config.Addresses = []string{site.storages[0].addr}, []string{site.nodes[0].cfg.Listen}
		o.Config.Timeout = patience
		site.Client = site.dial()
	}
	promote(home.storages, 0, 1)
	home.nodes[0].awaitOpen()
	return home, remote
}

// awaitTransfer waits until a standby has taken an offset of the group G, or keeps asking its storage for the log.
func (s *sharing) awaitTransfer(offset int64) {
	f := s.storages[0]
	f.locked(func() { f.statuses = 0 })
	until(s.t, "the transfer", func(context.Context) (asks bool, _ string) {
		f.locked(func() { asks = f.statuses > 3 })
		return asks || s.nodes[0].offset("T", "G") == offset, ""
	})
}

// growLog lets the log of a site's first storage reach an end.
func (s *sharing) growLog(end int64) { s.storages[0].locked(func() { s.storages[0].end = end }) }

func TestAForcedStandbyIsNotPastAMessageWhoseRetryItLacks(t *testing.T) {
	testmark.Heavy(t)
	t.Parallel()
	const copyEnd = 1000 // Each put of the fake storage ends here.
	for layout, count := range map[string]int{"a single master": 1, "a synchronous pair": 2, "a failover group": 3} {
		for _, protocol := range []string{"classic", "gRPC"} {
			t.Run(layout+", "+protocol, func(t *testing.T) {
				t.Parallel()
				home, remote := withStandby(t, count, count == 3)
				home.nodes[0].commit("T", "G", 1)
				remote.nodes[0].awaitOffset("T", "G", 1)
				if protocol == "classic" { // The proxy stores the retry, so config sync sees only the commit.
					home.growLog(copyEnd)
					home.nodes[0].commit("T", "G", 2)
				} else {
					failed := home.receive(coordinator.Request{}, 1).Messages[0]
					home.growLog(copyEnd)
					home.is(home.DeadLetter(t.Context(), "G", "T", failed.Handle), nil)
				}
				home.nodes[0].awaitOffset("T", "G", 2)
				remote.awaitTransfer(2)

				f, epoch := remote.storages[0], epochs.GenerationFloor(1)+1
				f.locked(func() {
					f.site = &storagev1.SiteStatus{Standby: true, Generation: 1}
					f.lineage = append(f.lineage, &storagev1.Epoch{Epoch: epoch, StartOffset: 2, Id: 8})
				})
				f.be(true, epoch)
				if got := remote.nodes[0].awaitOpen().offset("T", "G"); got != 1 {
					t.Fatalf("the group goes on at %d, and the message 1 has no retry", got)
				}
			})
		}
	}
}

func TestTheOffsetsOfALateStandbyKeepPaceWithItsLog(t *testing.T) {
	t.Parallel()
	home, remote := withStandby(t, 1, false)
	home.nodes[0].commit("T", "G", 0)
	same(t, home.nodes[0], remote.nodes[0])
	home.growLog(10)
	home.nodes[0].commit("T", "G", 1)
	remote.awaitTransfer(1)
	home.growLog(20)
	home.nodes[0].commit("T", "G", 2)
	same(t, home.nodes...) // The commit is saved.
	for _, offset := range []int64{1, 2} {
		remote.growLog(10 * offset)
		remote.nodes[0].awaitOffset("T", "G", offset)
	}
}

// Only the snapshots tell such a standby which groups have started while it was away.
func TestAStandbyThatCatchesUpCopiesSnapshots(t *testing.T) {
	t.Parallel()
	home, remote := withStandby(t, 1, false)
	n := remote.nodes[0]
	home.nodes[0].commit("T", "other", 1)
	n.awaitOffset("T", "other", 1)
	home.is(n.stop(), nil)
	dir := filepath.Join(n.cfg.StorePathRootDir, configDir, disk.OwnDir)
	saved := func() int64 { return snapshot.OpenFile(vfs.OS(), dir, slog.New(slog.DiscardHandler)).Latest().Version }
	before := saved()
	home.receive(coordinator.Request{}, 0, 1)
	home.growLog(10)
	n.start()
	until(t, "a newer snapshot", func(context.Context) (bool, string) { return saved() > before, "" })
	if st := n.app.syncer.State(entry.ConsumerOffsets); st.InSync || st.LastError != nil {
		t.Errorf("the offsets that wait have the state %+v", st)
	}
}

func TestANewStandbyHasOffsetsBeforeItHasTheLog(t *testing.T) {
	t.Parallel()
	home, remote := withStandby(t, 1, false)
	n := remote.nodes[0]
	home.is(n.stop(), nil)
	home.growLog(10)
	home.nodes[0].commit("T", "G", 1)
	same(t, home.nodes...)
	n.cfg.StorePathRootDir = t.TempDir()
	n.start()
	n.awaitOffset("T", "G", 1)
}
