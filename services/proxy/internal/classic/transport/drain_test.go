package transport

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestAConnectionOutlastsALateGoAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &Conn{server: new(Server), closed: make(chan struct{})}
		c.close = sync.OnceFunc(func() { close(c.closed) })
		c.drainState = drainState{javaVersion: firstGoAwayVersion, hasSentMessages: true}
		const late = goAwayGrace * 3 / 2
		time.AfterFunc(late, func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.drainState.sentGoAway = true
			c.stateChanged.Fire()
		})
		began := time.Now()
		c.Drain()
		if left := time.Since(began) - late; left != goAwayGrace {
			t.Errorf("the connection has ended %v after GO_AWAY, want %v", left, goAwayGrace)
		}
	})
}
