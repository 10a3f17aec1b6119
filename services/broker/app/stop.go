package app

import (
	"context"
	"errors"
	"log/slog"
	"slices"

	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

// earlyStop lets the proxy stop the storage and config sync before itself. It does so when it has to wait for its
// clients, so that the master hands over at once and a kill during the wait finds the data folder closed.
type earlyStop struct {
	log    *slog.Logger
	parts  []part
	actors []*stoppable
}

// stoppable is an actor that also ends when asked is closed.
type stoppable struct {
	run         func(context.Context) error
	asked, done chan struct{}
	err         error // It is set before done is closed.
}

// add returns the actors of a part, to be run in place of its own. Parts stop in the reverse order of these calls.
func (e *earlyStop) add(p part) (actors []service.Actor) {
	e.parts = append(e.parts, p)
	for _, a := range p.actors {
		s := &stoppable{run: a.Run, asked: make(chan struct{}), done: make(chan struct{})}
		e.actors = append(e.actors, s)
		actors = append(actors, service.Actor{Name: a.Name, Run: s.runUntilAsked})
	}
	return actors
}

func (s *stoppable) runUntilAsked(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		defer close(s.done)
		s.err = s.run(ctx)
	}()
	select {
	case <-s.asked:
		cancel()
		<-s.done
	case <-s.done:
	}
	return s.err
}

func (s *stoppable) hasEnded() bool { return syncx.IsClosed(s.done) }

// stop implements proxy.Node.Stop. After a failure it leaves the rest to the process's own stop, which reports it.
func (e *earlyStop) stop() bool {
	if slices.ContainsFunc(e.actors, (*stoppable).hasEnded) {
		return false
	}
	for _, s := range slices.Backward(e.actors) {
		close(s.asked)
		if <-s.done; s.err != nil && !errors.Is(s.err, context.Canceled) {
			return false
		}
	}
	for _, p := range e.parts { // The storage is the last, as it has the lock of the folder.
		if p.env.ClosePart() != nil {
			return false
		}
	}
	e.log.Info("the storage and config sync have stopped, and the data folder is closed")
	return true
}
