package peer

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc"

	"github.com/tandemlog/tandem/services/internal/process/syncx"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// remotes holds a remote for each other member. The members may change.
type remotes struct {
	current atomic.Pointer[map[raft.NodeID]*remote] // replaced, never written to
	open    atomic.Bool                             // the members have changed: a sender may not be known yet
	changed syncx.Wakeup                            // wakes Run

	mu      sync.Mutex // one change at a time
	retired []*remote  // replaced, and not closed yet
}

func (s *remotes) all() map[raft.NodeID]*remote {
	if all := s.current.Load(); all != nil {
		return *all
	}
	return nil
}

func (s *remotes) knows(id raft.NodeID) bool { return s.open.Load() || s.all()[id] != nil }

// SetMembers replaces the peers by the given members, and does not block. changed says that they are not the configured
// members. A member whose address cannot be dialled is left out; the error names it.
func (t *Transport) SetMembers(addresses map[raft.NodeID]string, changed bool) error {
	s := &t.remotes
	s.mu.Lock()
	defer s.mu.Unlock()
	old, next := s.all(), map[raft.NodeID]*remote{}
	var errs []error
	for id, addr := range addresses {
		if p := old[id]; p != nil && p.addr == addr {
			next[id] = p
		} else if id == t.o.Self {
			continue
		} else if p, err := t.newRemote(id, addr); err != nil {
			errs = append(errs, fmt.Errorf("member %s: %w", id, err))
		} else {
			next[id] = p
		}
	}
	for id, p := range old {
		if next[id] != p {
			s.retired = append(s.retired, p)
		}
	}
	s.current.Store(&next)
	s.open.Store(changed)
	s.changed.Send()
	return errors.Join(errs...)
}

// closeRetired ends the remotes that were replaced.
func (s *remotes) closeRetired() (err error) {
	s.mu.Lock()
	retired := s.retired
	s.retired = nil
	s.mu.Unlock()
	for _, p := range retired {
		if p.stop != nil {
			p.stop()
		}
		err = p.close(err)
	}
	return err
}

// Close ends the connections, after Run has returned.
func (t *Transport) Close() error {
	err := t.remotes.closeRetired()
	for _, p := range t.remotes.all() {
		err = p.close(err)
	}
	return err
}

// Run sends until ctx ends.
func (t *Transport) Run(ctx context.Context) error {
	var children sync.WaitGroup
	defer children.Wait()
	for {
		_ = t.remotes.closeRetired() // nothing is lost with a connection that is not needed any more
		for _, p := range t.remotes.all() {
			if p.stop == nil {
				p.start(ctx, &children)
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-t.remotes.changed:
		}
	}
}

// start starts the goroutines of a remote, which end with ctx or with stop.
func (p *remote) start(ctx context.Context, children *sync.WaitGroup) {
	ctx, p.stop = context.WithCancel(ctx)
	children.Go(func() { p.push(ctx) })
	for _, c := range []*grpc.ClientConn{p.bulk, p.quick} {
		children.Go(func() { keepUp(ctx, c) })
	}
	for range workers {
		children.Go(func() { p.work(ctx, p.control) })
		children.Go(func() { p.work(ctx, p.reads) })
	}
}
