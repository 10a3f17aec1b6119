package grpcv2

import (
	"testing"
	"time"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
)

type silence func() time.Duration

func (f silence) Silence() time.Duration { return f() }

// The times count from the consumer's last heartbeat.
func TestHowLongASilentPushConsumerKeepsItsMessages(t *testing.T) {
	const second, never = time.Second, time.Hour
	for name, c := range map[string]struct {
		language                    v2.Language
		lastBytes, streamEnds, want time.Duration
	}{
		"cut off":                           {v2.Language_JAVA, 0, 31 * second, 130 * second},
		"cut off before its next heartbeat": {v2.Language_JAVA, 10 * second, 41 * second, 130 * second},
		"cut off without a stream":          {v2.Language_PYTHON, 10 * second, 0, 130 * second},
		"cut off behind a balancer":         {v2.Language_JAVA, never, never, 130 * second},
		"cut off, with rare heartbeats":     {v2.Language_RUST, 30 * second, 61 * second, 130 * second},
		"closed":                            {v2.Language_JAVA, never, 10 * second, 30 * second},
	} {
		var all pushConsumers
		var now time.Duration
		began, renewed := time.Now(), renewedFor(c.language)
		conn := silence(func() time.Duration { return max(0, now-c.lastBytes) })
		all.note("a", pushConsumer{conn: conn}, renewed, began)
		until := renewed
		for ; now < until; now += second {
			if len(all.due(began.Add(now), func(string) bool { return now < c.streamEnds })) > 0 {
				until = now + renewed
			}
		}
		if now != c.want || len(all.all) > 0 {
			t.Errorf("%s: it keeps them for %v, want %v; %d consumers are left", name, now, c.want, len(all.all))
		}
	}
}

// Its heartbeats go to other proxies. The last one came at some time in the 10 s before its last receive here.
func TestABlockedPushConsumerKeepsItsMessagesAtTheProxyOfItsStream(t *testing.T) {
	const second, lastReceive = time.Second, 200 * time.Second
	var all pushConsumers
	var now time.Duration
	began, renewed := time.Now(), renewedFor(v2.Language_NODE_JS)
	until := lastReceive - 10*second + renewed
	for ; now < until; now += second {
		if now <= lastReceive && now%(5*second) == 0 {
			all.noteReceive("a", pushConsumer{}, renewed, began.Add(now))
		}
		if len(all.due(began.Add(now), func(string) bool { return true })) > 0 {
			until = max(until, now+renewed)
		}
	}
	if got := now - lastReceive; got != 120*second || len(all.all) > 0 {
		t.Errorf("it keeps them for %v; %d consumers are left", got, len(all.all))
	}
}

func TestOnlyTheNextReceiveInItsAssignmentConfirmsAnAnswer(t *testing.T) {
	conn, to, at := &connection{}, &recipient{}, assignment{"a", "T", "broker-a", 1}
	conn.awaitReceive(at, to)
	conn.noteReceive(assignment{"b", "T", "broker-a", 1})
	conn.noteReceive(assignment{"a", "T", "broker-a", 2})
	if to.followed.Load() {
		t.Error("another receive has confirmed it")
	}
	if conn.noteReceive(at); !to.followed.Load() || len(conn.answered) > 0 {
		t.Error("the next receive has not confirmed it")
	}
}
