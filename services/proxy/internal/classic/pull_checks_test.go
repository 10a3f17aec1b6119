package classic

import (
	"testing"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
)

func TestEachChangeOfAMemberStateReachesTheCursor(t *testing.T) {
	for name, change := range map[string]func(*groupRegistry, *pull){
		"nothing":     func(*groupRegistry, *pull) {},
		"a heartbeat": func(gs *groupRegistry, p *pull) { _, _, _ = gs.applyHeartbeat(p.conn, 0, nil) },
		"a departure": func(gs *groupRegistry, p *pull) { gs.removeConn(p.conn) },
		"a move":      func(gs *groupRegistry, _ *pull) { gs.suspendMember("G", "a") },
		"a view":      func(gs *groupRegistry, _ *pull) { gs.applyView(nil, &configsyncv1.PullerView{Group: "G"}) },
		"time":        func(_ *groupRegistry, p *pull) { p.request.startedAt = p.request.startedAt.Add(memberCheckInterval) },
	} {
		gs, now := newGroupRegistry(nil), time.Now()
		c := &conn{server: &Server{groups: gs, opts: Options{MaxMemory: 1 << 20}}, heartbeatAt: now}
		at, err := gs.ensureMembership(c, "G")
		if err != nil {
			t.Fatal(err)
		}
		at.member = &member{Puller: &configsyncv1.Puller{ClientId: "a"}}
		p := &pull{conn: c, groupQueue: groupQueue{group: "G"}}
		p.request, p.cursor = &Request{Command: new(frame.Command), conn: c, pull: p, startedAt: now}, &cursor{conn: c}
		if _, err := p.memberState(true); err != nil {
			t.Fatal(err)
		}
		change(gs, p)
		if kept := p.request.startedAt.Before(p.cursor.memberCache.validUntil); kept != (name == "nothing") {
			t.Errorf("after %s, the state is cached: %v", name, kept)
		}
	}
}
