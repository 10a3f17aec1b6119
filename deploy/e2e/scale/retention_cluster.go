package scale

import (
	"context"
	"fmt"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/pkg/client"
)

const (
	retentionNodes = 3
	lateSlave      = retentionNodes - 1 // the slave that is stopped
	logFiles       = 16                 // in maxLogSize

	cleanInterval = 250 * time.Millisecond // cleanResourceInterval
)

// start starts the storages on small disks, and the config sync node of the master.
func (r *retentionRun) start(ctx context.Context, l *cluster.Launcher) {
	l.Patience = 3 * time.Minute
	r.Cluster = l.Group(retentionNodes, "maxMessageSize=1MiB", "cleanResourceInterval="+cleanInterval.String(),
		fmt.Sprint("maxLogSize=", r.size), fmt.Sprint("mappedFileSizeCommitLog=", r.size/logFiles))
	r.Nodes[0].Add(cluster.ConfigSync, "peers=")
	r.SyncAddrs = r.SyncAddrs[:1]
	for _, n := range r.Nodes {
		n.Set(cluster.Storage, "configsync.address="+r.SyncAddrs[0])
		must.Get(l.Mount(n.Dir, r.size+r.size/4))
	}
	must.Do(l.Heal())
	must.Do(r.Connect(ctx, 0))
	r.await(ctx, 0, "slaves in sync", func(s *client.NodeStatus) bool { return s.GetInSyncSlaves() == retentionNodes-1 })
}

// await waits until the status of node i is ok.
func (r *retentionRun) await(ctx context.Context, i int, what string, ok func(*client.NodeStatus) bool) {
	must.Do(r.Await(ctx, what, func() bool {
		s := r.Status(ctx, i)
		return s != nil && ok(s)
	}))
}
