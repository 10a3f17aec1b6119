package cli

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin/diagnosis"
	"github.com/tandemlog/tandem/pkg/client/clienttest"
)

// electing is a slave in sync that has failover and this reason for its group, after the changes.
func electing(reason string, changes ...func(*client.NodeStatus)) *client.NodeStatus {
	s := &client.NodeStatus{
		Cluster: "c", BrokerName: "a", Role: storagev1.Role_ROLE_SLAVE, Whole: true, Version: "test",
		Upstream: &storagev1.UpstreamStatus{State: storagev1.LinkState_LINK_STATE_IN_SYNC},
		Failover: &storagev1.FailoverStatus{
			GroupReady: reason == "", GroupReason: reason, GroupRemedy: "mend the group",
			Silence: durationpb.New(310 * time.Millisecond), Timeout: durationpb.New(3 * time.Second),
		},
	}
	for _, change := range changes {
		change(s)
	}
	return s
}

func asMaster(s *client.NodeStatus) { s.Role, s.Open = storagev1.Role_ROLE_SYNC_MASTER, true }

func inSilence(s *client.NodeStatus)       { s.Failover.Silence = durationpb.New(1234 * time.Millisecond) }
func withoutLink(s *client.NodeStatus)     { s.Upstream = nil }
func withoutFailover(s *client.NodeStatus) { s.Failover = nil }

func withObstacle(o string) func(*client.NodeStatus) {
	return func(s *client.NodeStatus) { s.Failover.Obstacle, s.Failover.ObstacleRemedy = o, "mend the node" }
}

func TestFailoverColumn(t *testing.T) {
	stands := func(s *client.NodeStatus) { s.Failover.CandidateEpoch = 7 }
	for want, s := range map[string]*client.NodeStatus{
		"off":                   electing("", withoutFailover),
		"ready":                 electing(""),
		"waiting 1.2s/3s":       electing("", inSilence),
		"waiting 300ms/3s":      electing("", withoutLink),
		"candidate for epoch 7": electing("NO_MASTER", inSilence, stands),
		"PRIORITY_0":            electing("NO_MASTER", inSilence, withObstacle("PRIORITY_0")),
		"NO_QUORUM":             electing("NO_QUORUM", asMaster),
	} {
		if got := diagnosis.Failover(s); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestFailoverOfTheGroup(t *testing.T) {
	const (
		ready   = "failover: ready"
		elects  = "elects one by itself after 3s"
		exposed = "would not survive the loss of its master\n  ! NO_QUORUM\n    -> mend the group\n"
	)
	newer := func(s *client.NodeStatus) { s.Epochs = []*storagev1.Epoch{{Epoch: 2}} }
	other := func(s *client.NodeStatus) { s.BrokerName = "b" }
	for name, tc := range map[string]struct {
		a, b *client.NodeStatus
		want string
	}{
		"off":                {electing("", withoutFailover), nil, "failover: off"},
		"the master decides": {electing("NO_QUORUM", asMaster), electing(""), exposed},
		"only a slave":       {electing("NO_QUORUM"), nil, exposed},
		"a replaced master":  {electing("NO_QUORUM", asMaster), electing("", newer), ready},
		"a slave is cut off": {electing("NO_QUORUM", inSilence), electing(""), ready},
		"just killed":        {electing("", withoutLink), nil, elects},
		"a quorum is left":   {electing("NO_QUORUM", inSilence), electing("NO_MASTER", inSilence), elects},
		"none is left":       {electing("NO_QUORUM", inSilence), nil, "cannot elect one\n  ! NO_QUORUM"},
		"mixed":              {electing("", asMaster, withoutFailover), electing("CONFIG_DIFFERS"), "! CONFIG_DIFFERS"},
		"two groups":         {electing("", asMaster), electing("NO_QUORUM", other), "of b (cluster c): not ready"},
	} {
		for _, all := range [][]diagnosis.Storage{{{Status: tc.a}, {Status: tc.b}}, {{Status: tc.b}, {Status: tc.a}}} {
			var b bytes.Buffer
			page{w: &b, width: 100}.groups(all)
			if !strings.Contains(b.String(), tc.want) {
				t.Errorf("%s: %q, want %q", name, b.String(), tc.want)
			}
		}
	}
}

func TestStatusWithFailover(t *testing.T) {
	s := clienttest.Start(t, clienttest.Options{})
	unreached := func(s *client.NodeStatus) { s.UnreachedPeers = []string{"b:1", "c:1"} }
	for _, tc := range []struct {
		st    *client.NodeStatus
		code  int
		shown string
	}{
		{electing("", asMaster), exitOK, "\n\nfailover: ready"},
		{electing("NOT_AGREED", asMaster), exitFailed, "! NOT_AGREED"},
		{electing("", withObstacle("PRIORITY_0")), exitOK, "  PRIORITY_0\n\nfailover: ready"},
		{electing("", withObstacle("DISK_FULL")), exitOK, "! cannot take over: DISK_FULL\n    -> mend the node"},
		{electing("", asMaster, withoutFailover, unreached), exitOK, "from b:1, c:1"},
	} {
		s.OnStatus(func(st *storagev1.StatusResponse) { proto.Reset(st); proto.Merge(st, tc.st) })
		if r := ctl(t, s.Addr(), "", "status"); r.code != tc.code || !strings.Contains(r.out, tc.shown) {
			t.Errorf("%q: %+v", tc.shown, r)
		}
		if r := ctl(t, s.Addr(), "", "status", "-o", "json"); r.code != tc.code || strings.Count(r.out, "\n") != 1 {
			t.Errorf("%q, JSON: %+v", tc.shown, r)
		}
	}
}

func TestPromoteAndDemoteWithFailover(t *testing.T) {
	for want, got := range map[string]string{
		"no promotion is needed":       promoteQuestion("a:1", electing("NO_MASTER"), true),
		"and a slave takes over":       demoteQuestion("a:1", electing("", asMaster)),
		"without a master (NO_QUORUM)": demoteQuestion("a:1", electing("NO_QUORUM", asMaster)),
		"b:1 has taken over":           successorText(electing(""), "b:1"),
		"shows the election":           successorText(electing(""), ""),
	} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is missing in %q", want, got)
		}
	}
}
