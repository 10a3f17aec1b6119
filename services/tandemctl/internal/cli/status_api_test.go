package cli

import (
	"slices"
	"testing"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
)

func TestAProcessBelowTheFloorFailsAStatusThatTheProxyCallsHealthy(t *testing.T) {
	for reported, want := range map[string][]string{
		"0.8.0": {"storage:1", "config:1", "proxy:1"}, "0.9.0+7c387213": nil,
	} {
		report := &clusterv1.Proxy{Version: reported}
		s := &adminv1.ClusterStatus{
			Verdict: adminv1.Verdict_VERDICT_HEALTHY,
			Brokers: []*adminv1.BrokerGroupStatus{{
				Storages: []*adminv1.StorageStatus{
					{Address: "storage:1", Report: &client.NodeStatus{Version: reported}}, {Address: "silent:1"},
				},
				ConfigSyncs: []*adminv1.ConfigSyncStatus{
					{Address: "config:1", Report: &config.NodeStatus{Version: reported}}, {Address: "silent:2"},
				},
			}},
			Proxies: []*adminv1.ProxyStatus{
				{Address: "proxy:1", Up: true, Report: report}, {Address: "silent:3", Report: report},
			},
		}
		addVersionFindings(s)
		addVersionFindings(s) // Now the status has the findings, as if a new proxy had made it.
		var got []string
		for _, f := range s.GetFindings() {
			if f.GetCode() == "VERSION_TOO_OLD" {
				got = append(got, f.GetSubject().GetAddress())
			}
		}
		if !slices.Equal(got, want) || isHealthy(s) != (want == nil) {
			t.Errorf("version %q: %v", reported, s)
		}
	}
}
