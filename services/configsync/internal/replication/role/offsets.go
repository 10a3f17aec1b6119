package role

import (
	"context"
	"log/slog"
	"math"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

const (
	// unlimited is the shared length of a log of which nothing was truncated.
	unlimited = math.MaxInt64
	// readableInterval is the pause before a storage is asked again whether its queues have caught up with its log.
	readableInterval = 25 * time.Millisecond
)

func offsetKinds() []entry.Kind { return []entry.Kind{entry.ConsumerOffsets, entry.DelayOffsets} }

// peerOffsets is a peer's table of offsets, with the epoch histories that the peer has saved.
type peerOffsets struct {
	table     *table.Table
	histories []epochs.History
}

// wasActingMaster reports whether the peer's higher offsets were committed while it was acting master, in the present
// log. A peer that saves epoch histories takes the version of an epoch only when it has no higher offsets.
func (p peerOffsets) wasActingMaster(r storageclient.Role) bool {
	return p.table.Version().Epoch == r.Epoch && len(r.HistoryIfMaster) > 0 &&
		epochs.HistoryEndingWith(p.histories, r.Epoch).Last() == r.HistoryIfMaster.Last()
}

// mayLackRetryMessages reports whether the present log may lack unreplicated retries of t's epoch.
func mayLackRetryMessages(r storageclient.Role, t *table.Table, known []epochs.History) bool {
	epoch := t.Version().Epoch
	return r.HistoryIfMaster.HasConflictingEpoch(epoch, known) ||
		!r.HasAllOfEpoch(epoch) && (!r.HowEpochBegan.GetSameNode() || r.HowEpochBegan.GetPreviousEpoch() != epoch)
}

// mayBeOfLostSite reports whether t is of an earlier generation, and the present log may lack the end of its epoch. The
// holds do not cover that case, as they end when the slaves of one site have a retry.
func mayBeOfLostSite(r storageclient.Role, t *table.Table, known []epochs.History) bool {
	epoch, firstTrusted := t.Version().Epoch, epochs.GenerationOf(r.Epoch)
	if r.SiteStatus.GetSwitched() { // The site that has handed over has not lost, whichever of its epochs a table has.
		firstTrusted--
	}
	return epoch != 0 && epochs.GenerationOf(epoch) < firstTrusted && mayLackRetryMessages(r, t, known)
}

// adoptOffsets joins the peers' tables of kind k into the local one, and gives it a version of this epoch. Each table
// is valid up to where the log of its epoch diverges from the present log. imported says that an operator has just
// imported the local table.
func (m *Manager) adoptOffsets(
	ctx context.Context, r storageclient.Role, k entry.Kind, pulled []peerOffsets, imported bool,
) error {
	own, start := m.tables.Snapshot(k), r.HistoryIfMaster.Last().Start
	current := own.Version().Epoch == r.Epoch && !r.HistoryIfMaster.HasConflictingEpoch(r.Epoch, m.Histories())
	var peers []table.OffsetSource
	for _, p := range pulled {
		if p.table.Kind() != k {
			continue
		}
		below := divergenceOffset(r, p.table, p.histories)
		if current && m.tables.CheckComplete(k) == nil && !p.wasActingMaster(r) {
			// This node has all offsets of its epoch. Higher ones are older, whatever the version of the peer's table.
			below = min(below, start)
		}
		limit, err := m.queueEndsAsLimit(ctx, p.table, below)
		if err != nil {
			return err
		}
		peers = append(peers, table.OffsetSource{
			Table: p.table, Limit: limit, MayLackRetries: mayLackRetryMessages(r, p.table, p.histories),
			IsOfRivalLog: r.HistoryIfMaster.HasConflictingEpoch(p.table.Version().Epoch, p.histories) ||
				mayBeOfLostSite(r, p.table, p.histories),
		})
	}
	below := divergenceOffset(r, own, m.Histories())
	// A RocketMQ broker that had the folder writes the table without an epoch, and its offsets refer to this node's
	// log.
	if imported || current || own.Version().Epoch == 0 {
		below = start
		if m.hasEpochBegun(r.Epoch) {
			below = unlimited
		}
	}
	if current && below == unlimited && len(peers) == 0 {
		return nil // Nothing is written, so the epoch goes on even on a full disk.
	}
	limit, err := m.queueEndsAsLimit(ctx, own, below)
	if err != nil {
		return err
	}
	source := table.OffsetSource{
		Limit: limit, MayLackRetries: mayLackRetryMessages(r, own, m.Histories()),
		HasForeignEpoch: m.tables.HasForeignEpoch(k), IsOfRivalLog: !imported && mayBeOfLostSite(r, own, m.Histories()),
	}
	n, err := m.tables.AdoptOffsets(ctx, k, r.Epoch, source, peers)
	if n > 0 {
		m.opts.Log.Warn("offsets beyond the end of the log have been reset",
			slog.String("kind", k.String()), slog.Int("offsets", n), slog.Int64("epoch", r.Epoch))
	}
	return err
}

// divergenceOffset returns the offset up to which the log that the offsets of t refer to equals the present log.
func divergenceOffset(r storageclient.Role, t *table.Table, known []epochs.History) int64 {
	epoch := t.Version().Epoch
	below := r.HistoryIfMaster.SharedPrefixEnd(epoch, known)
	if epoch == 0 && below == 0 { // RocketMQ wrote nothing of this log, so an operator brought the table
		return r.HistoryIfMaster.Last().Start
	}
	return min(below, r.TrustedLogEnd(epoch))
}

// queueEndsAsLimit returns the ends that the queues have below an offset of the log, as the limit of t.
//
// A new master's queues show the last messages of its log only when slaves have confirmed them. Where that would lower
// an offset of t, it waits for them, for TakeoverWait at most.
func (m *Manager) queueEndsAsLimit(ctx context.Context, t *table.Table, below int64) (table.OffsetLimit, error) {
	var none table.OffsetLimit
	if m.storageQueues == nil || below == unlimited {
		return none, nil
	}
	for deadline := time.Now().Add(m.opts.TakeoverWait); ; {
		ends, final, err := m.storageQueues.EndsAtLogOffset(tracing.Untraced(ctx), below)
		limit := table.OffsetLimit(ends.Max).WithLogEnd(below)
		switch {
		case err != nil:
			return nil, err
		case final && len(ends) == 0 && t.Version().Epoch == 0:
			return none, nil // RocketMQ's tables beside an empty log: the storage says nothing about them
		case final || !time.Now().Before(deadline) || !(table.OffsetSource{Table: t, Limit: limit}).ExceedsLimit():
			return limit, nil
		case !backoff.Sleep(ctx, readableInterval):
			return nil, ctx.Err()
		}
	}
}

// Histories returns the histories of the epochs that this node's offsets belong to.
func (m *Manager) Histories() []epochs.History { return m.opts.Histories.All() }
