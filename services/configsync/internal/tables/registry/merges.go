package registry

import (
	"context"
	"slices"

	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// mergeAndSave saves the table that f makes of the local table and another node's.
func (r *Registry) mergeAndSave(
	ctx context.Context, kind entry.Kind, repairs func(own *table.Table) bool,
	f func(own *table.Table) (*table.Table, table.MergeReport, error),
) (table.MergeReport, error) {
	if !kind.Valid() {
		return table.MergeReport{}, table.ErrKind.With("kind", kind)
	}
	var report table.MergeReport
	err := r.stores[kind].applyAndSave(ctx, queuedChange{repairsTable: repairs, apply: func(own *table.Table) (*table.Table, error) {
		next, rep, err := f(own)
		report = rep
		return next, err
	}})
	if err != nil {
		return table.MergeReport{}, err
	}
	return report, nil
}

// ApplyMasterDelta takes a Tandem master's delta, see table.ApplyMasterDelta; it is saved on return. A full one repairs
// a broken table.
func (r *Registry) ApplyMasterDelta(
	ctx context.Context, d *table.Delta, o table.ApplyOptions,
) (table.MergeReport, error) {
	if o.RefuseIfAhead && d.Kind == entry.ConsumerOffsets { // buffered commits may be ahead too
		if err := r.FlushCommits(ctx); err != nil {
			return table.MergeReport{}, err
		}
	}
	return r.mergeAndSave(ctx, d.Kind, func(*table.Table) bool { return d.Full }, func(own *table.Table) (*table.Table, table.MergeReport, error) {
		return table.ApplyMasterDelta(own, d, o)
	})
}

// MergePeerTable takes the table of a peer before this node leads, see table.MergePeerTable. It repairs a table that
// was broken, unless the peer has nothing, or less than what is left here.
func (r *Registry) MergePeerTable(ctx context.Context, peer *table.Table) (table.MergeReport, error) {
	repairs := func(own *table.Table) bool { return peerTableCanRepair(peer, own) }
	return r.mergeAndSave(ctx, peer.Kind(), repairs, func(own *table.Table) (*table.Table, table.MergeReport, error) {
		return table.MergePeerTable(own, peer, r.epoch.Load(), r.nowMS())
	})
}

// peerTableCanRepair reports whether a peer's table can replace the local one that is broken.
func peerTableCanRepair(peer, own *table.Table) bool {
	return (peer.Len() > 0 || !peer.Version().IsZero()) && peer.Version().Compare(own.Version()) >= 0
}

// AdoptOffsets joins peers' offsets into the local ones, resets the offsets of truncated messages and gives the table a
// version of the epoch, all in one saved change; see table.AdoptOffsets. own has the limits of the local offsets,
// buffered commits included. It repairs a broken table as MergePeerTable does, and returns the number of offsets that
// were lowered.
func (r *Registry) AdoptOffsets(
	ctx context.Context, kind entry.Kind, epoch int64, own table.OffsetSource, peers []table.OffsetSource,
) (int, error) {
	if err := r.FlushCommits(ctx); err != nil {
		return 0, err
	}
	repairs := func(own *table.Table) bool {
		return slices.ContainsFunc(peers, func(p table.OffsetSource) bool { return peerTableCanRepair(p.Table, own) })
	}
	report, err := r.mergeAndSave(ctx, kind, repairs, func(t *table.Table) (*table.Table, table.MergeReport, error) {
		own.Table = t
		next, lowered, err := table.AdoptOffsets(own, peers, epoch, r.nowMS())
		return next, table.MergeReport{Updated: lowered}, err
	})
	return report.Updated, err
}

// HasOffsetsOfEpoch reports whether a table of offsets has a version of an epoch.
func (r *Registry) HasOffsetsOfEpoch(epoch int64) bool {
	return r.Snapshot(entry.ConsumerOffsets).Version().Epoch == epoch ||
		r.Snapshot(entry.DelayOffsets).Version().Epoch == epoch
}

// FollowJava takes a Java master's table, see table.FollowJava. With TakeLowerOffsets it acts as an operator's import
// does: lower offsets become resets.
func (r *Registry) FollowJava(
	ctx context.Context, java *table.Table, o table.FollowJavaOptions,
) (table.MergeReport, error) {
	return r.mergeAndSave(ctx, java.Kind(), func(*table.Table) bool { return java.Len() > 0 }, func(own *table.Table) (*table.Table, table.MergeReport, error) {
		return table.FollowJava(own, java, o, r.nowMS())
	})
}

// MarkAsSlaveCopies makes the tables that a RocketMQ slave has left lose against its master's tables, see
// table.AsSlaveCopy. The state versions that a slave in controller mode has written are no epochs.
func (r *Registry) MarkAsSlaveCopies(ctx context.Context) error {
	controlled := r.stores[entry.Topics].disk.LeftInControllerMode()
	for _, kind := range entry.Kinds() {
		if r.CheckComplete(kind) != nil {
			continue
		}
		err := r.stores[kind].applyAndSave(ctx, queuedChange{apply: func(t *table.Table) (*table.Table, error) {
			if controlled && r.stores[kind].hasForeignEpoch(t) {
				t = t.WithStateVersion(0)
			}
			return t.AsSlaveCopy(), nil
		}})
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *tableStore) hasForeignEpoch(t *table.Table) bool {
	return s.foreignEpochVersion.Epoch > 0 && t.Version() == s.foreignEpochVersion
}

// HasForeignEpoch reports whether a table is unchanged since it was read from a file whose state version the journal
// has never had. The state is then an epoch of RocketMQ's controller, or the file is Tandem's and was copied without
// its journal.
func (r *Registry) HasForeignEpoch(kind entry.Kind) bool {
	return r.stores[kind].hasForeignEpoch(r.Snapshot(kind))
}

// CapForeignEpoch gives an inherited table this state, if it has a higher one. Any other table stays as it is.
func (r *Registry) CapForeignEpoch(ctx context.Context, kind entry.Kind, state int64) error {
	s := r.stores[kind]
	return s.applyAndSave(ctx, queuedChange{apply: func(t *table.Table) (*table.Table, error) {
		if !s.hasForeignEpoch(t) || t.Version().Epoch <= state {
			return t, nil
		}
		return t.WithStateVersion(state), nil
	}})
}
