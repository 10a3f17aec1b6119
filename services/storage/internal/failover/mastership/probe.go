package mastership

import (
	"context"
	"errors"
	"fmt"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
	"github.com/tandemlog/tandem/services/storage/internal/failover/statefile"
)

// runDiskWriteProbes lets the Elector and the other site know whether this node could save a promise, until ctx ends.
func (m *Manager) runDiskWriteProbes(ctx context.Context) {
	for failed := false; backoff.Sleep(ctx, statefile.ProbeInterval); {
		err, failure := statefile.ProbeWritable(m.opts.FS, m.stateFiles.Dir()), ""
		m.mu.Lock()
		m.state.diskProbeFailed = err != nil
		m.mu.Unlock()
		// A slave reports a full disk as such, and a master saves its promise in place of the old one.
		full := errors.Is(err, vfs.ErrNoSpace) && (m.State().isCurrentMaster || m.diskHealth().Full)
		if err != nil && !full {
			failure = fmt.Sprintf("%s cannot save its vote (%v)", m.opts.OwnAddress, err)
			if !failed {
				m.slog.Warn("this node could not save a vote", "error", err)
			}
		}
		failed = failure != ""
		m.withElector(func(e *epoch.Elector, _ epoch.LocalState) { e.OnSaveProbe(failure) })
	}
}
