package classic

import (
	"testing"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
)

// movedPull returns the pull of a Go client whose heartbeat with the filter "n > 1" has gone to another proxy.
func movedPull() (*pull, *groupRoster) {
	b := new(Broker)
	gs := newGroupRegistry([]*Broker{b})
	consumer := &configsyncv1.Puller{
		ClientId: "a", Address: "there", Heartbeats: &configsyncv1.PullerHeartbeats{Version: 10},
	}
	gs.applyRoster(b, &configsyncv1.PullerRoster{
		Group: "G", Complete: true, Proxies: []uint64{2}, Members: []*configsyncv1.RosterMember{{Puller: consumer}},
		Topics: []*configsyncv1.PulledTopic{{Topic: "T", Sql: true, Expression: "n > 1"}},
	})
	return &pull{
		groupQueue: groupQueue{b, "G", queue{"T", 0}}, conn: &conn{server: &Server{groups: gs}},
		request: &Request{Command: &frame.Command{Language: frame.Go}},
	}, gs.memberRosters[b]["G"]
}

func TestAPullWaitsIfTheRosterMayLackItsFilter(t *testing.T) {
	for name, change := range map[string]func(*pull, *groupRoster){
		"a member is missing": func(_ *pull, r *groupRoster) { r.Complete = false },
		"topics are missing": func(_ *pull, r *groupRoster) {
			r.Topics = append(r.Topics, &configsyncv1.PulledTopic{})
		},
		"the stream has ended": func(_ *pull, r *groupRoster) { r.streamEndedAt = time.Now() },
		"the pull is newer":    func(p *pull, _ *groupRoster) { p.subVersion = 11 },
	} {
		p, r := movedPull()
		if p.effectiveFilter(memberState{}) == nil {
			t.Fatal("the pull waits although the roster has its filter")
		}
		if change(p, r); p.effectiveFilter(memberState{}) != nil {
			t.Errorf("%s, and the pull gets the roster's filter", name)
		}
	}
}

func TestAClientThatReturnsDoesNotGetTheFilterThatItHasReplaced(t *testing.T) {
	p, _ := movedPull()
	m := &member{
		Puller:        &configsyncv1.Puller{ClientId: "a", Address: "here"},
		subscriptions: map[string]*subscription{"T": newSubscription("n > 5", "SQL92")},
	}
	for version, want := range map[int64]string{9: "n > 1", 11: "n > 5"} {
		st := memberState{group: &group{name: "G"}, member: m, heartbeatSummary: &configsyncv1.PullerHeartbeats{Version: version}}
		if got := p.effectiveFilter(st); got == nil || got.expression != want {
			t.Errorf("after a heartbeat with version %d the filter is %+v, want %q", version, got, want)
		}
	}
}

func TestARosterThatNoCoordinatorReplacesExpires(t *testing.T) {
	p, r := movedPull()
	for age, want := range map[time.Duration]int{0: 1, rosterLifetime: 0} {
		r.streamEndedAt = time.Now().Add(-age)
		if got, _ := p.conn.server.groups.countOtherProxies("G"); got != want {
			t.Errorf("after %v, %d proxies are asked, want %d", age, got, want)
		}
	}
}
