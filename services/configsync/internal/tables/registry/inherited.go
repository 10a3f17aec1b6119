package registry

import (
	"context"

	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

func (s *tableStore) isInherited(t *table.Table) bool {
	return s.inheritedVersion.State > 0 && t.Version() == s.inheritedVersion
}

// Inherited reports whether a table is unchanged since it was read from a file whose state version the journal has
// never had. The state is then an epoch of RocketMQ's controller, or the file is Tandem's and was copied without its
// journal.
func (r *Registry) Inherited(kind entry.Kind) bool {
	return r.stores[kind].isInherited(r.Snapshot(kind))
}

// LowerState gives an inherited table this state, if it has a higher one. Any other table stays as it is.
func (r *Registry) LowerState(ctx context.Context, kind entry.Kind, state int64) error {
	s := r.stores[kind]
	return s.applyAndSave(ctx, change{apply: func(t *table.Table) (*table.Table, error) {
		if !s.isInherited(t) || t.Version().State <= state {
			return t, nil
		}
		return t.WithState(state), nil
	}})
}
