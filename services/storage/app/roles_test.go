package app

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs"
)

// The replication follows the number of nodes, also in a copy of the example file. What a user has written stays.
func TestReplicationFollowsTheNumberOfNodes(t *testing.T) {
	t.Parallel()
	example := filepath.Join(testkit.ModuleRoot(t), "deploy", "config", "storage.yaml")
	for _, tc := range []struct {
		nodes      int
		sets, want string
	}{
		{0, "", "ASYNC_MASTER ASYNC_MASTER 1"},
		{1, "", "ASYNC_MASTER ASYNC_MASTER 1"},
		{1, "ha.standby=127.0.0.9:10911", "ASYNC_MASTER ASYNC_MASTER 1"},
		{2, "", "SYNC_MASTER SYNC_MASTER 1"},
		{2, "brokerRole=SLAVE brokerId=1", "SLAVE SYNC_MASTER 1"},
		{2, "brokerRole=ASYNC_MASTER", "ASYNC_MASTER ASYNC_MASTER 1"},
		{2, "ha.masterRole=async_master", "ASYNC_MASTER ASYNC_MASTER 1"},
		{3, "", "SYNC_MASTER SYNC_MASTER 1"},
		{4, "ha.failover=true", "SYNC_MASTER SYNC_MASTER 1"},
		{5, "ha.failover=true", "SYNC_MASTER SYNC_MASTER 2"},
		{5, "ha.required=1", "SYNC_MASTER SYNC_MASTER 1"},
		{5, "ha.maxSlaves=1", "SYNC_MASTER SYNC_MASTER 1"},
		{5, "brokerRole=ASYNC_MASTER", "ASYNC_MASTER ASYNC_MASTER 1"},
		{6, "ha.failover=true", "SYNC_MASTER SYNC_MASTER 2"},
		{7, "ha.failover=true", "SYNC_MASTER SYNC_MASTER 3"},
	} {
		var peers []string
		for i := range tc.nodes {
			peers = append(peers, fmt.Sprintf("127.0.0.%d:10911", i+1))
		}
		sets := append(strings.Fields(tc.sets), "ha.peers="+strings.Join(peers, ","))
		for _, file := range []string{"", example} {
			c, _, err := service.Load(Spec(""), vfs.OS(), file, sets...)
			testkit.Must(t, err)
			if got := fmt.Sprint(c.BrokerRole, " ", c.HA.MasterRole, " ", c.HA.Required); got != tc.want {
				t.Errorf("%d nodes, %q, file %q: %s, want %s", tc.nodes, tc.sets, file, got, tc.want)
			}
		}
	}
}

func TestAPairWithoutItsSlaveNamesTheWitness(t *testing.T) {
	t.Parallel()
	g := group(t, "", 1)
	g[1].start()
	g[0].start().awaitWritable().awaitSlaves(1)
	g[1].halt()
	g[0].awaitSlaves(0)
	r, err := g[0].tryPut([]byte("has one copy"))
	if err != nil || !strings.Contains(r.GetReason(), "add a witness") {
		t.Errorf("%v, %v", r, err)
	}
}
