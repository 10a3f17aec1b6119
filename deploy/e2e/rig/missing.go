package rig

import (
	"context"
	"errors"
	"os/exec"
	"slices"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cgroup"
	"github.com/tandemlog/tandem/deploy/e2e/rig/faults"
	"github.com/tandemlog/tandem/deploy/e2e/rig/machines"
)

// isMissing reports whether a scene has failed for the lack of a tool or a privilege.
func isMissing(err error) bool {
	reasons := []error{ErrMissing, exec.ErrNotFound, cgroup.ErrUnavailable, faults.ErrNoDisk}
	return slices.ContainsFunc(reasons, func(reason error) bool { return errors.Is(err, reason) })
}

// NeedMachines ends a scene with ErrMissing unless package machines can make its namespaces and its network here.
func NeedMachines(ctx context.Context) {
	probe := machines.Again(ctx)
	probe.Path, probe.Args = "/bin/sh", []string{"sh", "-c", "command -v ip"}
	if err := probe.Run(); err != nil {
		must.Fail("%w: it needs iproute2, and root or the right to make a user namespace: %w", ErrMissing, err)
	}
}
