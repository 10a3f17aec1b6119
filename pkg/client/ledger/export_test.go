package ledger

import (
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
)

// Age lets a sender believe that no answer came for long.
func Age(s *Sender) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastReport = time.Time{}
}

// Accompany is as though another caller were appending all the time at each of the addresses: appends without options share a stream.
func Accompany(t *testing.T, c *Client, reachable ...string) {
	t.Helper()
	for _, addr := range reachable {
		n, err := c.nodes.Get(addr)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.ask(t.Context(), n); err != nil { // the first append asks for the limits
			t.Fatal(err)
		}
		l := c.lane(n, 0)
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

// Idle lets a client believe that no answer came for long.
func Idle(c *Client) { c.reported.Add(-int64(time.Hour)) }
