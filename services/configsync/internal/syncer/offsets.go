package syncer

import (
	"context"
	"errors"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/services/configsync/internal/table"
)

// merge takes a transfer. A table of offsets enters the master's epoch only when none of its offsets is ahead of the
// master's: those may count truncated messages, and the table's version is what says in which log they count.
func (se *session) merge(ctx context.Context, d *table.Delta) (table.Report, error) {
	tables := se.s.tables
	if se.lineage == nil || !d.Kind.Offsets() || d.To.State <= tables.Snapshot(d.Kind).Version().State {
		return tables.Follow(ctx, d, table.FollowOptions{})
	}
	if d.To.State != se.lineage.Last().Epoch { // the same node leads in another epoch
		return table.Report{}, errMasterGone
	}
	if err := se.s.o.SaveLineage(se.lineage); err != nil {
		return table.Report{}, err
	}
	broken := tables.CheckComplete(d.Kind) != nil // the master cannot pull what is left of it
	report, err := tables.Follow(ctx, d, table.FollowOptions{NoneAhead: true, Force: broken})
	if errors.Is(err, table.ErrAhead) {
		ctx, cancel := context.WithTimeout(ctx, se.s.o.Timeout)
		defer cancel()
		req := &configsyncv1.CheckRequest{Caller: se.s.caller(false), OffsetsAhead: true}
		if _, err := se.client.Check(ctx, req); err != nil {
			return report, err
		}
	}
	return report, err
}
