package admin

import (
	"errors"
	"testing"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin/diagnosis"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

func TestOnlyEvidenceShowsThatAMasterIsMissing(t *testing.T) {
	unavailable := func(text string) error { return errdefs.New(errdefs.Unavailable, "UNREACHABLE", text) }
	refused, late := unavailable("connection refused"), unavailable("no answer")
	slave := func(link storagev1.LinkState) StorageStatus {
		status := &client.NodeStatus{Role: storagev1.Role_ROLE_SLAVE, Upstream: &storagev1.UpstreamStatus{State: link}}
		return StorageStatus{Storage: diagnosis.Storage{Status: status}, Follows: "master"}
	}
	dead := StorageStatus{Storage: diagnosis.Storage{Err: refused}}
	silent := StorageStatus{Storage: diagnosis.Storage{Err: late}}
	linked, alone := slave(storagev1.LinkState_LINK_STATE_IN_SYNC), slave(storagev1.LinkState_LINK_STATE_UNSPECIFIED)
	for name, c := range map[string]struct {
		storages           []StorageStatus
		master             string
		configSync         error
		noMaster, noLeader bool
	}{
		"the only node is down":            {[]StorageStatus{dead}, "", refused, true, true},
		"the only node is slow":            {[]StorageStatus{silent}, "", late, false, false},
		"a slave is left":                  {[]StorageStatus{dead, alone}, "", nil, true, true},
		"a slave misses the silent master": {[]StorageStatus{silent, alone}, "", late, true, true},
		"a slave copies the silent master": {[]StorageStatus{silent, linked}, "", late, false, false},
		"config sync is down":              {[]StorageStatus{{}}, "master", refused, false, true},
		"config sync is slow":              {[]StorageStatus{{}}, "master", late, false, false},
	} {
		b := BrokerStatus{Master: c.master, Storages: c.storages, ConfigSyncs: []diagnosis.ConfigSync{{Err: c.configSync}}}
		master, leader := b.CheckMaster(), b.CheckLeader()
		if errors.Is(master, ErrWithoutMaster) != c.noMaster || errors.Is(leader, ErrWithoutMaster) != c.noLeader {
			t.Errorf("%s: the checks return %v and %v", name, master, leader)
		}
		b.ConfigSyncs[0].Status = &configsyncv1.StatusResponse{StandIn: &configsyncv1.StandIn{}}
		if err := b.CheckCoordinator(); err != nil {
			t.Errorf("%s: a slave that stands in is not asked: %v", name, err)
		}
	}
}
