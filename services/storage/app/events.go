package app

import (
	"context"
	"slices"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
	"github.com/tandemlog/tandem/services/storage/internal/failover/events"
	"github.com/tandemlog/tandem/services/storage/internal/failover/mastership"
)

// history has the parts that keep the broker group's events.
type history struct {
	journal *events.Journal
	file    *events.File
	service *events.Service
}

// openHistory reads the saved events. It comes before the role, which records new ones.
func (a *app) openHistory() error {
	a.history.journal = events.NewJournal(a.cfg.Advertise)
	a.history.file = events.OpenFile(a.history.journal, a.fs, a.cfg.StorePathRootDir, a.env.Logger)
	return nil
}

// registerEvents offers the events to operators and to the other nodes of the broker group.
func (a *app) registerEvents() {
	c := a.cfg
	peers := slices.Concat(c.ownSite(), c.siteKeys().OtherSiteAddrs())
	if c.Master.Address != "" && !c.Master.Legacy && !slices.Contains(peers, c.Master.Address) {
		peers = append(peers, c.Master.Address)
	}
	a.history.service = &events.Service{
		Journal: a.history.journal, Cluster: c.BrokerClusterName, BrokerName: c.BrokerName,
		CheckGroup: a.role.CheckSameGroup, Connect: a.peers.Get,
		Peers: slices.DeleteFunc(peers, func(p string) bool { return p == c.Advertise }),
	}
	storagev1.RegisterEventServiceServer(a.server, a.history.service)
}

// watchMaster records what happens to the sends and the slaves while this node is the master, until ctx ends.
func (a *app) watchMaster(ctx context.Context) error {
	watcher := events.NewWatcher(a.history.journal)
	for backoff.Sleep(ctx, lookInterval) {
		st := a.role.State()
		if !st.Role.IsMaster() {
			watcher = events.NewWatcher(a.history.journal)
			continue
		}
		watcher.Observe(events.Look{
			At: time.Now(), Epoch: st.Lineage.Epochs.Last().Epoch, End: a.log.End(),
			Obstacle: a.sendObstacle(&st), Slaves: a.master.Slaves(),
		})
	}
	return nil
}

// sendObstacle returns the reason why a master confirms no sends, or "".
func (a *app) sendObstacle(st *mastership.State) string {
	switch disk, _ := a.diskReason(st.Writable); {
	case disk != "":
		return disk
	case !st.Writable:
		return st.Reason
	case st.Role == epoch.RoleSyncMaster && a.confirming().InSync() < a.cfg.HA.Required:
		return epoch.ReasonTooFewSlaves
	case a.stalls.slaves.Load() && !a.master.Pair().Alone():
		return "NO_PROGRESS"
	}
	return ""
}
