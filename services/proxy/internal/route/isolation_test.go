package route

import (
	"context"
	"slices"
	"testing"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
)

func TestWhenAnIsolatedProxyMakesItsClientsReconnect(t *testing.T) {
	for name, tc := range map[string]struct {
		isolatedFor, deliversFor int64 // All times are in seconds.
		want                     []int64
	}{
		"a short silence":    {7, 0, nil},
		"no backlog":         {70, 0, []int64{8, 38, 68}},
		"a backlog":          {170, 100, []int64{8, 130, 160}},
		"an endless backlog": {400, 400, []int64{8, 308}},
	} {
		var i isolation
		var rounds []int64
		for second := range int64(500) {
			now := time.Unix(second, 0)
			if i.observe(second < tc.isolatedFor, min(second, tc.deliversFor), now); i.beginRound(now) {
				rounds = append(rounds, second)
			}
		}
		if !slices.Equal(rounds, tc.want) {
			t.Errorf("%s: the rounds begin at %v, want %v", name, rounds, tc.want)
		}
	}
}

func TestOneRoundOutlastsAnApplicationsPauseAfterAnError(t *testing.T) {
	const pause = 5 * time.Second
	var i isolation
	var outlasts []bool
	for second := range int64(100) {
		now := time.Unix(second, 0)
		if i.observe(true, 0, now); i.beginRound(now) {
			outlasts = append(outlasts, i.refusalTime() > pause)
		}
	}
	if want := []bool{false, true, false, false}; !slices.Equal(outlasts, want) {
		t.Errorf("the rounds outlast the pause: %v, want %v", outlasts, want)
	}
}

func TestRefusalsAroundAnElectedMasterMayBeAPartition(t *testing.T) {
	refused := client.ErrUnreachable.WithMsg("dial tcp 10.0.0.1:10911: connect: connection refused")
	for role, want := range map[storagev1.Role]bool{
		storagev1.Role_ROLE_SYNC_MASTER: true, storagev1.Role_ROLE_SLAVE: false,
	} {
		var cs contacts
		cs.note("own", &client.NodeStatus{Role: role, Failover: &storagev1.FailoverStatus{}}, nil, time.Now())
		cs.note("second", nil, refused, time.Now())
		cs.note("third", nil, refused, time.Now())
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
		b.found.down.Store(true)
		b.found.standsIn.Store(true)
		b.found.upAt.Store(new(time.Time))
		b.found.contacts.note("peer", nil, tc.err, time.Now())
		if tc.masterServes {
			b.found.served.Store(&servedWord{at: time.Now().Add(time.Hour)})
		}
		if c := (&Cluster{brokers: []*Broker{b}}); c.ServesAsLast("a") != tc.want || c.ServesAsLast("b") {
			t.Errorf("%s: want %t for this broker group only", name, tc.want)
		}
	}
}
