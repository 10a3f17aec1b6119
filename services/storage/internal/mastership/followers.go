package mastership

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/tandemlog/tandem/services/storage/internal/controlstream"
	"github.com/tandemlog/tandem/services/storage/internal/epoch"
	"github.com/tandemlog/tandem/services/storage/internal/replication"
)

// follower is a slave with a link.
type follower struct {
	id         int64
	address    string
	downstream []int64
	outside    bool               // none of the set
	gone       <-chan struct{}    // closed with the raw connection
	revoke     func(reason error) // ends the control stream
	from       string             // IP address
	process    uint64
	ousted     []uint64 // processes of this node whose link was taken over, this one's in the end
}

// duplicate returns a remedy if r comes from a second node with the brokerId of f, and "" if it comes from the same
// node, which follows again or has restarted. When a process comes back after another one has taken its link, both are
// running.
func (f *follower) duplicate(r epoch.FollowRequest) string {
	switch {
	case f.address != r.Address:
		return "another node with this brokerId follows already from " + f.address + ": give each node its own, or wait until that link has ended"
	case r.Process != 0 && slices.Contains(f.ousted, r.Process):
		return fmt.Sprintf("two processes follow as brokerId %d at %s, from %s and from %s: one is a copy of the other. Stop it, or give it "+
			"an empty folder, a brokerId and addresses of its own", r.NodeID, r.Address, f.from, r.From)
	}
	return ""
}

// downstream returns the node ids below this node, itself included.
func (m *Manager) downstream() []int64 {
	ids := []int64{m.o.NodeID}
	for _, f := range m.followers {
		ids = append(ids, f.downstream...)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// OnFollow answers a slave and keeps its control stream until the link ends. send is called from this goroutine only.
func (m *Manager) OnFollow(ctx context.Context, r epoch.FollowRequest, send func(epoch.FollowAnswer) error) error {
	tail, err := m.sums.Tail(ctx, r)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	f := &follower{
		id: r.NodeID, address: r.Address, downstream: r.Downstream, revoke: cancel, outside: !m.set.Has(ctx, r.Address, r.NodeID),
		from: r.From, process: r.Process,
	}
	call := &followCall{request: r, tail: tail, follower: f}
	if err := m.send(ctx, call); err != nil {
		return err
	}
	a := call.answer
	m.metrics.answers.add(a.Action.String(), a.Reason)
	if f.gone == nil {
		return send(a)
	}
	defer m.notify(ctx, followerLeft{f})
	if err := send(a); err != nil {
		return err
	}
	var wg sync.WaitGroup
	joined := m.set.WaitJoined(ctx, !f.outside, r.Address, r.NodeID, watchEvery)
	wg.Go(func() {
		select {
		case <-f.gone:
			cancel(ErrLinkEnded)
		case <-joined:
			cancel(ErrReplaced) // it asks again, and counts then
		case <-ctx.Done():
		}
	})
	err = controlstream.StreamProgress(ctx, m.log, m.required, a, send)
	cancel(nil)
	wg.Wait()
	return err
}

// required is what this node knows of the values of ha.required that the group goes by.
func (m *Manager) required() epoch.Required {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.st.Lineage.Required
}

// admit decides on r and, where it may stream, grants the link.
func (m *Manager) admit(r epoch.FollowRequest, tail epoch.Tail, f *follower) (epoch.FollowAnswer, error) {
	a, down := epoch.DecideFollow(epoch.Upstream{
		Cluster: m.o.Cluster, BrokerName: m.o.BrokerName, NodeID: m.o.NodeID, Lineage: m.lin, Writable: m.writable,
		End: m.log.End(), First: m.log.FirstOffset(), FileSize: m.log.FileSize(), MaxFrame: m.o.MaxFrame, Path: m.path, Tail: tail,
	}, r)
	if down {
		if err := m.yield(); err != nil {
			return a, err
		}
		m.stopTask(ErrSteppedDown)
	}
	a.HAAddress, a.Readable = m.o.HAAddress, m.log.Readable().Load()
	switch a.Action {
	case epoch.ActionStream, epoch.ActionTruncate, epoch.ActionReset:
	default:
		return a, nil
	}
	if err := m.noteSurvivor(f); err != nil {
		return epoch.FollowAnswer{}, err
	}
	if old := m.followers[r.NodeID]; old != nil {
		if remedy := old.duplicate(r); remedy != "" {
			m.reportDuplicate(r.NodeID, remedy)
			return epoch.FollowAnswer{Action: epoch.ActionRefuse, Reason: epoch.ReasonSameNode, Remedy: remedy}, nil
		}
		f.ousted = old.ousted
		if old.process != r.Process {
			f.ousted = append(f.ousted, old.process)
		}
		old.revoke(ErrReplaced)
		delete(m.followers, r.NodeID)
		m.links.Revoke(r.NodeID, ErrReplaced)
	}
	a.TLS = r.TLS && m.o.TLS
	token, gone, err := m.links.Grant(replication.Grant{
		NodeID: r.NodeID, Address: r.Address, Start: a.Offset, Frame: int(a.FrameSize), Flushes: r.Flushes, Outside: f.outside,
		TLS: a.TLS,
	})
	if err != nil {
		return epoch.FollowAnswer{Action: epoch.ActionRefuse, Reason: reasonOf(err), Remedy: remedyOf(err)}, nil
	}
	if f.outside {
		m.slog.Warn("a slave that is not among ha.peers follows: no put is confirmed by it", "node", r.NodeID, "address", r.Address)
	}
	a.Token, f.gone = token, gone
	m.followers[r.NodeID] = f
	m.reached(r.Address)
	return a, nil
}

// reportDuplicate shows in Status that a second node uses brokerId id, until the link of the first one ends; "" removes
// that.
func (m *Manager) reportDuplicate(id int64, remedy string) {
	m.update(func(s *State) {
		if remedy != "" && s.Duplicates[id] == "" {
			m.slog.Warn("two nodes follow as one", "reason", epoch.ReasonSameNode, "node", id, "remedy", remedy)
		}
		s.Duplicates = maps.Clone(s.Duplicates) // callers of State have the old one
		delete(s.Duplicates, id)
		if remedy != "" {
			if s.Duplicates == nil {
				s.Duplicates = map[int64]string{}
			}
			s.Duplicates[id] = remedy
		}
	})
}

// release forgets f and its link, unless another has taken its place.
func (m *Manager) release(f *follower) {
	if m.followers[f.id] == f {
		delete(m.followers, f.id)
		m.links.Revoke(f.id, ErrLinkEnded)
		m.reportDuplicate(f.id, "")
	}
}

// OnRangeChecksum returns the CRC-32C of each stretch of [from, to), at most 65,536 of them, and how far they go.
func (m *Manager) OnRangeChecksum(ctx context.Context, from, to, stretch int64) ([]uint32, int64, error) {
	return m.sums.Range(ctx, from, to, stretch)
}

// dropFollowers ends all links to slaves and all puts that wait for them.
func (m *Manager) dropFollowers(reason error) {
	for id, f := range m.followers {
		f.revoke(reason)
		delete(m.followers, id)
	}
	m.links.Shut(reason)
}
