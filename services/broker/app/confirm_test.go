package app

import (
	"net/netip"
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/pkg/spawn"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/testmark"
)

func TestAConfirmedTopicIsNotedAndSurvivesItsMaster(t *testing.T) {
	testmark.Heavy(t)
	t.Parallel()
	nodes, all := startPair(t)
	var o config.Options
	for _, entry := range nodes[:2] {
		o.Addresses = append(o.Addresses, spawn.Loopback(int(netip.MustParseAddrPort(entry).Port())+toConfigSync))
	}
	o.Timeout = testkit.Patience
	topics := closing(t, need(config.Dial(o))(t)).Topics()
	need(topics.Create(t.Context(), &config.Topic{Name: "orders"}, nil))(t)
	version := need(topics.Version(t.Context()))(t)
	all[0].kill()

	slave := storagev1.NewStorageAdminServiceClient(servicetest.Dial(t, nodes[1]))
	note := need(slave.Status(t.Context(), &storagev1.StatusRequest{}))(t).GetTablesNote()
	if note.GetVersions().GetTopics().GetCounter() < version.GetCounter() {
		t.Errorf("the slave's storage has noted %v, and the topics have %v", note, version)
	}
	testkit.Eventually(t, "the new master to confirm a change of the topic alone", func() bool {
		_, err := topics.Update(t.Context(), &config.Topic{Name: "orders", Order: true}, nil, false, config.Condition{})
		return err == nil
	})
}
