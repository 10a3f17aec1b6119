package role

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/configsync/internal/storage"
	"github.com/tandemlog/tandem/services/configsync/internal/syncer"
	"github.com/tandemlog/tandem/services/configsync/internal/table/entry"
	"github.com/tandemlog/tandem/services/configsync/internal/tabletrace"
	"github.com/tandemlog/tandem/services/internal/generation"
)

var errOldAnswer = errdefs.New(errdefs.DataLoss, "OLD_ANSWER", "the table is not the one that the peer reported")

// pollAll polls all peers that have not responded yet, and returns their offsets, also with an error. An error: this
// node must not lead.
func (m *Manager) pollAll(ctx context.Context, r storage.Role) ([]peerOffsets, error) {
	peers := slices.Concat(m.o.Peers, m.o.OtherSite)
	pulled, errs := make([][]peerOffsets, len(peers)), make([]error, len(peers))
	var all sync.WaitGroup
	for i, p := range peers {
		if m.pending(p) {
			all.Go(func() { pulled[i], errs[i] = m.pollFirst(ctx, p, r) })
		}
	}
	all.Wait()
	return slices.Concat(pulled...), cmp.Or(errs...)
}

// pollFirst polls a peer until it responds or is dead, for StartWait at most.
func (m *Manager) pollFirst(ctx context.Context, peer string, r storage.Role) ([]peerOffsets, error) {
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, cancel := context.WithTimeout(ctx, m.o.StartWait)
	defer cancel()
	if m.o.Probe {
		watching.Go(func() { m.probe(ctx, peer, takeOverProbeInterval) })
		watching.Go(func() {
			defer cancel()
			m.awaitDead(ctx, peer)
		})
	}
	var err error
	steps, span := m.o.Tracer.Step(ctx, "poll peer", tracing.Server(peer)...)
	defer func() { tracing.End(span, err) }()
	untraced := tracing.Untraced(ctx)
	for pause, attempts := m.backoff(), 1; ; attempts++ {
		span.SetAttributes(tabletrace.AttemptsKey.Int(attempts))
		var a syncer.Answer
		var pulled []peerOffsets
		if a, err = m.askForPromise(steps, peer); err == nil {
			pulled, err = m.takeAnswer(steps, peer, a, r, false)
			// Only the first answer gets spans.
			steps = untraced //nolint:fatcontext // It is replaced, not nested.
		}
		if err == nil {
			m.polled(peer)
			return pulled, nil
		}
		if m.tables.Fault() != nil || errors.Is(err, ErrAnotherMaster) || errors.Is(err, ErrSuperseded) {
			return nil, err
		}
		m.o.Log.Debug("a peer did not respond", slog.String("peer", peer), slog.Any("error", err))
		if !pause.Wait(ctx) {
			return nil, nil
		}
	}
}

// pending reports whether a peer is still to be polled.
func (m *Manager) pending(peer string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.unpolled[peer]
}

func (m *Manager) polled(peer string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.unpolled, peer)
}

// takeAnswer joins a peer's topics and groups into the local ones, and returns its offsets where they differ. If this
// node is writable already, only the offsets count.
func (m *Manager) takeAnswer(
	ctx context.Context, peer string, a syncer.Answer, r storage.Role, writable bool,
) ([]peerOffsets, error) {
	if m.IsPeer(peer) && isOfOldSite(a, r) {
		return nil, nil
	}
	if err := m.checkAnswer(peer, a, r); err != nil {
		return nil, err
	}
	var pulled []peerOffsets
	for _, k := range entry.Kinds() {
		said, differs := a.Differ[k]
		if !differs || writable && !k.Offsets() {
			continue
		}
		t, err := m.peers.Pull(ctx, peer, k)
		switch {
		case err != nil:
		case t.Version().Compare(said) < 0, t.Version().State != said.State: // the answer holds for that epoch only
			err = errOldAnswer.With("peer", peer).With("kind", k).With("said", said).With("got", t.Version())
		case k.Offsets():
			pulled = append(pulled, peerOffsets{t, a.Lineages})
		default:
			_, err = m.tables.Join(ctx, t)
		}
		if err != nil {
			return nil, err
		}
	}
	if len(a.Broken) > 0 {
		m.o.Log.Warn("a peer's own tables are broken", slog.String("peer", peer), slog.Any("kinds", a.Broken))
	}
	return pulled, nil
}

