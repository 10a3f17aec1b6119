package pulls

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/internal/datapath/consume"
	"github.com/tandemlog/tandem/services/internal/position"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/transport"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
)

// This file decides when a pull may read, and for how long. Reads share a link or a disk, so too many at once would all
// run out of time. A pull therefore waits for its turn, and the time of its read begins only then.

const (
	// backlogWindow bounds the expected bytes of the reads of backlogs that are under way at all broker groups. A link
	// of 5 MB/s carries them before a read at a slave is given up.
	backlogWindow = 8 << 20
	// smallRead is the expected size below which a read does not wait for that window.
	smallRead = 32 << 10
	// caughtUp is the expected size of a read at the end of a queue.
	caughtUp = 1
	// readGrace is how long a read may outlast its pull's wait. RocketMQ's clients allow at least 7.5 s.
	readGrace = 7 * time.Second
)

// errMissedTurn says that a pull has waited in vain for its turn, or that its checks have become outdated meanwhile.
var errMissedTurn = fmt.Errorf("the pulls of this connection are not answered in time: %w", transport.ErrBusy)

// holdEnd returns when the pull's time for waiting is over. Its client gives up soon after a further readGrace.
func (p *pull) holdEnd() time.Time {
	return p.request.StartedAt.Add(max(requests.Timeout, p.longPollTime))
}

// waitEnd returns until when the pull may wait for its turn. A late step may use a part of readGrace for that.
func (p *pull) waitEnd() time.Time {
	wait := max(requests.Timeout, p.pollDeadline.Sub(p.stepStartedAt))
	return p.stepStartedAt.Add(min(wait, p.holdEnd().Sub(p.stepStartedAt)+requests.Timeout))
}

// isStillServedBy reports whether the check that has allowed a read is still the last one, so that the read may begin.
// Any goroutine may call it.
func (c *cursor) isStillServedBy(by *coordinator.Serving) bool {
	if by.StandIn == nil && c.broker.Down() {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.group == wire.ToolsGroup || c.checkedBy == by && !c.position.NeedsCheck()
}

// stillWantsRead reports whether a read that has begun at an offset is still of use. Most checks of a position change
// nothing, so a read outlasts them unless the coordinator changes, the verdict is not Stay, no verdict will come, or
// the messages are of a deleted topic. Any goroutine may call it.
func (c *cursor) stillWantsRead(by *coordinator.Serving, offset int64) bool {
	if by.StandIn == nil && c.broker.Down() {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	state := c.position.State()
	// The position of a consumer that is not using its queue is checked only at its next step, so no verdict would come.
	awaitsSameCoordinator := state == position.Unchecked && c.position.MayBeUsingQueue(time.Now()) &&
		proto.Equal(c.broker.LastCoordinator(), by)
	return c.group == wire.ToolsGroup ||
		(state == position.Accepted || awaitsSameCoordinator) && proto.Equal(c.checkedBy, by) && offset >= c.firstOffset
}

// whileUseful returns a context that lasts for requests.Timeout, and then for as long as useful says, up to a deadline.
// So slow progress is not thrown away, and an outage still holds up no pull for long.
func whileUseful(deadline time.Time, useful func() bool) (context.Context, func()) {
	ctx, cancel := context.WithDeadline(tracing.Untraced(context.Background()), deadline)
	first := time.AfterFunc(requests.Timeout, func() {
		defer cancel()
		for ctx.Err() == nil && useful() {
			backoff.Sleep(ctx, outagePause)
		}
	})
	return ctx, func() {
		first.Stop()
		cancel()
	}
}

// readPatiently gives a read that may wait its context, and remembers its size for the queue's next turn.
func (p *pull) readPatiently(
	by *coordinator.Serving, req *storagev1.GetRequest, room consume.Padding, read readFunc,
) (consume.ReadResult, error) {
	deadline, offset := p.holdEnd().Add(readGrace), p.nextOffset
	ctx, end := whileUseful(deadline, func() bool {
		return p.interruptionError() == nil && p.cursor.stillWantsRead(by, offset)
	})
	defer end()
	got, err := p.readWithinMemory(ctx, by, req, room, read)
	switch {
	case got.GetNeededBytes() > 0:
	case err == nil && got.GetNextQueueOffset() >= got.GetMaxQueueOffset():
		p.cursor.markCaughtUp()
	case err == nil:
		p.cursor.expectedReadBytes.Store(int32(min(max(got.RecordBytes(), 1), backlogWindow)))
	case errors.Is(err, context.Canceled):
		err = context.DeadlineExceeded // It counts as an outage.
	case time.Until(deadline) < outagePause: // The messages may be much larger than expected.
		p.cursor.expectedReadBytes.Store(backlogWindow / 2)
	}
	return got, err
}

// awaitTurn waits until the connection has a free slot, and the window has room. Pulls get their turns in the order in
// which they have come.
func (p *pull) awaitTurn(by *coordinator.Serving) error {
	c, began, deadline := p.conn, time.Now(), p.waitEnd()
	ctx, end := whileUseful(deadline, func() bool {
		return p.interruptionError() == nil && p.cursor.isStillServedBy(by) &&
			!p.workerShare().hasWaiters() && !c.service.shortensLongPolls.Load()
	})
	defer end()
	size, slots := int64(cmp.Or(p.cursor.expectedReadBytes.Load(), minPullBytes)), c.storageReadSlots
	if size >= smallRead {
		slots = c.backlogReadSlots
	}
	select {
	case slots <- struct{}{}:
		p.readSlots = slots
	case <-ctx.Done():
		return errMissedTurn
	}
	if size >= smallRead {
		if !p.broker.backlogWindow.take(ctx, size) {
			return errMissedTurn
		}
		p.windowBytes = size
	}
	waited := time.Since(began)
	// Late pulls read less, so that the turns of all queues fit into the time for which their pulls can wait.
	if waited > deadline.Sub(began)*2/3 {
		p.maxBytes = min(p.maxBytes, minPullBytes/4)
	}
	switch {
	case waited < requests.Timeout:
		return nil
	case !p.cursor.isStillServedBy(by):
		return errMissedTurn
	}
	return p.stillAuthorized()
}

// markCaughtUp keeps the next read of a queue from waiting for the backlogs of other consumers.
func (c *cursor) markCaughtUp() { c.expectedReadBytes.Store(caughtUp) }

// tryTakeReadSlot takes a connection's read slot if one is free. With it, the pull may keep memory beyond this step.
func (p *pull) tryTakeReadSlot() bool {
	if p.readSlots == nil {
		select {
		case p.conn.storageReadSlots <- struct{}{}:
			p.readSlots = p.conn.storageReadSlots
		default:
		}
	}
	return p.readSlots != nil
}

// releaseTurn gives back what the pull has held for a read, apart from its memory.
func (p *pull) releaseTurn() {
	if p.windowBytes > 0 {
		p.broker.backlogWindow.give(p.windowBytes)
	}
	if p.readSlots != nil {
		<-p.readSlots
	}
	p.readState = readState{}
}
