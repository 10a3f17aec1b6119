package groups

import (
	"testing"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/classictest"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
)

func TestEachChangeOfAMemberStateReachesTheCursor(t *testing.T) {
	for name, change := range map[string]func(*Conn, *requests.Request){
		"nothing":     func(*Conn, *requests.Request) {},
		"a heartbeat": func(c *Conn, _ *requests.Request) { _, _, _ = c.service.applyHeartbeat(c, 0, nil) },
		"a departure": func(c *Conn, _ *requests.Request) { c.service.removeConn(c) },
		"a move":      func(c *Conn, _ *requests.Request) { c.service.suspendMember("G", "a") },
		"a view": func(c *Conn, _ *requests.Request) {
			c.service.ApplyView(nil, &configsyncv1.PullerView{Group: "G"})
		},
		"time": func(_ *Conn, r *requests.Request) { r.StartedAt = r.StartedAt.Add(memberCheckInterval) },
	} {
		s, _ := newTestService()
		c := newTestConn(s, nil)
		r := classictest.NewRequest(c.Conn, frame.Command{})
		c.heartbeatAt = r.StartedAt
		at, err := s.ensureMembership(c, "G")
		if err != nil {
			t.Fatal(err)
		}
		at.member = &Member{Puller: &configsyncv1.Puller{ClientId: "a"}}
		var cache StateCache
		if _, err := c.CachedMemberState(&cache, r, "G", "T", true); err != nil {
			t.Fatal(err)
		}
		change(c, r)
		if kept := r.StartedAt.Before(cache.validUntil); kept != (name == "nothing") {
			t.Errorf("after %s, the state is cached: %v", name, kept)
		}
	}
}