// isOfOldSite reports whether a peer is one of the nodes that this node has replaced as a standby which they do not
// list. The storage ignores the epochs of such nodes, so their tables must not count either. A standby that release 5
// has promoted has no generation of its own, and the old nodes may have overtaken its epoch.
func isOfOldSite(a syncer.Answer, r storage.Role) bool {
	omitsThisNode := !a.PollsCaller && len(a.Lineages) > 0 && len(r.Lineage) > 0
	return omitsThisNode && !r.Failover && (generation.Of(a.Epoch) < generation.Of(r.Epoch) || a.Epoch > r.Epoch)
}

// checkAnswer returns an error where a peer leads, or has tables of a higher epoch.
func (m *Manager) checkAnswer(peer string, a syncer.Answer, r storage.Role) error {
	if a.Leading && a.Epoch > r.Epoch {
		m.supersede(a.Epoch)
	}
	if a.Leading && a.Epoch >= r.Epoch {
		return ErrAnotherMaster.With("peer", peer).With("epoch", a.Epoch).With("own", r.Epoch)
	}
	for k, v := range a.Differ {
		if v.State > r.Epoch { // a join would make changes here under that higher epoch
			m.supersede(v.State)
			return ErrSuperseded.With("peer", peer).With("kind", k).With("epoch", r.Epoch).With("table_epoch", v.State)
		}
	}
	return nil
}

// pollLate polls peers that have not responded, and those that PollSoon adds, until ctx ends. A silent peer delays no
// other one.
func (m *Manager) pollLate(ctx context.Context, r storage.Role) {
	var all sync.WaitGroup
	for _, p := range m.o.Peers {
		all.Go(func() {
			for pause := m.backoff(); ctx.Err() == nil; {
				if m.pending(p) {
					m.pollOffsets(ctx, p, r)
				}
				if m.rest(ctx, p, pause.Next()) {
					pause.Reset()
				}
			}
		})
	}
	<-ctx.Done()
	all.Wait()
}

// pollOffsets polls a peer once and adopts its offsets, while this node accepts writes.
func (m *Manager) pollOffsets(ctx context.Context, peer string, r storage.Role) {
	var pulled []peerOffsets
	a, err := m.peers.Ask(ctx, peer, false)
	if err == nil {
		pulled, err = m.takeAnswer(ctx, peer, a, r, true)
	}
	for _, p := range pulled {
		err = cmp.Or(err, m.adopt(ctx, r, p.table.Kind(), pulled, false))
	}
	switch {
	case err == nil:
		m.polled(peer)
	case ctx.Err() != nil:
	case errors.Is(err, ErrAnotherMaster):
		m.o.Log.Warn("a peer leads too", slog.String("peer", peer), slog.Any("error", err))
	default:
		m.o.Log.Debug("a peer did not respond", slog.String("peer", peer), slog.Any("error", err))
	}
}

// rest waits for the next poll of a peer: at once after PollSoon, after a pause where it did not respond.
func (m *Manager) rest(ctx context.Context, peer string, pause time.Duration) (asked bool) {
	var again <-chan time.Time
	if m.pending(peer) {
		again = time.After(pause)
	}
	select {
	case <-again:
		return false
	case <-m.asked[peer]:
		return true
	case <-ctx.Done():
		return false
	}
}

// IsPeer reports whether an address belongs to a configured peer.
func (m *Manager) IsPeer(addr string) bool { return slices.Contains(m.o.Peers, addr) }

// PollSoon schedules a poll of a configured peer whose offsets differ from the local ones. Other callers are ignored.
func (m *Manager) PollSoon(peer string) {
	if !m.IsPeer(peer) {
		return
	}
	m.mu.Lock()
	m.unpolled[peer] = true
	m.mu.Unlock()
	select {
	case m.asked[peer] <- struct{}{}:
	default:
	}
}
