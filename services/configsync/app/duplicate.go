package app

import (
	"context"
	"sync"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
)

// firstAnswerWait is how long a start waits for an answer from this node's own address.
const firstAnswerWait = 100 * time.Millisecond

var errDuplicate = errdefs.New(errdefs.FailedPrecondition, "DUPLICATE_NODE_ID",
	"another process answers as this node at its address").
	WithRemedy("this process may run on a copy of that machine. Stop it, or give it an empty folder, a brokerId and " +
		"addresses of its own")

// watchStorage takes the node's role from its storage, unless another process answers at the node's address. On a copy
// of a machine, storage.address may lead to the original's storage, so the copy would lead beside the original.
func (a *app) watchStorage(ctx context.Context) error {
	watcher, hasStorage := a.source.(*storageclient.RoleWatcher)
	first, cancel := context.WithTimeout(ctx, firstAnswerWait)
	defer cancel()
	var asking sync.WaitGroup
	defer asking.Wait()
	if hasStorage && !a.ownsItsAddress(first, watcher) {
		asking.Go(func() {
			for pause := (backoff.Backoff{Min: firstAnswerWait, Max: 2 * time.Second}); pause.Wait(ctx); {
				if a.ownsItsAddress(ctx, watcher) {
					return
				}
			}
		})
	}
	return a.source.Run(ctx)
}

// ownsItsAddress asks the advertised address once, and tells the watcher who has answered. Silence changes nothing.
func (a *app) ownsItsAddress(ctx context.Context, watcher *storageclient.RoleWatcher) bool {
	c := a.cfg
	conn, err := a.conns.Get(c.Advertise)
	if err != nil {
		return false
	}
	st, err := configsyncv1.NewConfigAdminServiceClient(conn).Status(tracing.Untraced(ctx), &configsyncv1.StatusRequest{})
	if err != nil || st.GetCluster() != c.BrokerClusterName || st.GetBrokerName() != c.BrokerName ||
		st.GetNodeId() != c.BrokerID {
		return false
	}
	if !st.GetStartedAt().AsTime().Equal(a.env.Machine.Started) {
		watcher.SetRoleRefusal(errDuplicate.With("address", c.Advertise))
		return false
	}
	watcher.SetRoleRefusal(nil)
	return true
}
