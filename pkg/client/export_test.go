package client

import (
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
)

// Accompany is as though another caller were putting all the time, at each address where a stream can be opened now:
// the puts of a producer without options share it.
func Accompany(t *testing.T, c *Client, reachable ...string) {
	t.Helper()
	AccompanyFor(t, c, time.Minute, reachable...)
}

// AccompanyFor is Accompany for puts that have so much time.
func AccompanyFor(t *testing.T, c *Client, limit time.Duration, reachable ...string) {
	t.Helper()
	p := c.Producer(ProducerOptions{})
	for _, addr := range reachable {
		n, err := c.nodes.Get(addr)
		if err != nil {
			t.Fatal(err)
		}
		l := c.lane(n, p.waitsFor(n, limit))
		l.Enter()
		for began := time.Now(); !l.Enter(); backoff.Sleep(t.Context(), time.Millisecond) {
			l.Leave()
			if time.Since(began) > 10*time.Second {
				t.Fatal("no stream was opened")
			}
		}
		l.Leave()
	}
}
