package store

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/watermark"
)

// ErrNoRoom refuses a put that could not be confirmed in time. Nothing of it is stored.
var ErrNoRoom = errdefs.New(errdefs.ResourceExhausted, "SERVER_OVERLOADED",
	"the master's slaves or its disk are too far behind to confirm the message in time").
	WithRemedy("send less, or try again later; `tandemctl status` shows what is behind")

// Bottleneck is what a master's puts wait for most. Its numbers are the same as in the proto's Bottleneck.
type Bottleneck int32

// Values of Bottleneck.
const (
	NoBottleneck Bottleneck = iota
	SlavesBehind
	DiskBehind
)

// newBacklogs returns the backlogs of the slaves and of the disk, for an epoch that begins at an offset.
func (s *Store) newBacklogs(start int64) (unconfirmed, unflushed *logBacklog) {
	confirmed := func() *watermark.Mark { return s.o.Confirming.Acked(s.o.Required) }
	unconfirmed = newLogBacklog(s.log, confirmed, start, func(recent int64) int64 { return max(recent, minUnconfirmed) })
	// A new master may have inherited more unflushed bytes than it would have let in, and then waits for them.
	unflushed = newLogBacklog(s.log, s.log.Flushed, 0, func(int64) int64 {
		flushed := s.log.Flushed().Load()
		return s.log.FlushLimit() - flushed
	})
	return unconfirmed, unflushed
}

// hasSlavesToWaitFor reports whether puts wait for slaves that can confirm them. Without such slaves a put has its
// outcome at once, and a wait for room would only delay it.
func (s *Store) hasSlavesToWaitFor() bool {
	return s.o.SyncMaster &&
		(s.o.Confirming.InSync() >= s.o.Required || s.o.ExpectsSlaves != nil && s.o.ExpectsSlaves())
}

// appendWhenRoom waits for room, and then appends puts as appendInEpoch does. It gives at least the first put its
// outcome, unless that put needs a search for duplicates.
func (g *putGroup) appendWhenRoom(entries []entry) {
	s, first := g.s, &entries[0]
	// The store's own records have waited in Writer.AwaitRoom.
	if e := s.epoch.Load(); e != nil && g.requiredEpoch == nil && s.gate.CheckWritable() == nil {
		if !e.unconfirmed.isFree() && s.hasSlavesToWaitFor() && slices.ContainsFunc(entries, needsSlaves) {
			p := e.unconfirmed.line.join(first.arrival())
			defer e.unconfirmed.line.leave(p)
			if !g.awaitRoom(e.unconfirmed, p, entries, slavesDeadline) {
				return
			}
		}
		if !e.unflushed.isFree() && slices.ContainsFunc(entries, isInProgress) {
			p := e.unflushed.line.join(first.arrival())
			defer e.unflushed.line.leave(p)
			if !g.awaitRoom(e.unflushed, p, entries, flushDeadline) {
				return
			}
		}
	}
	if from := slices.IndexFunc(entries, isInProgress); from >= 0 {
		if err := g.appendInEpoch(entries[from:]); err != nil {
			entries[from].fail(err)
		}
	}
}

// arrival returns when the put began to wait, perhaps before it reached the store.
func (e *entry) arrival() time.Time {
	if e.Wait.Came.IsZero() {
		return e.Pending.began
	}
	return e.Wait.Came
}

func isInProgress(e entry) bool { return e.inProgress }

func needsSlaves(e entry) bool { return e.inProgress && e.Pending.acks > 0 }

// A deadlineFunc returns when a put stops waiting for a backlog, and whether it also waits for it after its append.
type deadlineFunc func(*Pending) (deadline time.Time, afterAppend bool)

func slavesDeadline(p *Pending) (time.Time, bool) { return p.deadline, p.acks > 0 }

func flushDeadline(p *Pending) (time.Time, bool) { return p.flushBy, p.flushed != nil }

// awaitRoom waits in a backlog's line, and refuses the puts for which the room comes too late. It reports false if
// there is no room yet, and has then refused at least one put.
func (g *putGroup) awaitRoom(b *logBacklog, p *place, entries []entry, deadlineOf deadlineFunc) bool {
	var soonest *entry
	var giveUpAt time.Time
	for i := range entries {
		if at, _ := deadlineOf(&entries[i].Pending); entries[i].inProgress && (soonest == nil || at.Before(giveUpAt)) {
			soonest, giveUpAt = &entries[i], at
		}
	}
	state, err := b.awaitRoom(soonest.Context, p, giveUpAt)
	switch {
	case err == nil, soonest.Wait.Unrefusable && errors.Is(err, context.DeadlineExceeded):
	case errors.Is(err, context.DeadlineExceeded):
		b.refuse(soonest, giveUpAt)
		return false
	default:
		soonest.fail(err)
		return false
	}
	g.now = g.s.o.Now() // A store time that runs backwards misleads searches.
	bytes := 0
	for i := range entries {
		e := &entries[i]
		if !e.inProgress {
			continue
		}
		deadline, afterAppend := deadlineOf(&e.Pending)
		need := state.drainTime(bytes+e.size, deadline.Sub(e.arrival()))
		if afterAppend && need > 0 && deadline.Sub(g.now) < need && !e.Wait.Unrefusable {
			b.refuse(e, deadline)
			continue
		}
		bytes += e.size
	}
	return true
}

// AwaitRoom waits until the slaves and the disk have room for a record of so many bytes.
func (w Writer) AwaitRoom(ctx context.Context, bytes int) error {
	if w.epoch.unconfirmed.isFree() && w.epoch.unflushed.isFree() {
		return nil
	}
	deadline := time.Now().Add(w.s.o.SlaveTimeout)
	err := w.epoch.unflushed.awaitOwnRoom(ctx, bytes, deadline)
	if err == nil && w.s.hasSlavesToWaitFor() {
		err = w.epoch.unconfirmed.awaitOwnRoom(ctx, bytes, deadline)
	}
	if err != nil && ctx.Err() == nil {
		return ErrNotConfirmed.WithMsg("the slaves or the disk are too far behind")
	}
	return err
}

// IsCrowded reports whether a put would now wait for room.
func (s *Store) IsCrowded() bool {
	e := s.epoch.Load()
	return e != nil && (e.unflushed.isCrowded() || e.unconfirmed.isCrowded() && s.hasSlavesToWaitFor())
}

// AwaitWaitingPuts returns when no put has waited for room for a moment, or when ctx ends.
func (s *Store) AwaitWaitingPuts(ctx context.Context) {
	if e := s.epoch.Load(); e != nil {
		e.unconfirmed.line.awaitCalm(ctx)
		e.unflushed.line.awaitCalm(ctx)
	}
}

// Bottleneck returns what the puts of a writable master wait for most at this moment.
func (s *Store) Bottleneck() Bottleneck {
	// The kernel lets a disk fall seconds behind before it slows the appends.
	const slowDisk = 2 * time.Second
	e := s.epoch.Load()
	if e == nil || s.gate.CheckWritable() != nil {
		return NoBottleneck
	}
	if disk := e.unflushed.look(); disk.lacking > disk.size/2 || s.log.UnflushedTime() > slowDisk {
		return DiskBehind
	}
	if !s.hasSlavesToWaitFor() {
		return NoBottleneck
	}
	switch slaves := e.unconfirmed.look(); {
	case slaves.lacking < max(slaves.size/8, uncheckedBytes):
		return NoBottleneck
	case s.replicas.InSync() == 0: // The master of a pair is alone, and confirms by its flush.
		return DiskBehind
	}
	return SlavesBehind
}
