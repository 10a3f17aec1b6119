package classic

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
)

const (
	// commitPause gathers the commits that come with pulls.
	commitPause = 200 * time.Millisecond
	cursorCost  = 512 // bytes
	// maxPending bounds the commits that wait for a config sync node. Clients repeat theirs every 5 s.
	maxPending = 1 << 18
)

type groupQueue struct {
	link  *link
	group string
	queue
}

// cursor is where the client of a connection stands in a queue. Classic clients do not know of resets, so the cursor
// keeps the reset epoch for them: without it their next commit would undo an operator's reset.
type cursor struct {
	groupQueue
	conn      *conn
	notifying atomic.Bool

	// The lock of the link's commits guards the following.
	offset int64   // the last commit; -1: none
	epoch  *uint32 // nil: not known yet
	// After a reset, the client is moving until it asks for the target. It still commits offsets from before, which
	// are above the limit of what it was given since.
	wasReset, moving bool
	target, limit    int64
}

func (c *conn) cursor(q groupQueue) (*cursor, error) {
	c.mu.Lock()
	found := c.cursors[q]
	c.mu.Unlock()
	if found != nil {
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
		c.cursors[q] = &cursor{groupQueue: q, conn: c, offset: -1}
	}
	return c.cursors[q], nil
}

// commits takes offsets to the config sync node of a broker group.
type commits struct {
	link     *link
	due      chan struct{} // capacity 1
	flushing chan struct{} // capacity 1: held during a flush

	mu      sync.Mutex
	pending map[*cursor]bool
}

func newCommits(l *link) *commits {
	return &commits{link: l, due: make(chan struct{}, 1), flushing: make(chan struct{}, 1), pending: map[*cursor]bool{}}
}

// add has an offset committed soon. An unchanged one is committed too, as that is how a reset is noticed.
func (cs *commits) add(c *cursor, offset int64) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if c.wasReset && offset > c.limit {
		offset = c.target
	}
	if c.offset = offset; len(cs.pending) < maxPending {
		cs.pending[c] = true
		nudge(cs.due)
	}
}

// again has the last commits of cursors made once more.
func (cs *commits) again(cursors []*cursor) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for _, c := range cursors {
		if c.link == cs.link && c.offset >= 0 && len(cs.pending) < maxPending {
			cs.pending[c] = true
			nudge(cs.due)
		}
	}
}

// moved returns where a client must go on that asks for an offset from before a reset.
func (cs *commits) moved(c *cursor, asked int64) (to int64, moved bool) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	c.moving = c.moving && asked != c.target
	return c.target, c.moving
}

func (cs *commits) handedOut(c *cursor, next int64) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if !c.moving {
		c.limit = max(c.limit, next)
	}
}

// begin notes that the client takes a queue up at the group's offset.
func (cs *commits) begin(c *cursor, epoch uint32, offset int64) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	c.epoch, c.offset, c.moving, c.target, c.limit = &epoch, -1, false, offset, offset
}

func (cs *commits) run(ctx context.Context) {
	for {
		select {
		case <-cs.due:
		case <-ctx.Done():
			return
		}
		call, cancel := context.WithTimeout(ctx, requestTime)
		if err := cs.flush(call, false); ctx.Err() == nil {
			cs.link.s.logFailure("Commit", nil, err)
		}
		cancel()
		backoff.Sleep(ctx, commitPause)
	}
}

// flush returns nil when no commit that was added before is left to be made.
func (cs *commits) flush(ctx context.Context, durable bool) error {
	select {
	case cs.flushing <- struct{}{}:
		defer func() { <-cs.flushing }()
	case <-ctx.Done():
		return ctx.Err()
	}
	cs.mu.Lock()
	all := slices.Collect(maps.Keys(cs.pending))
	clear(cs.pending)
	cs.mu.Unlock()
	for part := range slices.Chunk(all, config.MaxCommits) {
		if err := cs.commit(ctx, part, durable); err != nil {
			cs.again(all)
			return err
		}
	}
	return nil
}

// commit returns an error only where another try may help. One refused offset fails a call, so halves are tried.
func (cs *commits) commit(ctx context.Context, cursors []*cursor, durable bool) error {
	offsets, err := cs.offsets(ctx, cursors)
	if err == nil && len(offsets) > 0 {
		_, err = cs.link.Tables().Offsets().CommitBatch(ctx, offsets, durable)
	}
	switch n := len(cursors); {
	case err == nil, ctx.Err() != nil, core.Outage(err), errdefs.ReasonOf(err) == config.ErrNoMaster.Reason:
		return err
	case n > 1:
		if err := cs.commit(ctx, cursors[:n/2], durable); err != nil {
			return err
		}
		return cs.commit(ctx, cursors[n/2:], durable)
	case errdefs.ReasonOf(err) == "OFFSET_WAS_RESET":
		return cs.follow(ctx, cursors[0])
	}
	cs.link.s.logFailure("Commit", cursors[0].conn, err)
	return nil
}

// offsets returns the commits of cursors. A client that has connected anew commits without having asked for its
// offset, and so gets the present epoch.
func (cs *commits) offsets(ctx context.Context, cursors []*cursor) (offsets []*config.Offset, _ error) {
	for _, c := range cursors {
		cs.mu.Lock()
		offset, epoch := c.offset, c.epoch
		cs.mu.Unlock()
		if offset < 0 {
			continue
		}
		if epoch == nil {
			at, err := cs.link.Coordinator.Position(ctx, c.group, c.topic, c.id)
			if err != nil {
				return nil, err
			}
			epoch = new(at.GetResetEpoch())
			cs.mu.Lock()
			if c.epoch == nil {
				c.epoch = epoch
			}
			cs.mu.Unlock()
		}
		offsets = append(offsets,
			&config.Offset{Group: c.group, Topic: c.topic, QueueId: c.id, Offset: offset, ResetEpoch: epoch})
	}
	return offsets, nil
}

// follow moves a client to where its group was reset.
func (cs *commits) follow(ctx context.Context, c *cursor) error {
	at, err := cs.link.Coordinator.Position(ctx, c.group, c.topic, c.id)
	if err != nil {
		return err
	}
	defer c.conn.wake()
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if *c.epoch != at.GetResetEpoch() { // else the client has asked for its offset meanwhile
		c.epoch, c.offset = new(at.GetResetEpoch()), -1
		c.wasReset, c.moving, c.target, c.limit = at.Offset != nil, at.Offset != nil, at.GetOffset(), at.GetOffset()
	}
	return nil
}

// saveOffsets makes the commits of a member that leaves a group, or all for "". They are on the disk afterwards, where
// sharing members look for them.
func (s *Server) saveOffsets(ctx context.Context, c *conn, group string) {
	at := map[*link][]*cursor{}
	c.mu.Lock()
	for q, cursor := range c.cursors {
		if group == "" || q.group == group {
			at[q.link] = append(at[q.link], cursor)
		}
	}
	c.mu.Unlock()
	var all sync.WaitGroup
	defer all.Wait()
	for l, cursors := range at {
		all.Go(func() {
			err := l.commits.flush(ctx, false)
			for part := range slices.Chunk(cursors, config.MaxCommits) {
				if err == nil {
					err = l.commits.commit(ctx, part, true)
				}
			}
			s.logFailure("Commit", c, err)
		})
	}
}
