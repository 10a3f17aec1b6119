package pulls

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/internal/position"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/brokers"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
)

const (
	// commitInterval is the pause between flushes, in which the commits that come with pulls are collected.
	commitInterval = 200 * time.Millisecond
	// maxPendingCommits bounds the commits that wait for a config sync node. Clients repeat theirs every 5 s.
	maxPendingCommits = 1 << 18
	// parallelChecks bounds the positions that one flush checks at a time.
	parallelChecks = 16
)

// errUnchecked says that the positions of some commits have to be checked again first.
var errUnchecked = errors.New("the positions have changed")

// offsetCommitter sends consumer offsets to the coordinator of a broker group, in batches.
type offsetCommitter struct {
	broker      *broker
	flushWakeup syncx.Wakeup
	flushLock   syncx.Lock // held during a flush

	mu             sync.Mutex
	pendingCursors map[*cursor]bool
}

func newCommitter(b *broker) *offsetCommitter {
	return &offsetCommitter{
		broker: b, flushWakeup: syncx.NewWakeup(), flushLock: syncx.NewLock(), pendingCursors: map[*cursor]bool{},
	}
}

// add schedules the check and the commit of cursors. An unchanged offset is sent too, as a crash may have lost it.
func (cs *offsetCommitter) add(cursors ...*cursor) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for _, c := range cursors[:min(len(cursors), maxPendingCommits-len(cs.pendingCursors))] {
		cs.pendingCursors[c] = true
	}
	cs.flushWakeup.Send()
}

func (cs *offsetCommitter) run(ctx context.Context) {
	for {
		select {
		case <-cs.flushWakeup:
		case <-ctx.Done():
			return
		}
		call, cancel := context.WithTimeout(ctx, requests.Timeout)
		if err := cs.flush(call); ctx.Err() == nil {
			cs.broker.LogFailure("Commit", err)
		}
		cancel()
		backoff.Sleep(ctx, commitInterval)
	}
}

// flush sends the pending commits. It returns nil only if all that were added before the call are done.
func (cs *offsetCommitter) flush(ctx context.Context) error {
	if err := cs.flushLock.Acquire(ctx); err != nil {
		return err
	}
	defer cs.flushLock.Release()
	cs.mu.Lock()
	all := slices.Collect(maps.Keys(cs.pendingCursors))
	clear(cs.pendingCursors)
	cs.mu.Unlock()
	err := cs.commit(ctx, all, false)
	if err != nil {
		cs.add(all...)
	}
	return err
}

