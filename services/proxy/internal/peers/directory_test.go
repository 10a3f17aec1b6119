package peers

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

func TestTheDirectoryKeepsTheLatestReport(t *testing.T) {
	var d reportCache
	now := time.Now()
	for _, step := range []struct {
		name            string
		started         int64
		age             time.Duration
		draining, taken bool
	}{
		{"the first", 1, 5 * time.Second, false, true},
		{"an older one", 1, 6 * time.Second, false, false},
		{"a stop that seems older", 1, 6 * time.Second, true, true},
		{"one from before the stop that seems newer", 1, 4 * time.Second, false, false},
		{"a restart", 2, time.Second, false, true},
		{"the stop before the restart", 1, 3 * time.Second, true, false},
	} {
		d.record(&clusterv1.Proxy{
			Version: step.name, StartedAt: &timestamppb.Timestamp{Seconds: step.started}, Age: durationpb.New(step.age),
			Draining: step.draining,
		}, now)
		if kept := d.reports()[0].GetVersion(); (kept == step.name) != step.taken {
			t.Errorf("after %s, the directory has %s", step.name, kept)
		}
	}
}

func TestOneOlderBrokerGroupKeepsRoutesLocal(t *testing.T) {
	fresh, older := &route.MasterInfo{LogDefaultsToSharedRoutes: true}, &route.MasterInfo{}
	for i, tc := range []struct {
		groups           []*route.MasterInfo
		key, other, want clusterv1.ClassicRoutes
	}{
		{groups: []*route.MasterInfo{fresh, fresh}, want: RoutesShared},
		{groups: []*route.MasterInfo{fresh, older}, other: RoutesShared, want: routesLocalAfterUpgrade},
		{groups: []*route.MasterInfo{fresh, nil}, other: routesLocalAfterUpgrade, want: RoutesAuto},
		{groups: []*route.MasterInfo{fresh, nil}, other: RoutesShared, want: RoutesShared},
		{groups: []*route.MasterInfo{older}, key: RoutesShared, want: RoutesShared},
		{groups: []*route.MasterInfo{fresh}, key: RoutesLocal, want: RoutesLocal},
	} {
		a := &Announcer{RouteMode: tc.key}
		a.peerReports.record(&clusterv1.Proxy{Classic: &clusterv1.ClassicAccess{Routes: tc.other}}, time.Now())
		if got := a.routeModeForMasters(tc.groups); got != tc.want {
			t.Errorf("case %d: %v, want %v", i, got, tc.want)
		}
	}
}
