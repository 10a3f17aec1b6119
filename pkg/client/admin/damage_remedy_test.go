package admin

import (
	"strings"
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/admin/diagnosis"
)

func TestTheRepairCommandNamesASoundPeer(t *testing.T) {
	node := func(addr string, damaged int64) StorageStatus {
		status := &storagev1.StatusResponse{Damage: &storagev1.KnownDamage{Records: damaged}}
		return StorageStatus{Storage: diagnosis.Storage{Addr: addr, Status: status}}
	}
	for want, nodes := range map[string][]StorageStatus{
		"--from master":    {node("a", 1), node("b", 0), node("master", 0)},
		"--from b":         {node("a", 1), node("b", 0), node("master", 1)},
		"restore a backup": {node("a", 1), node("master", 1)},
	} {
		b := BrokerStatus{Master: "master", Storages: nodes}
		if got := b.damageRemedy(nodes[0].Storage, "--from PEER"); !strings.Contains(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
