package classic

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestAConnectionOutlastsALateGoAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &conn{s: new(Server), closed: make(chan struct{}), abandonSends: func() {}}
		c.close = sync.OnceFunc(func() { close(c.closed) })
		c.leaving = leaving{version: firstGoAway, produces: true}
		const late = moveTime * 3 / 2
		time.AfterFunc(late, func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.leaving.sentAway = true
			c.progress.Fire()
		})
		began := time.Now()
		c.drain()
		if left := time.Since(began) - late; left != moveTime {
			t.Errorf("the connection has ended %v after GO_AWAY, want %v", left, moveTime)
		}
	})
}
