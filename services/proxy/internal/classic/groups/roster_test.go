package groups

import (
	"testing"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
)

// movedPull returns the pull of a Go client whose heartbeat with the filter "n > 1" has gone to another proxy.
func movedPull() (*Conn, FilterQuery, *groupRoster) {
	s, b := newTestService()
	consumer := &configsyncv1.Puller{
		ClientId: "a", Address: "there", Heartbeats: &configsyncv1.PullerHeartbeats{Version: 10},
	}
	s.ApplyRoster(b, &configsyncv1.PullerRoster{
		Group: "G", Complete: true, Proxies: []uint64{2}, Members: []*configsyncv1.RosterMember{{Puller: consumer}},
		Topics: []*configsyncv1.PulledTopic{{Topic: "T", Sql: true, Expression: "n > 1"}},
	})
	return newTestConn(s, nil), FilterQuery{Group: "G", Topic: "T", FromGoClient: true}, s.memberRosters[b]["G"]
}

func TestAPullWaitsIfTheRosterMayLackItsFilter(t *testing.T) {
	for name, change := range map[string]func(*FilterQuery, *groupRoster){
		"a member is missing": func(_ *FilterQuery, r *groupRoster) { r.Complete = false },
		"topics are missing": func(_ *FilterQuery, r *groupRoster) {
			r.Topics = append(r.Topics, &configsyncv1.PulledTopic{})
		},
		"the stream has ended": func(_ *FilterQuery, r *groupRoster) { r.streamEndedAt = time.Now() },
		"the pull is newer":    func(p *FilterQuery, _ *groupRoster) { p.SubVersion = 11 },
	} {
		c, q, r := movedPull()
		if c.EffectiveFilter(q, MemberState{}) == nil {
			t.Fatal("the pull waits although the roster has its filter")
		}
		if change(&q, r); c.EffectiveFilter(q, MemberState{}) != nil {
			t.Errorf("%s, and the pull gets the roster's filter", name)
		}
	}
}

func TestAClientThatReturnsDoesNotGetTheFilterThatItHasReplaced(t *testing.T) {
	c, q, _ := movedPull()
	m := &Member{
		Puller:        &configsyncv1.Puller{ClientId: "a", Address: "here"},
		subscriptions: map[string]*wire.Subscription{"T": wire.NewSubscription("n > 5", "SQL92")},
	}
	for version, want := range map[int64]string{9: "n > 1", 11: "n > 5"} {
		st := MemberState{Member: m, heartbeatSummary: &configsyncv1.PullerHeartbeats{Version: version}}
		if got := c.EffectiveFilter(q, st); got == nil || got.Expression != want {
			t.Errorf("after a heartbeat with version %d the filter is %+v, want %q", version, got, want)
		}
	}
}

func TestARosterThatNoCoordinatorReplacesExpires(t *testing.T) {
	c, _, r := movedPull()
	for age, want := range map[time.Duration]int{0: 1, rosterLifetime: 0} {
		r.streamEndedAt = time.Now().Add(-age)
		if got, _ := c.service.CountOtherProxies("G"); got != want {
			t.Errorf("after %v, %d proxies are asked, want %d", age, got, want)
		}
	}
}
