package app

import (
	"slices"
	"strings"
	"testing"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
)

// twoLogs returns two stopped peers that have each led alone, with a log and a topic of their own. Node 1 has the
// higher epoch.
func twoLogs(t *testing.T) ([]*node, []*fakeStorage) {
	t.Helper()
	g, st := withStorages(t, 2, shortStartWait)
	for i, topic := range []string{"First", "Second"} {
		st[i].logID = uint64(i + 1)
		st[i].be(true, int64(1+4*i))
		g[i].cfg.Peers = nil
		g[i].start().awaitOpen().create(topic)
		g[i].halt()
	}
	return know(g), st
}

func (n *node) hasOnly(topic, other string) {
	n.t.Helper()
	if names := n.names(); !slices.Contains(names, topic) || slices.Contains(names, other) {
		n.t.Errorf("node %d has the topics %v", n.cfg.BrokerID, names)
	}
}

func TestASlaveKeepsItsTablesFromAnotherLog(t *testing.T) {
	t.Parallel()
	g, st := twoLogs(t)
	st[0].be(false, 1)
	g[0].cfg.Storage.Address = servicetest.FreeAddr(t) // it knows its log also while its storage is down
	g[1].start().awaitOpen()
	g[0].start().await("it is refused", func(st *configsyncv1.StatusResponse) bool {
		return strings.Contains(st.GetKinds()[0].GetLastError(), "different logs")
	})
	g[0].halt()
	g[0].cfg.Storage.Address = st[0].addr
	g[0].start().await("it is a slave", func(st *configsyncv1.StatusResponse) bool { return st.GetReason() == "SLAVE" })
	g[0].hasOnly("First", "Second")
}

func TestAMasterTakesNothingOfAnotherLog(t *testing.T) {
	t.Parallel()
	g, st := twoLogs(t)
	st[1].be(false, 5)
	g[1].start()
	g[0].start().awaitOpen().hasOnly("First", "Second")

	stream, err := configsyncv1.NewCoordinatorServiceClient(g[0].conn).FetchSnapshot(t.Context(),
		&configsyncv1.FetchSnapshotRequest{Cluster: "DefaultCluster", BrokerName: "broker-a", LogId: 2})
	if err == nil {
		_, err = stream.Recv()
	}
	_, rightsErr := g[0].app.accounts.FetchRights(t.Context(), &configsyncv1.FetchRightsRequest{
		Caller: &configsyncv1.ProcessRights{Address: g[1].cfg.Listen}, LeadingEpoch: 5, LogId: 2,
	})
	if errdefs.ReasonOf(grpcx.FromStatus(err)) != "WRONG_GROUP" || errdefs.ReasonOf(rightsErr) != "WRONG_GROUP" {
		t.Errorf("its snapshot: %v; its accounts: %v", err, rightsErr)
	}
}

func TestAnEmptyMasterWaitsForTheTablesOfAPeer(t *testing.T) {
	t.Parallel()
	g, st := withStorages(t, 2, shortStartWait)
	st[0].logID, st[1].logID = 1, 1
	promote(st, 1, 1)
	g[0].start()
	g[1].start().awaitOpen().create("Kept")
	g[0].halt()
	g[1].halt()
	g[0].cfg.StorePathRootDir = t.TempDir()
	promote(st, 0, 2)
	got := g[0].start().await("it has polled", func(st *configsyncv1.StatusResponse) bool {
		return st.GetOpen() || st.GetReason() == "NO_TABLES"
	})
	if got.GetOpen() {
		t.Fatal("it leads without tables")
	}
	g[1].start()
	g[0].awaitOpen().hasOnly("Kept", "")
}
