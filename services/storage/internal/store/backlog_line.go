package store

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

// line orders the groups of puts that wait for room by their arrival. A session has only one group in the line at a
// time, and its next group may be older than the first one in the line. So a newcomer can take the first place.
type line struct {
	length atomic.Int32

	mu      sync.Mutex
	places  []*place
	emptied chan struct{} // is closed when the last place leaves. It is nil unless somebody waits for that.
}

// place is a group in a line.
type place struct {
	came    time.Time
	isFirst syncx.Wakeup
}

func (l *line) isEmpty() bool { return l.length.Load() == 0 }

// join returns a place, which the caller keeps until its append has ended.
func (l *line) join(came time.Time) *place {
	p := &place{came: came, isFirst: syncx.NewWakeup()}
	l.mu.Lock()
	defer l.mu.Unlock()
	at := len(l.places)
	for at > 0 && l.places[at-1].came.After(came) {
		at--
	}
	l.places = slices.Insert(l.places, at, p)
	l.length.Add(1)
	return p
}

func (l *line) leave(p *place) {
	l.mu.Lock()
	defer l.mu.Unlock()
	at := slices.Index(l.places, p)
	l.places = slices.Delete(l.places, at, at+1)
	switch {
	case l.length.Add(-1) > 0:
		l.places[0].isFirst.Send()
	case l.emptied != nil:
		close(l.emptied)
		l.emptied = nil
	}
}

func (l *line) isFirst(p *place) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.places[0] == p
}

// awaitTurn waits until a place is the first. The error is context.DeadlineExceeded at the deadline, or the error of
// ctx.
func (l *line) awaitTurn(ctx context.Context, p *place, deadline time.Time) error {
	if l.isFirst(p) {
		return nil
	}
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	for !l.isFirst(p) {
		select {
		case <-p.isFirst:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// awaitCalm returns when the line is empty and has stayed so, or when ctx ends.
func (l *line) awaitCalm(ctx context.Context) {
	const nextGroup = 10 * time.Millisecond // A session needs a moment to bring its next group.
	for {
		l.mu.Lock()
		if len(l.places) > 0 && l.emptied == nil {
			l.emptied = make(chan struct{})
		}
		emptied := l.emptied
		l.mu.Unlock()
		if emptied == nil {
			return
		}
		select {
		case <-emptied:
		case <-ctx.Done():
		}
		if !backoff.Sleep(ctx, nextGroup) {
			return
		}
	}
}
