package admin_test

import (
	"sync/atomic"
	"testing"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/admin/diagnosis"
	"github.com/tandemlog/tandem/pkg/client/clienttest/configtest"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/testkit"
)

// startingCluster returns a cluster whose only config sync node refuses so many reads before it leads.
func startingCluster(t *testing.T, reads int32) *admin.Cluster {
	t.Helper()
	var refusals atomic.Int32
	refusals.Store(reads)
	g := configtest.Start(t, 1)
	g.OnStatus(func(_ *configtest.Node, st *configsyncv1.StatusResponse) {
		if refusals.Load() > 0 {
			st.Open, st.Reason = false, "HEARING_PEERS"
		}
	})
	g.BeforeCall(func(_ *configtest.Node, method string) error {
		if method == "GetTopic" && refusals.Add(-1) >= 0 {
			return errdefs.New(errdefs.Unavailable, "OPENING", "the node is taking over")
		}
		return nil
	})
	layout := admin.Layout{Clustered: true, Brokers: []admin.Nodes{{Name: "broker-a", ConfigSyncs: g.Addrs()}}}
	c, err := admin.OpenAt(t.Context(), layout, admin.Options{})
	testkit.Must(t, err)
	t.Cleanup(func() { testkit.Must(t, c.Close()) })
	return c
}

func TestAChangeWaitsForAConfigSyncNodeThatIsAboutToLead(t *testing.T) {
	changes, err := startingCluster(t, 2).TopicTable().Create(t.Context(), &config.Topic{Name: "t"}, admin.ChangeOptions{})
	if err != nil || len(changes) != 1 {
		t.Errorf("got %v, %v", changes, err)
	}
}

func TestAWritableMasterIsNotWellBeforeItsConfigSyncNodeLeads(t *testing.T) {
	master := []diagnosis.Storage{{Addr: "mq:1", Status: &client.NodeStatus{
		BrokerName: "broker-a", Role: storagev1.Role_ROLE_ASYNC_MASTER, Open: true, Version: "test",
	}}}
	if s := startingCluster(t, 0).StatusOf(t.Context(), master); !s.Healthy() {
		t.Errorf("with a leader: %+v", s.Problems)
	}
	if s := startingCluster(t, 1).StatusOf(t.Context(), master); s.Healthy() || s.Problems[0].Code != "NO_CONFIG_MASTER" {
		t.Errorf("without a leader: %+v", s.Problems)
	}
}
