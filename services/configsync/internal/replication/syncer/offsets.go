package syncer

import (
	"context"
	"errors"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

// These bound the pause between two questions whether the storage has caught up with a transfer.
const firstLogPause, longestLogPause = 2 * time.Millisecond, 100 * time.Millisecond

// awaitStorageCatchUp waits until the storage has the log that a transfer of offsets relies on. Otherwise a forced
// promotion could leave a group past a failed message whose retry or dead letter is lost. Later transfers wait in the
// stream, each with its own end, so the offsets keep pace with a log that is steadily late.
//
// ownEpoch is the epoch of the local offsets. If that is of an earlier generation, they are replaced at once, because
// the storage may be giving up the log in which they count. A node without any offsets does not wait either: after a
// forced promotion all groups would count as new, and could skip their entire backlog.
func (se *session) awaitStorageCatchUp(ctx context.Context, ownEpoch int64, h *configsyncv1.TransferHeader) error {
	isOutdated := ownEpoch <= 0 || epochs.GenerationOf(ownEpoch) < epochs.GenerationOf(h.GetEpoch())
	if h.GetLogEnd() == 0 || se.syncer.opts.StorageHasLogUpTo == nil || se.epochHistory == nil || isOutdated {
		return nil
	}
	if h.GetEpoch() != se.epochHistory.Last().Epoch { // The same node leads in another epoch.
		return errMasterGone
	}
	se.offsetsMayWaitForLog.Store(true)
	defer se.waitsForStorage.Store(false)
	pause := backoff.Backoff{Min: firstLogPause, Max: longestLogPause}
	for !se.syncer.opts.StorageHasLogUpTo(ctx, se.epochHistory, h.GetLogEnd()) {
		se.waitsForStorage.Store(true)
		se.syncer.tableStates[entry.ConsumerOffsets].RecordWaitForStorage()
		if !pause.Wait(ctx) {
			return ctx.Err()
		}
	}
	return nil
}

// mustSkipOffsets reports whether a round must not fetch the consumer offsets. The newest offsets would wait the
// longest for the log, and would hold up both the earlier transfers and the rounds.
func (se *session) mustSkipOffsets(c *configsyncv1.KindCheck) bool {
	return se.waitsForStorage.Load() || se.offsetsMayWaitForLog.Load() && c.GetResult() == configsyncv1.CheckResult_CHECK_RESULT_CHANGED
}

// applyDelta applies a transfer. A table of offsets enters the master's epoch only when none of its offsets is ahead of
// the master's: those may count truncated messages, and the table's version is what says in which log they count.
func (se *session) applyDelta(ctx context.Context, d *table.Delta) (table.MergeReport, error) {
	tables := se.syncer.tables
	own := tables.Snapshot(d.Kind).Version().Epoch
	if !d.Kind.IsOffsetTable() {
		// The table of a new generation replaces the local one even if it is empty. Only a storage's epochs have
		// generations: a master without a storage may take its epoch from the clock.
		isNewGeneration := se.epochHistory != nil && epochs.GenerationOf(d.To.Epoch) > epochs.GenerationOf(own)
		return tables.ApplyMasterDelta(ctx, d, table.ApplyOptions{Force: d.Full && isNewGeneration})
	}
	if se.epochHistory == nil || d.To.Epoch <= own {
		return tables.ApplyMasterDelta(ctx, d, table.ApplyOptions{})
	}
	if d.To.Epoch != se.epochHistory.Last().Epoch { // the same node leads in another epoch
		return table.MergeReport{}, errMasterGone
	}
	if err := se.syncer.opts.SaveHistory(se.epochHistory); err != nil {
		return table.MergeReport{}, err
	}
	if !se.isListedByMaster {
		return se.replaceOffsets(ctx, d)
	}
	broken := tables.CheckComplete(d.Kind) != nil // The master cannot pull a broken table.
	report, err := tables.ApplyMasterDelta(ctx, d, table.ApplyOptions{RefuseIfAhead: true, Force: broken})
	if errors.Is(err, table.ErrAhead) {
		ctx, cancel := context.WithTimeout(ctx, se.syncer.opts.SilenceTimeout)
		defer cancel()
		req := &configsyncv1.CheckRequest{Caller: se.syncer.identity(false), OffsetsAhead: true}
		if _, err := se.client.Check(ctx, req); err != nil {
			return report, err
		}
	}
	return report, err
}

// replaceOffsets lets a node of another site enter the master's epoch. No master takes or lowers the offsets that are
// ahead here, so they are given up: after a promotion of this node they would skip messages.
func (se *session) replaceOffsets(ctx context.Context, d *table.Delta) (table.MergeReport, error) {
	report, err := se.syncer.tables.ApplyMasterDelta(ctx, d, table.ApplyOptions{RefuseIfAhead: !d.Full, Force: d.Full})
	if errors.Is(err, table.ErrAhead) {
		err = table.ErrOtherContent.With("kind", d.Kind) // The caller then asks for the full table.
	}
	return report, err
}