// commit checks cursors and makes their commits. It returns an error only where another try may help.
func (cs *offsetCommitter) commit(ctx context.Context, cursors []*cursor, durable bool) error {
	for part := range slices.Chunk(cursors, config.MaxCommits) {
		err := errUnchecked
		for pause := (backoff.Backoff{Min: time.Millisecond, Max: commitInterval}); errors.Is(err, errUnchecked); {
			if err = cs.checkPositions(ctx, part); err == nil {
				err = cs.commitChecked(ctx, part, durable)
			}
			if errors.Is(err, errUnchecked) && !pause.Wait(ctx) {
				err = ctx.Err()
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (cs *offsetCommitter) checkPositions(ctx context.Context, cursors []*cursor) error {
	var checks errgroup.Group
	checks.SetLimit(parallelChecks)
	for _, c := range cursors {
		due := false
		c.withPosition(func(p *position.Position) { due = p.NeedsCheck() })
		if !due {
			continue
		}
		checks.Go(func() error {
			err := c.checkPosition(ctx)
			if err != nil && !requests.IsTransient(ctx, err) { // One cursor must not hold up the others.
				c.conn.LogFailure("Commit", err)
				c.withPosition((*position.Position).DropPendingCommit)
				return nil
			}
			return err
		})
	}
	return checks.Wait()
}

// pendingCommit is a consumer offset that waits to be sent to the coordinator.
type pendingCommit struct {
	*cursor
	offset       *config.Offset
	checkedBy    *coordinator.Serving
	lowersOffset bool
}

// pendingCommit returns the commit of a cursor, or nil if none is to be made now. needsCheck says that there is a
// commit whose position has to be checked first.
func (c *cursor) pendingCommit() (_ *pendingCommit, needsCheck bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	commit, ok := c.position.PendingCommit()
	if !ok {
		return nil, c.position.HasPendingCommit() && c.position.NeedsCheck()
	}
	offset := &config.Offset{
		Group: c.group, Topic: c.topic, QueueId: c.id, Offset: commit.Offset, ResetEpoch: new(commit.ResetEpoch),
	}
	lower := commit.MayLowerOffset && c.checkedBy.StandIn == nil // a seek waits for a master
	return &pendingCommit{c, offset, c.checkedBy, lower}, false
}

func (cs *offsetCommitter) commitChecked(ctx context.Context, cursors []*cursor, durable bool) (failure error) {
	bySession := map[uint64][]*pendingCommit{}
	for _, c := range cursors {
		switch p, needsCheck := c.pendingCommit(); {
		case needsCheck:
			failure = errUnchecked
		case p == nil:
		case p.lowersOffset: // a check meanwhile would take the new reset epoch for another client's reset
			err := c.checkLock.Do(ctx, func() error { return cs.send(ctx, []*pendingCommit{p}, true) })
			failure = worseError(failure, err)
		default:
			bySession[p.checkedBy.GetSession()] = append(bySession[p.checkedBy.GetSession()], p)
		}
	}
	for _, all := range bySession {
		failure = worseError(failure, cs.send(ctx, all, durable))
	}
	return failure
}

// worseError returns the more serious of two errors: any other error outranks errUnchecked.
func worseError(a, b error) error {
	if b == nil || a != nil && !errors.Is(a, errUnchecked) {
		return a
	}
	return b
}

// send commits offsets that one coordinator has checked. One refused offset fails the call, so each half is retried.
func (cs *offsetCommitter) send(ctx context.Context, all []*pendingCommit, durable bool) error {
	first := all[0]
	req := &configsyncv1.CommitBatchRequest{
		Durable: durable, Session: first.checkedBy.GetSession(), Lower: first.lowersOffset,
	}
	for _, p := range all {
		req.Offsets = append(req.Offsets, p.offset)
	}
	resp, err := cs.broker.Coordinator.Commit(ctx, req)
	switch n, reason := len(all), errdefs.ReasonOf(err); {
	case err == nil && first.lowersOffset:
		first.withPosition(func(p *position.Position) {
			p.ObserveLoweredOffset(first.offset.GetOffset(), resp.GetResetEpoch())
		})
	case err == nil, requests.IsTransient(ctx, err):
		return err
	case reason == "COORDINATOR_CHANGED", reason == "OFFSET_WAS_RESET" && n == 1:
		for _, p := range all {
			p.withPosition((*position.Position).Invalidate)
		}
		return errUnchecked
	case n > 1:
		return worseError(cs.send(ctx, all[:n/2], durable), cs.send(ctx, all[n/2:], durable))
	default:
		first.conn.LogFailure("Commit", err)
	}
	return nil
}

// CommitOffsets commits the offsets of a client that leaves a consumer group, or all its groups for "". The offsets
// are on the disk afterwards, where gRPC consumers look for them.
func (c *Conn) CommitOffsets(ctx context.Context, group string) {
	var all sync.WaitGroup
	defer all.Wait()
	for _, b := range c.service.brokers {
		cursors := slices.DeleteFunc(c.cursorsOf(b, group), func(c *cursor) (idle bool) {
			c.withPosition(func(p *position.Position) { idle = !p.HasPendingCommit() })
			return idle
		})
		if len(cursors) > 0 {
			all.Go(func() { c.LogFailure("Commit", b.committer.commit(ctx, cursors, true)) })
		}
	}
}

// FlushCommits sends the offsets that any connection has committed at a broker group.
func (c *Conn) FlushCommits(ctx context.Context, b *brokers.Broker) error {
	return c.service.brokerOf(b).committer.flush(ctx)
}
