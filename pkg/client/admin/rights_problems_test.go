package admin

import (
	"strings"
	"testing"

	authzv1 "github.com/tandemlog/tandem/gen/tandem/authz/v1"
	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/admin/diagnosis"
	"github.com/tandemlog/tandem/pkg/client/config"
)

// withModes returns a cluster of a storage, a config sync node and a proxy, whose rights have these modes.
func withModes(modes string, followers ...*configsyncv1.ProcessRights) *Status {
	guard := func(i int) *authzv1.GuardStatus {
		return &authzv1.GuardStatus{Mode: strings.Fields(modes)[i], Loaded: true}
	}
	tables := &configsyncv1.StatusResponse{Rights: guard(1)}
	if config.HasACLs(guard(1)) {
		self := &configsyncv1.ProcessRights{
			Service: "configsync", Group: "a", Address: "c:1", Status: guard(1), Home: true, Leads: true,
		}
		tables.Processes = &configsyncv1.ListProcessesResponse{
			Processes: append([]*configsyncv1.ProcessRights{self}, followers...),
		}
	}
	storage := diagnosis.Storage{Addr: "s:1", Status: &storagev1.StatusResponse{Rights: guard(0)}}
	return &Status{
		Brokers: []BrokerStatus{{
			Name: "a", Storages: []StorageStatus{{Storage: storage}},
			ConfigSyncs: []diagnosis.ConfigSync{{Addr: "c:1", Status: tables}},
		}},
		Proxies: []ProxyStatus{{Address: "p:1", Up: true, Report: &clusterv1.Proxy{RightsMode: guard(2).GetMode()}}},
	}
}

func TestStatusJudgesRightsAsRightsStatusDoes(t *testing.T) {
	witness := &configsyncv1.ProcessRights{
		Service: "storage", Address: "w:1", Status: &authzv1.GuardStatus{Mode: modeEnforce, Loaded: true, UnreadableAccounts: 1},
	}
	rotating, unusable := withModes("protected protected protected"), withModes("protected protected protected")
	rotating.Brokers[0].Storages[0].Status.Rights.KeyIds = []string{"old"}
	rotating.Brokers[0].ConfigSyncs[0].Status.Rights.KeyIds = []string{"old", "new"}
	unusable.Brokers[0].Storages[0].Status.Rights.Problem = "rights.keyFile: cannot be read"
	for name, c := range map[string]struct {
		status  *Status
		want    string
		healthy bool
	}{
		"off":                       {withModes("off off off"), "RIGHTS_OPEN ", true},
		"the default":               {withModes("protected protected protected"), "", true},
		"on the way to the default": {withModes("protected protected off"), "RIGHTS_OPEN ", true},
		"a proxy without ACLs":      {withModes("enforce enforce protected"), "RIGHTS_OFF p:1", false},
		"on the way to audit":       {withModes("audit audit off"), "RIGHTS_OFF p:1", true},
		"on the way to enforce":     {withModes("audit enforce enforce"), "RIGHTS_NOT_ENFORCED s:1", true},
		"keys that differ":          {rotating, "RIGHTS_KEYS_DIFFER ", true},
		"a lost key file":           {unusable, "RIGHTS_OUT_OF_DATE s:1", true},
		"enforced":                  {withModes("enforce enforce enforce"), "", true},
		"an open proxy":             {withModes("enforce enforce off"), "RIGHTS_OFF p:1", false},
		"a proxy that audits":       {withModes("enforce enforce audit"), "RIGHTS_NOT_ENFORCED p:1", false},
		"an open storage":           {withModes("off enforce enforce"), "RIGHTS_OFF s:1", false},
		"a follower's problem":      {withModes("enforce enforce enforce", witness), "RIGHTS_UNREADABLE w:1", false},
	} {
		c.status.examineRights()
		got := ""
		for _, p := range c.status.Problems {
			got += p.Code + " " + p.Address
		}
		if got != c.want || c.status.Healthy() != c.healthy {
			t.Errorf("%s: %+v", name, c.status.Problems)
		}
	}
}
