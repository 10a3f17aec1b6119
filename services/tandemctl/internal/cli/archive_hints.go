package cli

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/services/tandemctl/internal/operation"
)

// archivePoll is the pause between two questions of a reader about the archive.
const archivePoll = 5 * time.Second

// adviseOnSearch says that a search by key or id has left out messages that only an archive has.
func (a *app) adviseOnSearch(ctx context.Context, c *admin.Cluster) {
	ctx, cancel := context.WithTimeout(ctx, adviceTime)
	defer cancel()
	removes := func(st *client.NodeStatus) bool {
		return st.GetPastFailure() != nil || st.GetArchive() != nil && st.GetWatermarks().GetFirstOffset() > 0
	}
	var found atomic.Bool
	var all sync.WaitGroup
	for _, b := range c.Brokers() {
		all.Go(func() {
			if storages, err := b.Storage(); err == nil && operation.FindStorage(ctx, storages, removes) != nil {
				found.Store(true)
				cancel()
			}
		})
	}
	all.Wait()
	if found.Load() {
		a.advise("keys and ids are searched only on the nodes' disks. Find an archived message by its time, " +
			"with --topic, --since and --until, or by its offset message id alone")
	}
}

// watchArchive says why archived messages do not come, as a read of them only waits. It returns when ctx ends, or if
// the storages have no archive.
func (t *tailer) watchArchive(ctx context.Context, c *client.Client) {
	for said := false; ; {
		var answered, archives bool
		round, cancel := context.WithTimeout(ctx, archivePoll)
		failure := readFailureOf(operation.FindStorage(round, c, func(st *client.NodeStatus) bool {
			answered, archives = true, archives || st.GetArchive() != nil
			return readFailureOf(st) != nil
		}))
		cancel()
		if failure != nil && !said {
			t.mu.Lock()
			say(t.a.errOut, "tandemctl: reading archived messages may be delayed: "+failure.GetMessage())
			t.a.advise(failure.GetRemedy())
			t.mu.Unlock()
		}
		if said = failure != nil; answered && !archives || !backoff.Sleep(ctx, archivePoll) {
			return
		}
	}
}

func readFailureOf(st *client.NodeStatus) *storagev1.ArchiveFailure {
	return cmp.Or(st.GetArchive().GetReadFailure(), st.GetPastFailure())
}
