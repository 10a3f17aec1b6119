package waiting

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/client"
)

// Where the messages go.
const (
	Topic  = "Waiting"
	Queues = 4

	group = "waiting"
)

// Kind says why a message waits.
type Kind uint8

// Kinds of messages. The transactions come last.
const (
	Level Kind = iota
	Timer
	Recalled
	Committed
	RolledBack
	CheckCommitted
	CheckRolledBack
)

func (k Kind) String() string {
	return [...]string{
		"level", "timer", "recalled", "committed", "rolled back", "committed by check", "rolled back by check",
	}[k]
}

// levels are the first delays of the default messageDelayLevel.
var levels = []time.Duration{time.Second, 5 * time.Second, 10 * time.Second, 30 * time.Second, time.Minute}

type promise uint8

const (
	none promise = iota
	always
	never
)

// Entry is one message. Its times are milliseconds since 1970.
type Entry struct {
	Kind         Kind
	Copies       int32
	Due          int64 // of a transaction: when it was decided
	Stored, Seen int64 // of the first copy

	promise promise
}

// Book is the history of the messages of one cluster. Its zero value is ready for concurrent use.
type Book struct {
	mu        sync.Mutex
	entries   []Entry
	confirmed [CheckRolledBack + 1]int
	failed    int
	foreign   []string
}

func (b *Book) add(e Entry) (int, *client.Message) {
	b.mu.Lock()
	defer b.mu.Unlock()
	n := len(b.entries)
	b.entries = append(b.entries, e)
	return n, &client.Message{Topic: Topic, QueueId: new(int32(n / 2 % Queues)), Body: fmt.Appendf(nil, "%-100d", n)}
}

// entry returns the entry of a message; nil: it was never sent.
func (b *Book) entry(m *client.StoredMessage) *Entry {
	n, err := strconv.Atoi(strings.TrimSpace(string(m.GetMessage().GetBody())))
	if err != nil || n < 0 || n >= len(b.entries) {
		return nil
	}
	return &b.entries[n]
}

func (b *Book) note(n int, confirmed bool, p promise, due int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	e := &b.entries[n]
	e.promise, e.Due = p, max(e.Due, due)
	if confirmed {
		b.confirmed[e.Kind]++
	} else {
		b.failed++
	}
}

// Delayed returns a message of the kind Timer or Level, and what takes the outcome of its put. The level is the highest
// within the delay, or else the first.
func (b *Book) Delayed(k Kind, delay time.Duration) (*client.Message, func(client.Outcome)) {
	level := 1
	if k == Level {
		for level < len(levels) && levels[level] <= delay {
			level++
		}
		delay = levels[level-1]
	}
	due := time.Now().Add(delay).UnixMilli()
	n, m := b.add(Entry{Kind: k, Due: due})
	if k == Level {
		m = client.WithDelayLevel(m, level)
	} else {
		m = client.WithDeliveryTime(m, time.UnixMilli(due))
	}
	return m, func(o client.Outcome) {
		stored := o.Result.GetStoreTimestamp()
		switch {
		case o.Result.GetStatus() != client.StatusOK:
			b.note(n, false, none, 0)
		case k == Level:
			b.note(n, true, always, stored+delay.Milliseconds())
		default:
			b.note(n, true, always, stored) // the put itself may have taken longer than the delay
		}
	}
}

// Put puts a message of any kind, and recalls or decides it as the kind says. Transactions ignore the delay.
func (b *Book) Put(ctx context.Context, p *client.Producer, k Kind, delay time.Duration) {
	switch k {
	case Level, Timer:
		m, done := b.Delayed(k, delay)
		r, err := p.Put(ctx, m)
		done(client.Outcome{Result: r, Err: err})
	case Recalled:
		n, m := b.add(Entry{Kind: k, Due: time.Now().Add(delay).UnixMilli()})
		r, err := p.Put(ctx, client.WithDelay(m, delay))
		if err == nil && r.GetStatus() == client.StatusOK {
			if _, err := p.Recall(ctx, Topic, r.GetRecallHandle()); err == nil {
				b.note(n, true, never, 0)
				return
			}
		}
		b.note(n, false, none, 0)
	default:
		b.transact(ctx, p, k)
	}
}

