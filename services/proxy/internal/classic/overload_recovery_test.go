package classic

import (
	"bufio"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/testkit"
)

// steadyClient writes one byte at each interval.
type steadyClient struct{ interval time.Duration }

func (c steadyClient) Read([]byte) (int, error) {
	<-time.After(c.interval)
	return 1, nil
}

func TestRefusalsEndWhenTheProxyWaitsForItsClient(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		c := &conn{s: overloadServer(), backlog: newBacklog()}
		c.backlog.heldBack = c.s.maxSendDelay() + 2*idleRead
		in := bufio.NewReader(steadyClient{idleRead / 2})
		var err error
		for range 10 {
			if err := c.awaitFrame(in); err != nil {
				t.Fatal(err)
			}
			in.Discard(1)
			err = c.admitSend(sendBornAt(time.UnixMilli(0), 0), 1) // it has no time of birth
		}
		if err != nil {
			t.Errorf("a client without a backlog is still refused: %v", err)
		}
	})
}

func TestAClockThatHasFallenBehindIsNoBacklog(t *testing.T) {
	b, now := newBacklog(), time.Unix(1e9, 0)
	b.age(now.UnixMilli(), now)
	behind := now.Add(-time.Minute).UnixMilli()
	b.age(behind, now)
	b.heldBack = time.Hour
	if age := b.age(behind, now); age != 0 {
		t.Errorf("a send that has come at once has waited for %v", age)
	}
}
