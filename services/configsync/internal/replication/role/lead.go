package role

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// lead takes over and accepts writes until ctx ends. An error stops the process.
func (m *Manager) lead(ctx context.Context, r storageclient.Role) error {
	m.mu.Lock()
	m.takingOver = true
	m.mu.Unlock()
	asked := m.opts.Peers
	if r.SiteStatus.GetSwitched() {
		asked = slices.Concat(asked, m.opts.OtherSiteNodes)
	}
	m.peerPoll.SetSilentPeers(asked)
	m.refuseChanges(reasonPolling, "wait until the peers have responded, for startWait at most")
	defer m.clearTakingOver()
	var pulled []peerOffsets
	broken := slices.DeleteFunc(offsetKinds(), func(k entry.Kind) bool { return m.tables.CheckComplete(k) == nil })
	var err error
	spans := m.traceTakeover(ctx, r)
	defer func() { spans.end(cmp.Or(err, ctx.Err(), error(ErrSuperseded))) }() // A success has ended the spans.
	for pause := m.newBackoff(); ; {
		attempt := spans.beginAttempt(ctx)
		err = m.checkSuperseded(r, false)
		if err == nil {
			var more []peerOffsets
			more, err = m.pullPeerTables(attempt, r)
			pulled = append(pulled, more...)
		}
		if err == nil && ctx.Err() == nil {
			err = m.takeOver(attempt, r, pulled, broken)
		}
		switch {
		case ctx.Err() != nil:
			return nil
		case err == nil:
			if !m.acceptWrites(r.Epoch) {
				return nil
			}
			spans.end(nil)
			m.peerPoll.RetrySilent(ctx, m.opts.Peers, m.newBackoff(), func(ctx context.Context, peer string) bool {
				return m.adoptLatePeerOffsets(ctx, peer, r)
			})
			m.drainAndEndEpoch()
			return nil
		case m.tables.Fault() != nil:
			return m.tables.Fault()
		case errors.Is(err, ErrSuperseded):
			m.opts.Log.Warn("does not lead", slog.Any("error", err))
			return nil // The node then follows that master.
		}
		spans.recordRetry(ctx, err)
		m.refuseChanges(reasonOf(err), remedyOf(err))
		if errors.Is(err, ErrBehind) || errors.Is(err, ErrNoTables) { // Poll again soon, as consumers wait.
			pause.Reset()
		}
		if !pause.Wait(ctx) {
			return nil
		}
	}
}

func (m *Manager) clearTakingOver() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.takingOver = false
}

// checkSuperseded returns ErrSuperseded when a table carries a higher epoch: its master may be using the next versions
// too. The epoch of an inherited table counts only if inherited is set, as RocketMQ's controller may have chosen it.
func (m *Manager) checkSuperseded(r storageclient.Role, inherited bool) error {
	for _, k := range entry.Kinds() {
		if later := m.epochOfTable(k); later > r.Epoch && (inherited || !m.tables.HasForeignEpoch(k)) {
			m.yieldToEpoch(later)
			return ErrSuperseded.With("kind", k).With("epoch", r.Epoch).With("table_epoch", later)
		}
	}
	return nil
}

// checkHasTables returns ErrNoTables where this node may have lost its disk, and a silent peer has the only tables.
// That peer would replace them by the ones that this node begins.
func (m *Manager) checkHasTables(r storageclient.Role) error {
	silent := m.SilentPeers()
	if r.LogID == 0 || len(silent) == 0 || !m.tables.Snapshot(entry.Topics).Version().IsZero() {
		return nil
	}
	return ErrNoTables.WithRemedy("start %s, or take nodes that are gone out of `peers`", strings.Join(silent, " or "))
}

// SilentPeers returns the peers, and after a switch the nodes of the other site, that have not responded to the poll.
func (m *Manager) SilentPeers() []string { return m.peerPoll.SilentPeers() }

