package classic

import (
	"cmp"
	"context"
	"encoding/json"
	"sync"
	"sync/atomic"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
)

const (
	cursorCost = 768 // bytes
	choiceCost = 256
	// noticeDelay lets a pull bring a move to its client first: after request 220, clients stop all their queues for 10
	// s.
	noticeDelay = time.Second
)

type groupQueue struct {
	broker *broker
	group  string
	queue
}

// cursor is the position of a connection in a queue.
type cursor struct {
	groupQueue
	conn      *conn
	notifying atomic.Bool
	turn      chan struct{} // capacity 1: held during a check, and while a commit lowers the offset

	mu sync.Mutex // guards the position; no other lock is taken under it
	position
}

// places is what a connection knows of its client's queues. The connection's lock guards it.
type places struct {
	cursors map[groupQueue]*cursor
	choices map[groupQueue]choice // without a group
	// copyEnds has the end in the log of the last retry that no slave had; without a queue.
	copyEnds  map[groupQueue]int64
	noticeDue bool
}

func (c *conn) cursor(q groupQueue) (*cursor, error) {
	if found := c.findCursor(q); found != nil {
		return found, nil
	}
	if !c.take(cursorCost) {
		return nil, errBusy
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cursors == nil {
		c.cursors = map[groupQueue]*cursor{}
	}
	if c.cursors[q] != nil {
		c.count(-cursorCost)
	} else {
		c.cursors[q] = &cursor{groupQueue: q, conn: c, turn: make(chan struct{}, 1), position: newPosition()}
	}
	return c.cursors[q], nil
}

func (c *conn) findCursor(q groupQueue) *cursor {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.cursors[q]
}

// cursorsOf returns those in a group, or in all for "", at a broker group, or at all for nil.
func (c *conn) cursorsOf(b *broker, group string) (all []*cursor) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for q, cursor := range c.cursors {
		if (b == nil || q.broker == b) && (group == "" || q.group == group) {
			all = append(all, cursor)
		}
	}
	return all
}

// with calls f under the lock.
func (c *cursor) with(f func(*position)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f(&c.position)
}

// lookedUp changes the choice of a connection in a queue. Without memory for it, the client is checked as any other.
func (c *conn) lookedUp(b *broker, q queue, change func(*choice)) {
	if !c.take(choiceCost) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	key := groupQueue{broker: b, queue: q}
	looked, known := c.choices[key]
	if known {
		c.count(-choiceCost)
	} else {
		looked.offset = -1
	}
	if c.choices == nil {
		c.choices = map[groupQueue]choice{}
	}
	change(&looked)
	c.choices[key] = looked
}

// takeChoice returns the choice of a connection in a queue, which counts for one pull.
func (c *conn) takeChoice(b *broker, q queue) choice {
	c.mu.Lock()
	defer c.mu.Unlock()
	key := groupQueue{broker: b, queue: q}
	looked, known := c.choices[key]
	if !known {
		return choice{offset: -1}
	}
	delete(c.choices, key)
	c.count(-choiceCost)
	return looked
}

// sender returns what a request and the heartbeat show of a client. guess is its kind if it has sent no heartbeat.
func (r *request) sender(st standing, guess configsyncv1.PullerKind) sender {
	from := sender{kind: guess, cpp: r.Language == frame.CPP}
	switch m := st.member; {
	case m == nil:
		return from
	case m.GetConsumeType() != activeConsumer:
		from.kind = pushed
	case guess == pushed:
		from.kind = plain
	}
	if st.member.GetBroadcasting() {
		from.broadcaster = st.member.GetClientId()
	}
	from.alone = st.alone
	return from
}

// pulls notes a pull, and the commit in it unless that is negative.
func (c *cursor) pulls(from sender, asked, commit int64) {
	looked, now := choice{offset: -1}, time.Now()
	c.mu.Lock()
	if c.jumps(asked) {
		c.mu.Unlock()
		looked = c.conn.takeChoice(c.broker, c.queue)
		c.mu.Lock()
	}
	c.pull(from, asked, looked, now)
	commits := commit >= 0 && c.committed(commit, false, now)
	c.mu.Unlock()
	if commits {
		c.broker.commits.add(c)
	}
}

