package admin

import (
	"slices"
	"strings"
	"testing"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin/diagnosis"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/client/ledger"
)

func TestEachProcessBelowTheFloorIsAProblem(t *testing.T) {
	all := []string{"config:1", "ledger:1", "proxy:1", "storage:1", "witness:1"}
	for reported, want := range map[string][]string{
		"0.8.0+032b49d9": all, "07bc0d2e": all, "": all,
		"0.9.0+7c387213": nil, "0.10.0+1a2b3c4d.dirty": nil, "dev": nil,
	} {
		report := &clusterv1.Proxy{Version: reported}
		s := &Status{
			Brokers: []BrokerStatus{{Name: "a", ConfigSyncs: []diagnosis.ConfigSync{
				{Addr: "config:1", Status: &config.NodeStatus{Version: reported}}, {Addr: "silent:1"},
			}}},
			Proxies: []ProxyStatus{{Address: "proxy:1", Up: true, Report: report}, {Address: "silent:2", Report: report}},
			Ledger: []diagnosis.Member{
				{Addr: "ledger:1", Status: &ledger.NodeStatus{Version: reported}}, {Addr: "silent:3"},
			},
		}
		s.examineStorageVersions([]diagnosis.Storage{
			{Addr: "storage:1", Status: &client.NodeStatus{BrokerName: "a", Version: reported}},
			{Addr: "witness:1", Status: &client.NodeStatus{Role: storagev1.Role_ROLE_WITNESS, Version: reported}},
			{Addr: "silent:4"},
		})
		s.examineOtherVersions()
		s.sumUp()
		var got []string
		for _, p := range s.Problems {
			if got = append(got, p.Address); p.Code != "VERSION_TOO_OLD" || !strings.Contains(p.Remedy, "0.9.0 first") {
				t.Errorf("version %q: %+v", reported, p)
			}
		}
		if slices.Sort(got); !slices.Equal(got, want) || s.Healthy() != (want == nil) {
			t.Errorf("version %q: the problems are %+v", reported, s.Problems)
		}
	}
}
