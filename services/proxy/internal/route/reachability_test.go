package route

import (
	"context"
	"testing"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
)

func TestRefusalsAroundAnElectedMasterMayBeAPartition(t *testing.T) {
	refused := client.ErrUnreachable.WithMsg("dial tcp 10.0.0.1:10911: connect: connection refused")
	for role, want := range map[storagev1.Role]bool{
		storagev1.Role_ROLE_SYNC_MASTER: true, storagev1.Role_ROLE_SLAVE: false,
	} {
		var cs reachability
		cs.observe("own", &client.NodeStatus{Role: role, Failover: &storagev1.FailoverStatus{}}, nil, time.Now())
		cs.observe("second", nil, refused, time.Now())
		cs.observe("third", nil, refused, time.Now())
		if got := cs.majorityIsSilent(3); got != want {
			t.Errorf("beside a %v, a partition is possible: %t", role, got)
		}
	}
}

func TestOnlyANodeWhosePeersAreAbsentServesAsTheLast(t *testing.T) {
	unreachable := client.ErrUnreachable.WithMsg
	for name, tc := range map[string]struct {
		err                error
		masterServes, want bool
	}{
		"killed":            {unreachable("dial tcp 10.0.0.1:10911: connect: connection refused"), false, true},
		"silent":            {context.DeadlineExceeded, false, true},
		"cut off":           {context.DeadlineExceeded, true, false},
		"wrong certificate": {unreachable("tls: failed to verify certificate"), false, false},
		"running":           {nil, false, false},
	} {
		b := &Broker{Name: "a", Addresses: Addresses{Storages: []string{"own", "peer"}}}
		b.health.down.Store(true)
		b.health.hasActingMaster.Store(true)
		b.health.lastUpAt.Store(new(time.Time))
		b.health.reachability.observe("peer", nil, tc.err, time.Now())
		if tc.masterServes {
			b.health.masterSighting.Store(&masterSighting{at: time.Now().Add(time.Hour)})
		}
		if c := (&Cluster{brokers: []*Broker{b}}); c.IsServedByMinority("a") != tc.want || c.IsServedByMinority("b") {
			t.Errorf("%s: want %t for this broker group only", name, tc.want)
		}
	}
}

// CountAbsent is for the tests of package route_test.
func (b *Broker) CountAbsent() int { return b.health.reachability.countUnreachable() }
