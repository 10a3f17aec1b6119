package follow

import (
	"github.com/tandemlog/tandem/services/configsync/internal/replication/syncer"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/tabletrace"
)

// isWorthTracing reports whether the copy of a table is rare enough for a trace, given the table's state before it.
// RocketMQ sends complete tables in every round, so only these count: the first copy, the first failure, the first copy
// after a failure, and a change of topics or groups.
func isWorthTracing(c tabletrace.Copy, before syncer.Progress, changed bool) bool {
	if c.Err != nil {
		return before.LastError == nil
	}
	return !before.InSync || changed && !c.Kind.HasOffsets()
}