// commits notes a request 15 of a consumer.
func (c *cursor) commits(from sender, offset int64) {
	now := time.Now()
	c.mu.Lock()
	if c.pulled {
		from.kind = c.kind // a pull shows more
	}
	c.sender = from
	commits, deaf := c.committed(offset, true, now), c.needsNotice(now)
	c.mu.Unlock()
	if commits {
		c.broker.commits.add(c)
	}
	if deaf {
		c.conn.noticeMoves()
	}
}

// inTurn runs f while no check is under way.
func (c *cursor) inTurn(ctx context.Context, f func() error) error {
	select {
	case c.turn <- struct{}{}:
		defer func() { <-c.turn }()
		return f()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// check returns nil when the coordinator has judged the position as it is.
func (c *cursor) check(ctx context.Context) error {
	return c.inTurn(ctx, func() error {
		for {
			c.mu.Lock()
			current, doubts, claim := c.current(), c.doubts, c.claim()
			c.mu.Unlock()
			if current {
				return nil
			}
			if s := c.conn.s; len(s.brokers) > 1 && !isRetry(c.topic) && claim.GetBroadcaster() == "" {
				s.logFailure("MarkHistory", c.conn, s.core.MarkHistory(ctx, c.broker.Broker, c.topic, c.group))
			}
			claim.CopyEnd = c.conn.copyEnd(c.broker, c.group)
			at, err := c.broker.Coordinator.CheckPosition(ctx, c.group, c.topic, c.id, claim)
			if err != nil {
				return err
			}
			c.with(func(p *position) { p.judged(at, doubts, c.broker.servingOf(at)) })
			if at.GetVerdict() == move || at.GetServing() == nil {
				c.conn.noticeMoves()
				c.conn.wake()
			}
		}
	})
}

// servingOf returns the coordinator that has answered; one of release 3 says that only in its stream.
func (b *broker) servingOf(at *checked) *coordinator.Serving {
	return cmp.Or(at.GetServing(), &coordinator.Serving{Epoch: b.serving.Load().GetEpoch()})
}

// doubtAll has the positions of a connection in a group, or in all for "", checked again: at once where the client is
// working on the queue, else when it comes back to it.
func (c *conn) doubtAll(b *broker, group string) {
	now := time.Now()
	for _, cursor := range c.cursorsOf(b, group) {
		urgent := false
		cursor.with(func(p *position) {
			p.doubt()
			urgent = p.working(now) || p.broadcaster != ""
		})
		if urgent {
			b.commits.add(cursor)
		}
	}
	c.wake()
}

func (c *conn) copyEnd(b *broker, group string) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.copyEnds[groupQueue{broker: b, group: group}]
}

// noteCopy notes the end of a retry that no slave is known to have.
func (c *conn) noteCopy(b *broker, group string, end int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.copyEnds == nil {
		c.copyEnds = map[groupQueue]int64{}
	}
	key := groupQueue{broker: b, group: group}
	if c.copyEnds[key] == 0 {
		c.count(choiceCost)
	}
	c.copyEnds[key] = max(c.copyEnds[key], end)
}

// noticeMoves soon tells the client of the moves that no pull has brought it.
func (c *conn) noticeMoves() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.noticeDue {
		c.noticeDue = true
		time.AfterFunc(noticeDelay, c.sendNotices)
	}
}

// movedQueue is a queue with its new offset, as the C++ client reads it.
type movedQueue struct {
	messageQueue
	Offset int64 `json:"offset"`
}

func (c *conn) sendNotices() {
	c.mu.Lock()
	c.noticeDue = false
	c.mu.Unlock()
	type subject struct {
		group, topic string
		cpp          bool
	}
	now, all := time.Now(), map[subject][]movedQueue{}
	for _, cursor := range c.cursorsOf(nil, "") {
		cursor.with(func(p *position) {
			if p.needsNotice(now) {
				of := subject{cursor.group, cursor.topic, p.cpp}
				q := messageQueue{cursor.broker.Name, cursor.id, cursor.topic}
				all[of] = append(all[of], movedQueue{q, p.target(now)})
			}
		})
	}
	for of, queues := range all {
		var table byQueue
		for _, q := range queues {
			table.add(q.messageQueue, q.Offset)
		}
		body := table.answer("").body
		if of.cpp {
			body, _ = json.Marshal(object{"offsetTable": queues}) // strings and numbers
		}
		fields := map[string]string{"group": of.group, "topic": of.topic, "timestamp": "0", "isForce": "true"}
		c.push(resetClient, fields, body, nil)
	}
}
