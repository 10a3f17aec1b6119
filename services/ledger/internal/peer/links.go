package peer

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc"

	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// links are those to the other members, which may change.
type links struct {
	current atomic.Pointer[map[raft.NodeID]*link] // replaced, never written to
	open    atomic.Bool                           // the members have changed: a sender may be one that is not known yet
	changed chan struct{}                         // capacity 1: wakes Run

	mu      sync.Mutex // one change at a time
	retired []*link    // replaced, and not closed yet
}

func (s *links) all() map[raft.NodeID]*link {
	if all := s.current.Load(); all != nil {
		return *all
	}
	return nil
}

func (s *links) knows(id raft.NodeID) bool { return s.open.Load() || s.all()[id] != nil }

// SetMembers makes the links those to the given members, and does not block. changed says that they are not the members
// of the configuration. A member whose address cannot be dialled has no link; the error names it.
func (t *Transport) SetMembers(addresses map[raft.NodeID]string, changed bool) error {
	s := &t.links
	s.mu.Lock()
	defer s.mu.Unlock()
	old, next := s.all(), map[raft.NodeID]*link{}
	var errs []error
	for id, addr := range addresses {
		if l := old[id]; l != nil && l.addr == addr {
			next[id] = l
		} else if id == t.o.Self {
			continue
		} else if l, err := t.newLink(id, addr); err != nil {
			errs = append(errs, fmt.Errorf("member %s: %w", id, err))
		} else {
			next[id] = l
		}
	}
	for id, l := range old {
		if next[id] != l {
			s.retired = append(s.retired, l)
		}
	}
	s.current.Store(&next)
	s.open.Store(changed)
	offer(s.changed, struct{}{})
	return errors.Join(errs...)
}

// closeRetired ends the links that were replaced.
func (s *links) closeRetired() (err error) {
	s.mu.Lock()
	retired := s.retired
	s.retired = nil
	s.mu.Unlock()
	for _, l := range retired {
		if l.stop != nil {
			l.stop()
		}
		err = l.close(err)
	}
	return err
}

// Close ends the connections, after Run has returned.
func (t *Transport) Close() error {
	err := t.links.closeRetired()
	for _, l := range t.links.all() {
		err = l.close(err)
	}
	return err
}

// Run sends until ctx ends.
func (t *Transport) Run(ctx context.Context) error {
	var children sync.WaitGroup
	defer children.Wait()
	for {
		_ = t.links.closeRetired() // nothing is lost with a connection that is not needed any more
		for _, l := range t.links.all() {
			if l.stop == nil {
				l.start(ctx, &children)
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-t.links.changed:
		}
	}
}

// start starts the goroutines of a link, which end with ctx or with stop.
func (l *link) start(ctx context.Context, children *sync.WaitGroup) {
	ctx, l.stop = context.WithCancel(ctx)
	children.Go(func() { l.push(ctx) })
	for _, c := range []*grpc.ClientConn{l.bulk, l.quick} {
		children.Go(func() { keepUp(ctx, c) })
	}
	for range workers {
		children.Go(func() { l.work(ctx, l.control) })
		children.Go(func() { l.work(ctx, l.reads) })
	}
}
