package registry

import (
	"context"

	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// ExpireLite removes the offsets in the queues of lite topics, also the buffered ones, and records in the same change
// that count expiries are applied.
func (r *Registry) ExpireLite(ctx context.Context, queues []string, count int64) error {
	if err := r.saveCommits(ctx); err != nil {
		return err
	}
	return r.edit(ctx, entry.ConsumerOffsets, func(e *table.Edit) error {
		e.ExpireLite(queues, count)
		return nil
	})
}
