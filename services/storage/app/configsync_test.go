package app

import (
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/services/storage/internal/metadata/topics/topicstest"
)

func (n *node) awaitConfigSync(reason string) {
	n.t.Helper()
	n.await("config sync: "+reason, func(st *storagev1.StatusResponse) bool {
		return st.GetConfigSync() != nil && st.GetConfigSync().GetReason() == reason
	})
}

func TestStatusFollowsTheConfigSyncNode(t *testing.T) {
	t.Parallel()
	addr := servicetest.FreeAddr(t)
	n := alone(t, func(c *Config) { c.ConfigSync.Address = addr }).start()
	n.awaitConfigSync("CONFIG_SYNC_DOWN")
	stop := configsyncAt(t, topicstest.New(), addr)
	n.awaitConfigSync("")
	stop()
	n.awaitConfigSync("CONFIG_SYNC_DOWN")
}

func TestAConfigSyncNodeWhoseTableIsNotUsed(t *testing.T) {
	t.Parallel()
	watched := func(n *node, by string) *storagev1.ConfigSyncStatus {
		stream, err := n.admin().WatchStatus(t.Context(), &storagev1.WatchStatusRequest{ConfigSyncAddress: by})
		testkit.Must(t, err)
		resp, err := stream.Recv()
		testkit.Must(t, err)
		return resp.GetStatus().GetConfigSync()
	}
	n := alone(t).start()
	if got := watched(n, ""); got != nil {
		t.Errorf("a storage alone: %v", got)
	}
	got := watched(n, "config0:10921")
	if got.GetReason() != "TOPIC_TABLE_NOT_USED" || got.GetAddress() != "config0:10921" {
		t.Errorf("beside a config sync node: %v", got)
	}
	follower := alone(t, func(c *Config) {
		c.BrokerID, c.BrokerRole, c.MappedFileSizeCommitLog = 1, slave, 8<<20
		c.Master = Upstream{Address: servicetest.FreeAddr(t), Legacy: true}
	}).start()
	if got := watched(follower, "config0:10921"); got != nil {
		t.Errorf("a slave of RocketMQ: %v", got)
	}
}
