package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
)

// group is a consumer group of one topic.
type group struct {
	name, topic string
	retries     int
}

// The groups. Both gRPC clients are members of the first four. fragile has a Python process of its own, which messages
// crash. parking is consumed by this program: it puts every tenth message off until the load pauses.
var (
	push    = group{"push", "normal", 3}
	simple  = group{"simple", "normal", 2}
	fifo    = group{"fifo", "fifo", 3}
	tx      = group{"tx", "tx", 3}
	fragile = group{"fragile", "normal", 1}
	parking = group{"parking", "normal", -1}
)

// The groups of which both classic clients are members. Their programs have the same number of retries.
var (
	classic     = group{"classic", "normal", 3}
	classicFIFO = group{"classic-fifo", "fifo", 3}
	classicTx   = group{"classic-tx", "tx", 3}
	classics    = []group{classic, classicFIFO, classicTx}
)

// isOrdered reports whether the group of a name is.
func isOrdered(name string) bool { return name == fifo.name || name == classicFIFO.name }

func (g group) filters() bool { return g == push || g == classic }

// tags is the group's filter. The tag of a message is its kind.
func (g group) tags() string {
	if g.filters() {
		return "good||flaky||poison||delayed||crash||crash-once"
	}
	return "*"
}

func (g group) passes(kind string) bool { return !g.filters() || kind != "other" }

// message names one: a stream is a client's messages to a topic, or a message group.
type message struct {
	stream string
	number int
}

func (m message) topic() string {
	topic, _, _ := strings.Cut(m.stream, "-")
	return topic
}

// oneWay reports whether the message is sent without an answer. For its client it is "sent" once it is written.
func (m message) oneWay() bool { return strings.HasSuffix(m.stream, "-oneway") }

// load tells the clients what to send. Its methods may be called concurrently.
type load struct {
	// troubled has listeners fail and take up to a second; otherwise each takes work.
	troubled bool
	work     time.Duration
	// allWays has classic clients also send async and one-way, and more often than the gRPC clients.
	allWays bool

	mu      sync.Mutex
	clients []*program
	paused  bool
	numbers map[string]int     // the last of each stream
	kinds   map[message]string // of all that was ordered
}

func (l *load) kind(m message) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.kinds[m]
}

// pause returns the state before.
func (l *load) pause(on bool) (was bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	was, l.paused = l.paused, on
	return was
}

// order has a client send a message; without a kind, one of the usual mixture.
func (l *load) order(p *program, topic, kind string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.paused && kind == "" {
		return
	}
	m, work, padding := message{stream: topic + "-" + p.name}, l.work, ""
	if topic == fifo.topic {
		m.stream += fmt.Sprint(rand.N(8))
	} else if l.allWays && p.classic {
		m.stream += []string{"", "-async", "-oneway"}[rand.N(3)]
	}
	if kind == "" {
		kind = l.draw(topic)
	}
	if l.troubled && rand.N(25) == 0 {
		work = rand.N(time.Second)
	}
	if l.troubled && rand.N(50) == 0 {
		padding = strings.Repeat("x", 40<<10)
	}
	// A client that has ended is noticed by run.await.
	_, _ = fmt.Fprintln(p.input, l.next(m.stream, kind, work, padding))
}

// next returns the body of a stream's next message. It needs the lock.
func (l *load) next(stream, kind string, work time.Duration, padding string) string {
	l.numbers[stream]++
	m := message{stream, l.numbers[stream]}
	l.kinds[m] = kind
	return fmt.Sprintf("%s %s %d %s %d %s", m.topic(), stream, m.number, kind, work.Milliseconds(), padding)
}

// fill puts so many messages of 1 KiB into a queue, past the proxies.
func (r *run) fill(ctx context.Context, b *broker, at place, count int) {
	stream, padding := fmt.Sprintf("%s-go-%s%d", at.topic, b.name, at.id), strings.Repeat("x", 1<<10)
	all := make([]*client.Message, count)
	r.load.mu.Lock()
	for i := range all {
		body := r.load.next(stream, "good", r.load.work, padding)
		all[i] = &client.Message{Topic: at.topic, QueueId: &at.id, Tag: "good", Body: []byte(body)}
	}
	r.load.mu.Unlock()
	for batch := range slices.Chunk(all, 100) {
		results := must.Get(b.Client.Producer(client.ProducerOptions{}).PutBatch(ctx, batch))
		for i, result := range results {
			if result.GetStatus() == client.StatusOK {
				r.note("sent", "-", identify(batch[i].GetBody()))
			}
		}
	}
}

func (l *load) draw(topic string) string {
	switch n := rand.N(200); {
	case !l.troubled:
	case n < 1:
		return "poison"
	case n < 5:
		return "flaky"
	case topic == tx.topic && n < 40:
		return "rollback"
	case topic == tx.topic && n < 100:
		return "open"
	case topic == push.topic && n < 30:
		return "delayed"
	case topic == push.topic && n < 50:
		return "other"
	}
	return "good"
}

// run has the clients of one protocol send so many messages a second to each topic, and the others a third of that.
func (l *load) run(ctx context.Context, rate int, topics ...string) {
	for i := 0; backoff.Sleep(ctx, time.Second/time.Duration(rate)); i++ {
		for _, p := range l.clients {
			for _, topic := range topics {
				if p.classic == l.allWays || i%3 == 0 {
					l.order(p, topic, "")
				}
			}
		}
	}
}

// parker is the member of the group parking.
type parker struct {
	co   *coordinator.Client
	note func(what, group string, m message)

	mu     sync.Mutex
	parked map[string]message // by handle
}

func (p *parker) run(ctx context.Context) {
	for ctx.Err() == nil {
		b, err := p.co.Receive(ctx, coordinator.Request{
			Group: parking.name, Topic: parking.topic, Invisible: 10 * time.Second, Wait: 5 * time.Second,
		})
		if err != nil {
			backoff.Sleep(ctx, 200*time.Millisecond)
			continue
		}
		b.Done(len(b.Messages))
		for _, d := range b.Messages { // what a failed call leaves comes again
			if m := identify(d.GetMessage().GetBody()); m.number%10 > 0 {
				p.finish(ctx, d.Handle, m)
			} else if p.co.ChangeInvisible(ctx, parking.name, parking.topic, d.Handle, time.Hour) == nil {
				p.mu.Lock()
				p.parked[d.Handle] = m
				p.mu.Unlock()
				p.note("parked", parking.name, m)
			}
		}
	}
}

func (p *parker) finish(ctx context.Context, handle string, m message) {
	if p.co.Ack(ctx, parking.name, parking.topic, handle)[0] == nil {
		p.note("consumed", parking.name, m)
	}
}

// release consumes what was put off.
func (p *parker) release(ctx context.Context) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for handle, m := range p.parked {
		p.finish(ctx, handle, m)
	}
	clear(p.parked)
}

func identify(body []byte) (m message) {
	var topic string
	_, _ = fmt.Sscan(string(body), &topic, &m.stream, &m.number) // any other body is no message of the load
	return m
}
