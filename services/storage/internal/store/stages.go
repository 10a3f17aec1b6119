package store

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"
)

// firstLook is how long a put waits for slaves before it notes which of them are missing.
const firstLook = 50 * time.Millisecond

// Stages say where a put has spent its time. A stage that it has not had is 0.
type Stages struct {
	Queue, Write, Flush, Slaves time.Duration
	// AwaitedSlaves has the ids of the slaves that had not confirmed the put halfway through a long wait, or later.
	AwaitedSlaves []string

	awaitedFor time.Duration // It says how long after the append the wait for AwaitedSlaves has ended.
}

// waitsFrom returns when the put has begun to wait for the flush and for slaves.
func (p *Pending) waitsFrom() time.Time { return cmp.Or(p.appendedAt, p.began) }

// Stages returns the times of a put that Finish has just concluded.
func (p *Pending) Stages() Stages {
	stages := p.stages
	switch rest := time.Since(p.waitsFrom()) - stages.Flush; {
	case p.Offset < 0:
	case p.acked != nil && p.Status != FlushDiskTimeout:
		stages.Slaves = rest
	case p.flushed != nil:
		stages.Flush += rest
	}
	return stages
}

// Came returns when the put reached the store.
func (p *Pending) Came() time.Time { return cmp.Or(p.began, time.Now()) }

// Follow says that Finish comes to this put only after an earlier one. The put has shared those waits of the earlier
// one that have ended after its own append.
func (p *Pending) Follow(earlier *Pending) {
	later := p.waitsFrom().Sub(earlier.waitsFrom())
	if flush := earlier.stages.Flush; flush > max(later, 0) && p.flushed != nil {
		p.stages.Flush = flush - later
	}
	if awaited := earlier.stages.awaitedFor; awaited > max(later, 0) && p.acked != nil {
		p.stages.AwaitedSlaves, p.stages.awaitedFor = earlier.stages.AwaitedSlaves, awaited-later
	}
}

// awaitSlaves waits for the confirmations of a put. After each doubling of a long wait it looks who has confirmed, as
// the slow slave can no longer be told from the others when all have.
func (s *Store) awaitSlaves(ctx context.Context, p *Pending) error {
	var confirmed, missing []string
	for pause, looked := firstLook, false; ; pause, looked = 2*pause, true {
		look := s.o.Now().Add(pause)
		isLast := s.o.SlavesAt == nil || !look.Before(p.deadline)
		if isLast {
			look = p.deadline
		}
		err := p.acked.WaitUntil(ctx, p.next, look)
		if !isLast && errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
			confirmed, missing = s.o.SlavesAt(p.next)
			continue
		}
		if looked {
			p.stages.AwaitedSlaves, p.stages.awaitedFor = s.addReturned(p, confirmed, missing), time.Since(p.waitsFrom())
		}
		return err
	}
}

// addReturned adds those slaves to the missing ones that have connected since the last look.
func (s *Store) addReturned(p *Pending, confirmed, missing []string) []string {
	returned, _ := s.o.SlavesAt(p.next)
	returned = slices.DeleteFunc(returned, func(id string) bool { return slices.Contains(confirmed, id) })
	return slices.Compact(slices.Sorted(slices.Values(append(missing, returned...))))
}
