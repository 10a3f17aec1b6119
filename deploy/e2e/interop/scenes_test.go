package interop

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	"github.com/tandemlog/tandem/pkg/spawn"
)

func TestMain(m *testing.M) { rig.Main(m) }

func TestScenario(t *testing.T) {
	for _, s := range scenarios() {
		versions := strings.Fields(s.versions)
		if testing.Short() {
			if slices.Contains(optional, s.name) {
				continue
			}
			versions = versions[:1]
		}
		for _, version := range versions {
			t.Run(s.name+"/"+version, func(t *testing.T) {
				t.Parallel()
				rig.Play(t, func(ctx context.Context, r *rig.Run) { s.perform(ctx, r, version) })
			})
		}
	}
}

// perform plays the scenario with one version, and ends its processes.
func (s scenario) perform(ctx context.Context, r *rig.Run, version string) {
	rig.Need("java", "javac", "mvn")
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("the scenario took longer than %v", limit))
	defer cancel()
	st := &stage{bin: r.Bin, dir: r.Root, say: r.Say, ports: spawn.NewPorts(), launcher: r.Launcher()}
	defer st.clear()
	r.Say("%s", s.title)
	if version != dledgerVersion {
		st.q = resolve(version)
	}
	err := must.Try(func() { r.Say("%s", s.play(ctx, st, version)) })
	if err != nil && !errors.Is(err, context.Canceled) {
		st.showLogs()
	}
	must.Do(err)
}
