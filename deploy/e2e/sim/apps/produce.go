package apps

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/backoff"
)

const (
	// longestPause is that between two sends of a producer.
	longestPause = 3 * time.Second
	tries        = 3
	orderingKeys = 4
	longestDelay = 20 * time.Second
	longestBody  = 1000
	poisonOnceIn = 50
	// priorities are more than a topic has queues.
	priorities = 3
)

// producer is a protocol's side of a producer.
type producer interface {
	// run does the work in the background, such as answering checks, until ctx ends.
	run(ctx context.Context)
	// send makes one try. end sends the outcome of a transaction.
	send(ctx context.Context, m judge.Message, body []byte) (end func(ctx context.Context), err error)
}

func (a *Apps) produce(ctx context.Context, sending <-chan struct{}, s Stream, p producer) {
	c := a.newClient(s, "producer")
	for n := 1; backoff.Sleep(ctx, s.pause()); n++ {
		select {
		case <-sending:
			return
		default:
		}
		m := s.message(n)
		end := c.sendWithRetries(ctx, p, m)
		if !m.Transactional {
			continue
		}
		a.o.History.Decide(m.ID, end != nil && rand.N(4) > 0)
		if end != nil && rand.N(4) > 0 { // else the outcome is left to a check
			end(ctx)
		}
	}
}

// pause is twice as long on average for priorities and lite topics, which keeps the simulation fast.
func (s Stream) pause() time.Duration {
	if s.Type == v2.MessageType_LITE || s.Type == v2.MessageType_PRIORITY {
		return rand.N(2 * longestPause)
	}
	return rand.N(longestPause)
}

func (s Stream) message(n int) judge.Message {
	m := judge.Message{ID: fmt.Sprint(s.Topic, "-", n), Topic: s.Topic, Once: s.Once}
	m.Prioritized = s.Type == v2.MessageType_PRIORITY
	switch s.Type {
	case v2.MessageType_FIFO:
		m.Key = fmt.Sprint("key-", rand.N(orderingKeys))
	case v2.MessageType_DELAY:
		m.Due = time.Now().Add(rand.N(longestDelay)).Truncate(time.Millisecond)
	case v2.MessageType_TRANSACTION:
		m.Transactional = true
	case v2.MessageType_LITE:
		m.Key, m.Expiry = liteTopicOf(n), LiteExpiry
		fallthrough
	default:
		if n%poisonOnceIn == 0 {
			m.ID += poison
		}
	}
	return m
}

// sendWithRetries returns nil if all tries have failed.
func (c client) sendWithRetries(ctx context.Context, p producer, m judge.Message) (end func(context.Context)) {
	body := []byte(m.ID + " " + strings.Repeat(".", rand.N(longestBody)))
	for range tries {
		c.o.History.Try(m)
		call, cancel := context.WithTimeout(ctx, requestTimeout)
		end, err := p.send(call, m, body)
		cancel()
		if err == nil {
			c.o.History.Confirm(m.ID)
			c.noteServed()
			c.logf("has sent %s", m.ID)
			return end
		}
		c.logf("cannot send %s: %v", m.ID, err)
	}
	return nil
}
