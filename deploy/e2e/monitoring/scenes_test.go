package monitoring

import (
	"context"
	"errors"
	"flag"
	"maps"
	"slices"
	"testing"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
)

var prometheusProgram = flag.String("prometheus", "prometheus", "the Prometheus server")

func TestMain(m *testing.M) { rig.Main(m) }

// TestScene plays the calm scenes on an otherwise idle machine, and then the scenes with faults side by side.
func TestScene(t *testing.T) {
	t.Run("healthy", func(t *testing.T) {
		rig.Play(t, func(ctx context.Context, r *rig.Run) { largeSite(r).playHealthy(ctx) })
	})
	t.Run("rolling", func(t *testing.T) {
		rig.Play(t, func(ctx context.Context, r *rig.Run) { largeSite(r).playRolling(ctx) })
	})
	for _, name := range slices.Sorted(maps.Keys(scenes())) {
		t.Run(name, func(t *testing.T) {
			rig.Play(t, func(ctx context.Context, r *rig.Run) {
				m := sharedMonitor()
				s := &site{Run: r, prometheus: m.prometheus, namespace: name}
				if name == "outage" {
					s = largeSite(r)
				}
				t.Parallel() // only now, so that the large site starts on an idle machine
				err := must.Try(func() { m.played(s.playFaults(ctx, scenes()[name])) })
				must.Do(errors.Join(err, s.close()))
			})
		})
	}
}

func sharedMonitor() *monitor {
	return rig.Shared("prometheus", func(ctx context.Context, r *rig.Run) *monitor {
		rig.Need(*prometheusProgram)
		return startMonitor(ctx, r, *prometheusProgram)
	})
}

// largeSite returns the two broker groups and the ledger on which healthy, rolling and outage are played in turn.
func largeSite(scene *rig.Run) *site {
	s := rig.Shared("cluster", func(ctx context.Context, r *rig.Run) *site {
		r.Bin = scene.Bin
		s := &site{Run: r, prometheus: sharedMonitor().prometheus, namespace: "cluster"}
		defer r.Cleanup(func() { must.Do(s.close()) }) // registered last, so that the loads end before the nodes
		s.startCluster(ctx)
		s.watch(ctx)
		return s
	})
	s.Run = scene // for its report
	return s
}