// lowerForeignEpochs sets the state version of each table whose file came with one above this node's epoch.
// The peers must have been polled: if such a table is Tandem's own, it has then won against their older ones.
func (m *Manager) lowerForeignEpochs(
	ctx context.Context, r storageclient.Role, state int64, kinds ...entry.Kind,
) error {
	for _, k := range kinds {
		was := m.epochOfTable(k)
		if was <= r.Epoch {
			continue
		}
		if err := m.tables.CapForeignEpoch(ctx, k, state); err != nil {
			return err
		}
		m.opts.Log.Info("a table's file has an epoch that is not of this group, as after RocketMQ's controller mode",
			slog.String("kind", k.String()), slog.Int64("table_epoch", was), slog.Int64("epoch", r.Epoch))
	}
	return nil
}

// yieldToEpoch ends the current period: the node leads in no epoch below this one, and follows.
func (m *Manager) yieldToEpoch(epoch int64) {
	m.mu.Lock()
	m.promisedEpoch = max(m.promisedEpoch, epoch)
	end := m.rolePeriod.cancel
	m.mu.Unlock()
	end()
}

// takeOver adopts the local offsets and those pulled from peers, and stamps the tables with this epoch. broken are the
// kinds of offsets that were not complete when the node began to take over.
func (m *Manager) takeOver(ctx context.Context, r storageclient.Role, pulled []peerOffsets, broken []entry.Kind) error {
	// Without a storage, only the peers can show that the configured epoch is the group's highest.
	unsure := m.storageQueues == nil && len(m.SilentPeers()) > 0
	err := cmp.Or(m.tables.CheckComplete(entry.Topics), m.tables.CheckComplete(entry.Groups),
		m.checkSuperseded(r, unsure))
	if err = cmp.Or(err, m.checkHasTables(r), m.checkNotBehind(pulled)); err != nil {
		return err
	}
	err = m.traceStep(ctx, "adopt offsets",
		func(ctx context.Context) error { return m.adoptAllOffsets(ctx, r, pulled, broken) })
	if err != nil {
		return err
	}
	if err := m.lowerForeignEpochs(ctx, r, r.Epoch, entry.Topics, entry.Groups); err != nil {
		return err
	}
	return m.traceStep(ctx, "begin epoch", func(ctx context.Context) error { return m.tables.BeginEpoch(ctx, r.Epoch) })
}

// adoptAllOffsets makes the offsets valid for the log of this epoch, and saves its epoch history. That comes first,
// unless the node has followed another master with this number: its epoch history is needed until its offsets have been
// lowered.
func (m *Manager) adoptAllOffsets(
	ctx context.Context, r storageclient.Role, pulled []peerOffsets, broken []entry.Kind,
) error {
	conflicts := r.HistoryIfMaster.HasConflictingEpoch(r.Epoch, m.Histories())
	if !conflicts {
		if err := m.opts.Histories.Save(r.HistoryIfMaster); err != nil {
			if !m.hasEpochBegun(r.Epoch) {
				return err
			}
			m.opts.Log.Warn("the epoch goes on without a saved lineage", slog.Any("error", err))
		}
	}
	if err := m.lowerForeignEpochs(ctx, r, 0, offsetKinds()...); err != nil { // State 0 means RocketMQ.
		return err
	}
	for _, k := range offsetKinds() {
		imported := slices.Contains(broken, k) && m.tables.CheckComplete(k) == nil
		if err := m.adoptOffsets(ctx, r, k, pulled, imported); err != nil {
			return err
		}
	}
	if conflicts {
		return m.opts.Histories.Save(r.HistoryIfMaster)
	}
	return nil
}

func reasonOf(err error) string { return cmp.Or(errdefs.ReasonOf(err), "UNKNOWN") }

func remedyOf(err error) string {
	e := errdefs.As(err)
	switch {
	case e == nil:
		return err.Error()
	case e.Remedy != "":
		return e.Msg + "; " + e.Remedy
	}
	return e.Msg
}

func (m *Manager) newBackoff() backoff.Backoff {
	return backoff.Backoff{Min: m.opts.MinBackoff, Max: m.opts.MaxBackoff}
}
