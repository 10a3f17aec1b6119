package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client"
)

// fate is what the client said of a message.
type fate uint8

const (
	maybe  fate = iota // stored or not: no answer, or fewer copies than asked for
	stored             // PUT_OK
	absent             // certainly not stored
)

// put is one numbered message.
type put struct {
	fate      fate
	offset    int64
	queue     int32
	queueOffs int64
	what      string // status or error
}

// ledger remembers every message that was sent to a cluster. The number of a message is its index.
type ledger struct {
	mu       sync.Mutex
	puts     []put
	statuses map[string]int
	kept     atomic.Int64 // puts that may be stored
}

func newLedger() *ledger { return &ledger{statuses: map[string]int{}} }

// next returns a new message.
func (l *ledger) next() (int, *client.Message) {
	l.mu.Lock()
	n := len(l.puts)
	l.puts = append(l.puts, put{what: "no outcome"})
	l.mu.Unlock()
	q := int32(n % queues)
	return n, &client.Message{Topic: topic, QueueId: &q, Body: body(n), Keys: []string{"n" + strconv.Itoa(n)}}
}

// body has a length of its own for each number, so that records end everywhere in a file.
func body(n int) []byte {
	return fmt.Appendf(nil, "message %d %s", n, strings.Repeat(string(rune('a'+n%26)), 1+n*7919%700))
}

func (l *ledger) note(n int, r *client.Result, err error) {
	p := put{}
	switch {
	case err == nil && r.GetStatus() == client.StatusOK:
		p = put{fate: stored, offset: r.GetOffset(), queue: r.GetQueueId(), queueOffs: r.GetQueueOffset()}
	case errors.Is(err, client.ErrOutcomeUnknown), err == nil && client.Stored(r.GetStatus()):
	default:
		p.fate = absent
	}
	if p.fate != absent {
		l.kept.Add(1)
	}
	p.what = "not stored"
	if err == nil {
		p.what = client.StatusName(r.GetStatus())
	} else if p.fate == maybe {
		p.what = "unknown"
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.statuses[p.what]++
	if err != nil {
		p.what += ": " + err.Error()
	}
	l.puts[n] = p
}

// load puts messages until it is stopped.
type load struct {
	stop    chan struct{}
	wg      sync.WaitGroup
	pace    time.Duration // pause after each put, or each eight of a stream
	writers []*timeline   // when each was answered PUT_OK
	until   time.Time     // when it will be stopped; zero: not known
	full    func() bool   // with more messages, retention would remove some before they are checked
}

func startLoad(ctx context.Context, c *group, l *ledger, until time.Time) *load {
	ld, most := &load{stop: make(chan struct{}), until: until}, l.kept.Load()+(c.logSize-4*logFile)/messageSize
	ld.full = func() bool { return c.logSize > 0 && l.kept.Load() > most }
	o := client.ProducerOptions{RetryFor: 200 * time.Millisecond, MaxInFlight: 128, MaxBatch: 16}
	unary, streams := 4, 2
	if c.failover {
		o, unary, streams, ld.pace = client.ProducerOptions{MaxInFlight: 128}, 2, 1, 150*time.Millisecond
	}
	p := c.Client.Producer(o)
	for i := range unary + streams {
		write, progress := ld.unary, &timeline{}
		if i >= unary {
			write = ld.stream
		}
		ld.writers = append(ld.writers, progress)
		ld.wg.Go(func() { write(ctx, p, l, progress) })
	}
	if c.logSize > 0 {
		ld.wg.Go(func() { ld.wait(ctx, c, p) })
	}
	return ld
}

func (ld *load) ended(ctx context.Context) bool {
	select {
	case <-ld.stop:
		return true
	default:
		return ctx.Err() != nil || ld.full()
	}
}

func (ld *load) unary(ctx context.Context, p *client.Producer, l *ledger, progress *timeline) {
	for !ld.ended(ctx) {
		n, m := l.next()
		r, err := p.Put(ctx, m)
		l.note(n, r, err)
		if l.refused(n) {
			backoff.Sleep(ctx, 10*time.Millisecond)
		} else {
			progress.mark()
		}
		backoff.Sleep(ctx, ld.pace)
	}
}

// refused keeps writers from hammering a cluster that takes nothing.
func (l *ledger) refused(n int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.puts[n].fate != stored
}

func (ld *load) stream(ctx context.Context, p *client.Producer, l *ledger, progress *timeline) {
	for !ld.ended(ctx) {
		// The error is that of the last message, which its callback has noted.
		_ = p.Stream(ctx, func(s *client.Sender) error {
			for sent := 1; !ld.ended(ctx); sent++ {
				n, m := l.next()
				done := func(o client.Outcome) {
					if l.note(n, o.Result, o.Err); !l.refused(n) {
						progress.mark()
					}
				}
				if _, err := s.Send(ctx, m, done); err != nil {
					l.note(n, nil, err)
					return err
				}
				if sent%8 == 0 {
					backoff.Sleep(ctx, max(ld.pace, 5*time.Millisecond))
				}
			}
			return nil
		})
		backoff.Sleep(ctx, 10*time.Millisecond)
	}
}

// end stops the writers and waits for the outcomes.
func (ld *load) end() {
	close(ld.stop)
	ld.wg.Wait()
}
