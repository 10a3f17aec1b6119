package role

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/replica"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/syncer"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/tabletrace"
	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

var errOldAnswer = errdefs.New(errdefs.DataLoss, "OLD_ANSWER", "the table is not the one that the peer reported")

// pullPeerTables takes the tables of all peers that have not responded yet, and returns their offsets, also with an
// error. After an error this node must not lead.
func (m *Manager) pullPeerTables(ctx context.Context, r storageclient.Role) (pulled []peerOffsets, err error) {
	take := func(ctx context.Context, peer string) ([]peerOffsets, error) { return m.fenceAndPullPeer(ctx, peer, r) }
	for _, answer := range replica.AskSilentPeers(ctx, m.peerPoll, take) {
		pulled = append(pulled, answer.Value...)
		if m.isFatalPollError(answer.Err) {
			err = cmp.Or(err, answer.Err)
		}
	}
	return pulled, err
}

// isFatalPollError reports whether the failure of a poll means more than a silent peer.
func (m *Manager) isFatalPollError(err error) bool {
	return err != nil && (m.tables.Fault() != nil || errors.Is(err, ErrAnotherMaster) || errors.Is(err, ErrSuperseded))
}

// fenceAndPullPeer has a peer promise the epoch, and takes its tables. A live peer gets up to TakeoverWait.
func (m *Manager) fenceAndPullPeer(
	ctx context.Context, peer string, r storageclient.Role,
) (pulled []peerOffsets, err error) {
	ctx, span := m.opts.Tracer.StartStep(ctx, "poll peer", tracing.Server(peer)...)
	attempts, hasAnswered := 0, false
	m.liveness.RetryWhileAlive(ctx, peer, m.newBackoff(), func(ctx context.Context) bool {
		attempts++
		if hasAnswered { // Only the first answer gets spans.
			ctx = tracing.Untraced(ctx)
		}
		var a syncer.PeerStatus
		if a, err = m.askForPromise(ctx, peer); err == nil {
			hasAnswered = true
			pulled, err = m.mergePeerTables(ctx, peer, a, r, false)
		}
		if err == nil || m.isFatalPollError(err) {
			return true
		}
		m.opts.Log.Debug("a peer did not respond", slog.String("peer", peer), slog.Any("error", err))
		return false
	})
	span.SetAttributes(tabletrace.AttemptsKey.Int(attempts))
	tracing.End(span, err)
	return pulled, err
}

// probe asks a peer whether it is alive, and whether it has newer topics or groups.
func (m *Manager) probe(ctx context.Context, peer string) replica.ProbeResult {
	p := m.peerClient.Probe(ctx, peer)
	isAhead := func() bool {
		for k, v := range p.Versions {
			if v.Compare(m.tables.Snapshot(k).Version()) > 0 {
				return true
			}
		}
		return false
	}
	return replica.ProbeResult{
		Responded: p.Responded, Leading: p.Leading, Unreachable: p.Unreachable, HasNewerTables: isAhead,
	}
}

// mergePeerTables joins a peer's topics and groups into the local ones, and returns its offsets where they differ. If
// this node is writable already, only the offsets count.
func (m *Manager) mergePeerTables(
	ctx context.Context, peer string, a syncer.PeerStatus, r storageclient.Role, writable bool,
) ([]peerOffsets, error) {
	if m.IsPeer(peer) && isReplacedPeer(a, r) {
		return nil, nil
	}
	if err := m.checkPeerNotAhead(peer, a, r); err != nil {
		return nil, err
	}
	var pulled []peerOffsets
	for _, k := range entry.Kinds() {
		said, differs := a.DifferingTables[k]
		if !differs || writable && !k.IsOffsetTable() {
			continue
		}
		t, err := m.peerClient.Pull(ctx, peer, k)
		switch {
		case err != nil:
		case t.Version().Compare(said) < 0, t.Version().Epoch != said.Epoch: // the answer holds for that epoch only
			err = errOldAnswer.With("peer", peer).With("kind", k).With("said", said).With("got", t.Version())
		case k.IsOffsetTable():
			pulled = append(pulled, peerOffsets{t, a.Histories})
		default:
			_, err = m.tables.MergePeerTable(ctx, t)
		}
		if err != nil {
			return nil, err
		}
	}
	if len(a.BrokenTables) > 0 {
		m.opts.Log.Warn("a peer's own tables are broken", slog.String("peer", peer), slog.Any("kinds", a.BrokenTables))
	}
	return pulled, nil
}

// isReplacedPeer reports whether a peer is one of the nodes that this node has replaced as a read replica which they
// do not list. The storage ignores the epochs of such nodes, so their tables must not count either. A log that
// version 0.5.0 has promoted has no generation of its own, and the old nodes may have overtaken its epoch.
func isReplacedPeer(a syncer.PeerStatus, r storageclient.Role) bool {
	omitsThisNode := !a.ListsUsAsPeer && len(a.Histories) > 0 && len(r.HistoryIfMaster) > 0
	return omitsThisNode && !r.HasFailover && (epochs.GenerationOf(a.Epoch) < epochs.GenerationOf(r.Epoch) || a.Epoch > r.Epoch)
}

// checkPeerNotAhead returns an error where a peer leads, or has tables of a higher epoch.
func (m *Manager) checkPeerNotAhead(peer string, a syncer.PeerStatus, r storageclient.Role) error {
	if a.Leading && a.Epoch > r.Epoch {
		m.yieldToEpoch(a.Epoch)
	}
	if a.Leading && a.Epoch >= r.Epoch {
		return ErrAnotherMaster.With("peer", peer).With("epoch", a.Epoch).With("own", r.Epoch)
	}
	for k, v := range a.DifferingTables {
		if v.Epoch > r.Epoch { // a join would make changes here under that higher epoch
			m.yieldToEpoch(v.Epoch)
			return ErrSuperseded.With("peer", peer).With("kind", k).With("epoch", r.Epoch).With("table_epoch", v.Epoch)
		}
	}
	return nil
}

// adoptLatePeerOffsets adopts a peer's offsets while this node accepts writes, and reports whether that has worked.
func (m *Manager) adoptLatePeerOffsets(ctx context.Context, peer string, r storageclient.Role) bool {
	var pulled []peerOffsets
	a, err := m.peerClient.AskStatus(ctx, peer, false)
	if err == nil {
		pulled, err = m.mergePeerTables(ctx, peer, a, r, true)
	}
	for _, p := range pulled {
		err = cmp.Or(err, m.adoptOffsets(ctx, r, p.table.Kind(), pulled, false))
	}
	switch {
	case err == nil, ctx.Err() != nil:
	case errors.Is(err, ErrAnotherMaster):
		m.opts.Log.Warn("a peer leads too", slog.String("peer", peer), slog.Any("error", err))
	default:
		m.opts.Log.Debug("a peer did not respond", slog.String("peer", peer), slog.Any("error", err))
	}
	return err == nil
}

// IsPeer reports whether an address belongs to a configured peer.
func (m *Manager) IsPeer(addr string) bool { return slices.Contains(m.opts.Peers, addr) }

// PollSoon schedules a poll of a configured peer whose offsets differ from the local ones. Other callers are ignored.
func (m *Manager) PollSoon(peer string) {
	if m.IsPeer(peer) {
		m.peerPoll.AskAgain(peer)
	}
}
