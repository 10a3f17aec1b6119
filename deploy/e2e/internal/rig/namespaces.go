package rig

import (
	"context"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/rig/machines"
)

// NeedMachines ends a scene with ErrMissing unless package machines can make its namespaces and its network here.
func NeedMachines(ctx context.Context) {
	probe := machines.Again(ctx)
	probe.Path, probe.Args = "/bin/sh", []string{"sh", "-c", "command -v ip"}
	if err := probe.Run(); err != nil {
		must.Fail("%w: it needs iproute2, and root or the right to make a user namespace: %w", ErrMissing, err)
	}
}
