package cli

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/admin/diagnosis"
)

func TestWaitEndsWhenOnlyRestartsAreMissing(t *testing.T) {
	type group = []diagnosis.Storage
	peers := []string{"a:1", "b:1", "c:1", "d:1"}
	differ := func(g group) { g[0].Status.Failover.GroupReason = configDiffers }
	down := func(g group, i int) {
		g[i].Status, g[i].Err = nil, client.ErrUnreachable
		g[0].Status.Slaves = append(g[0].Status.Slaves, &storagev1.SlaveStatus{NodeId: int64(i), Reason: "LINK_CLOSED"})
	}
	dropLast := func(g group) { g[1].Status.Peers = peers[:3] }
	listsItself := func(g group) {
		g[3].Status.Reason = notListed
		for _, n := range g[:3] {
			n.Status.Peers = peers[:3]
		}
	}
	loseStandby := func(g group) {
		for _, n := range g {
			n.Status.Site = &storagev1.SiteStatus{}
		}
		g[0].Status.Site.OtherSite = []*storagev1.RemoteNode{{Address: "e:1", Reason: "STANDBY_MISSING"}}
	}
	for name, tc := range map[string]struct {
		change func(group)
		ends   bool
	}{
		"the settings differ":      {differ, true},
		"a node is removed":        {func(g group) { dropLast(g); down(g, 3) }, true},
		"a node is added":          {func(g group) { listsItself(g); g[1].Status.Peers = peers }, true},
		"a standby lists itself":   {listsItself, false},
		"the standby is removed":   {func(g group) { loseStandby(g); g[1].Status.Site = nil }, true},
		"the standby is lost":      {func(g group) { loseStandby(g); differ(g) }, false},
		"the settings are equal":   {func(group) {}, false},
		"a listed node is down":    {func(g group) { differ(g); down(g, 3) }, false},
		"the wrong node is down":   {func(g group) { dropLast(g); down(g, 2) }, false},
		"a new node still copies":  {func(g group) { differ(g); g[3].Status.Whole = false }, false},
		"a slave has no link":      {func(g group) { differ(g); withoutLink(g[1].Status) }, false},
		"a disk is full":           {func(g group) { differ(g); g[1].Status.Reason = "DISK_FULL" }, false},
		"the master takes no send": {func(g group) { differ(g); g[0].Status.Open = false }, false},
	} {
		var g group
		for i, addr := range peers {
			s := electing("NO_QUORUM")
			s.NodeId, s.Peers, s.GroupSize, s.StartedAt = int64(i), peers, 4, &timestamppb.Timestamp{Seconds: int64(i)}
			g = append(g, diagnosis.Storage{Addr: addr, Status: s})
		}
		asMaster(g[0].Status)
		tc.change(g)
		if s := admin.StatusOf(g); s.Healthy() || groupAwaitsRestart(s, g, time.Unix(10, 0), false) != tc.ends {
			t.Errorf("%s: the wait must end: %t; the problems: %+v", name, tc.ends, s.Problems)
		}
		if groupAwaitsRestart(admin.StatusOf(g), g, time.Unix(10, 0).Add(recentRestart), false) {
			t.Errorf("%s: the wait ends without a recent restart", name)
		}
	}
}

func TestWaitEndsBetweenTheRestartsForANewBrokerGroup(t *testing.T) {
	s := &adminv1.ClusterStatus{Findings: []*adminv1.ClusterFinding{{Code: "PROXY_ROUTES_DIFFER"}}}
	restart := time.Now()
	s.Proxies = []*adminv1.ProxyStatus{{Report: &clusterv1.Proxy{StartedAt: timestamppb.New(restart)}}}
	if clusterAwaitsRestart(s, restart.Add(recentRestart), false) {
		t.Error("the wait ends without a recent restart")
	}
	if !clusterAwaitsRestart(s, restart.Add(time.Second), false) {
		t.Error("the wait goes on, although only the next restart can make the proxies agree")
	}
	s.Findings = append(s.Findings, &adminv1.ClusterFinding{Code: "STORAGE_UNREACHABLE"})
	if clusterAwaitsRestart(s, restart, false) {
		t.Error("the wait ends while a node is down")
	}
}

func TestWaitCanIgnoreOnlyAPassiveStandby(t *testing.T) {
	type group = []diagnosis.Storage
	for name, tc := range map[string]struct {
		change func(group)
		ends   bool
	}{
		"only the standby is down": {func(group) {}, true},
		"a slave is down too":      {func(g group) { g[1].Status, g[1].Err = nil, client.ErrUnreachable }, false},
		"failover is not ready":    {func(g group) { g[0].Status.Failover = electing("NO_QUORUM").Failover }, false},
		"the standby serves":       {func(g group) { g[0].Status.Site.Standby = true }, false},
		"both sites serve":         {func(g group) { g[0].Status.Site.OtherSite[0].Reason = "TWO_MASTERS" }, false},
	} {
		g := group{{Addr: "a:1", Status: electing("")}, {Addr: "b:1", Status: electing("")}}
		asMaster(g[0].Status)
		missing := []*storagev1.RemoteNode{{Address: "e:1", Reason: "STANDBY_MISSING"}}
		g[0].Status.Site = &storagev1.SiteStatus{OtherSite: missing}
		tc.change(g)
		s := admin.StatusOf(g)
		if groupAwaitsRestart(s, g, time.Now(), false) || groupAwaitsRestart(s, g, time.Now(), true) != tc.ends {
			t.Errorf("%s: the wait must end: %t; the problems: %+v", name, tc.ends, s.Problems)
		}
	}
}