// transact acts as an application does: without PUT_OK for the half message its own transaction is rolled back.
func (b *Book) transact(ctx context.Context, p *client.Producer, k Kind) {
	n, m := b.add(Entry{Kind: k})
	r, err := p.PutHalf(ctx, group, m)
	ok, outcome := err == nil && r.GetStatus() == client.StatusOK, never
	if ok && (k == Committed || k == CheckCommitted) {
		outcome = always
	}
	b.note(n, ok, outcome, time.Now().UnixMilli())
	if ok && k < CheckCommitted {
		_ = p.EndTransaction(ctx, group, r.GetTransactionId(), outcome.decision()) // or else a check comes
	}
}

func (p promise) decision() client.Decision {
	return [...]client.Decision{none: client.Undecided, always: client.Commit, never: client.RollBack}[p]
}

// AnswerChecks answers the master's questions about open transactions until ctx ends.
func (b *Book) AnswerChecks(ctx context.Context, p *client.Producer) error {
	decide := func(_ context.Context, c *client.Check) client.Decision {
		b.mu.Lock()
		defer b.mu.Unlock()
		if e := b.entry(c.GetMessage()); e != nil {
			return e.promise.decision()
		}
		return client.Undecided
	}
	return p.AnswerChecks(ctx, client.CheckOptions{Group: group, Decide: decide})
}

// Saw notes a message of the topic. Each is to be read once.
func (b *Book) Saw(m *client.StoredMessage) {
	b.mu.Lock()
	defer b.mu.Unlock()
	e := b.entry(m)
	if e == nil {
		b.foreign = append(b.foreign, fmt.Sprintf("the message at offset %d was never sent", m.GetOffset()))
		return
	}
	e.Copies++
	if e.Copies == 1 {
		e.Stored, e.Seen = m.GetStoreTimestamp(), time.Now().UnixMilli()
	}
}

// Live returns the number of messages that were confirmed or are under way.
func (b *Book) Live() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.entries) - b.failed
}

// Drained reports whether nothing waits at a node.
func Drained(s *client.NodeStatus) bool {
	d := s.GetDelivery()
	return d.GetDelivering() && d.GetLevelMessages()+d.GetTimedMessages()+d.GetOpenTransactions() == 0
}

// Verdict is what became of the messages.
type Verdict struct {
	Lost, Early []string
	Forbidden   []string       // recalled, rolled back, committed twice, or never sent
	Delivered   []Entry        // all others that were seen
	Confirmed   map[string]int // by kind
	Unconfirmed int
	Repeats     int // of delayed messages
}

// Judge is for when nothing waits any more and the topic has been read to its end.
func (b *Book) Judge() Verdict {
	b.mu.Lock()
	defer b.mu.Unlock()
	v := Verdict{Forbidden: append([]string(nil), b.foreign...), Confirmed: map[string]int{}, Unconfirmed: b.failed}
	for k, n := range b.confirmed {
		if n > 0 {
			v.Confirmed[Kind(k).String()] = n
		}
	}
	for n, e := range b.entries {
		var list *[]string
		switch {
		case e.Copies == 0 && e.promise == always:
			list = &v.Lost
		case e.Copies == 0:
		case e.promise == never, e.Kind >= Committed && e.Copies > 1:
			list = &v.Forbidden
		case e.Stored < e.Due:
			list = &v.Early
		default:
			v.Delivered, v.Repeats = append(v.Delivered, e), v.Repeats+int(e.Copies)-1
		}
		if list != nil {
			*list = append(*list, fmt.Sprintf("waiting message %d: %v", n, e))
		}
	}
	return v
}

func (e Entry) String() string {
	s := fmt.Sprintf("%v, due at %s, %d copies", e.Kind, time.UnixMilli(e.Due).Format("15:04:05.000"), e.Copies)
	if e.Copies > 0 {
		s += fmt.Sprintf(", the first stored at %+d ms", e.Stored-e.Due)
	}
	return s
}
