package store

import (
	"context"
	"errors"
	"time"
)

// ErrNotNext says that a put was not stored, because the put that it must follow was not stored.
var ErrNotNext = errors.New("the put before this one is not in the log")

// Put is one send of a group: a message, or a batch.
type Put struct {
	Context  context.Context //nolint:containedctx // Each put of a group has its own trace.
	Messages []Message
	// Listed says that the messages are a batch, even if there is only one.
	Listed bool
	Wait   Wait
	// After is an earlier put of the same group that must be in the log before this one, or nil.
	After *Put

	// Pending and Err are what Begin or BeginBatch would return.
	Pending Pending
	Err     error
}

// InLog reports whether BeginGroup has appended the put, or has found it in the log.
func (p *Put) InLog() bool { return p.Err == nil && p.Pending.Status == PutOK }

// BeginGroup appends puts in their order, and gives each its own outcome. It keeps none of their bytes.
func (s *Store) BeginGroup(puts []*Put) {
	for _, p := range puts {
		switch {
		case p.After != nil && !p.After.InLog():
			p.Err = ErrNotNext
		case p.Listed:
			p.Pending, p.Err = s.BeginBatch(p.Context, p.Messages, p.Wait)
		default:
			p.Pending, p.Err = s.Begin(p.Context, &p.Messages[0], p.Wait)
		}
	}
}

// MayWait reports whether Finish may have to wait for a flush or for slaves.
func (p *Pending) MayWait() bool { return p.Offset >= 0 && (p.flushed != nil || p.acked != nil) }

// deadlineOf returns when the caller of a put stops waiting, if it ever does.
func deadlineOf(ctx context.Context, w Wait) (time.Time, bool) {
	if !w.Deadline.IsZero() {
		return w.Deadline, true
	}
	return ctx.Deadline()
}
