package kubernetes

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
)

func TestMain(m *testing.M) { rig.Main(m) }

func TestLedger(t *testing.T) {
	rig.Play(t, func(ctx context.Context, r *rig.Run) {
		s := &story{Run: r}
		s.onCluster(ctx, func() { s.playLedger(ctx) })
	})
}

func TestBrokers(t *testing.T) { playRelease(t, "", (*story).brokerSteps, "a", "b") }

func TestPair(t *testing.T) { playRelease(t, "", (*story).pairSteps, pair) }

func TestUpgrade(t *testing.T) { playRelease(t, rig.LastRelease, (*story).upgradeSteps, "a", pair) }

// playRelease installs these broker groups in each form, as of the commit if there is one, and takes the steps.
func playRelease(t *testing.T, commit string, steps func(*story) []step, brokerGroups ...string) {
	rig.Forms(t, func(t *testing.T, form cluster.Form) {
		name, ok := map[cluster.Form]string{cluster.Broker: "broker", cluster.Services: "services"}[form]
		if !ok {
			t.Skip("the chart has no such form")
		}
		rig.Play(t, func(ctx context.Context, r *rig.Run) {
			rig.Need("java", "javac", "mvn", "python3")
			s := &story{Run: r, form: name, brokerGroups: slices.Clone(brokerGroups)}
			if commit != "" {
				s.old = filepath.Dir(rig.Release(commit, "broker", "storage", "configsync", "proxy", "tandemctl"))
			}
			s.onCluster(ctx, func() { s.play(ctx, steps(s)) })
		})
	})
}

// onCluster calls play with a new cluster, and saves the state of the pods after a failure.
func (s *story) onCluster(ctx context.Context, play func()) {
	rig.Need("helm", "kubectl", "kubelet", "dockerd")
	must.Hold(os.Getuid() == 0, "%w: a cluster needs root", rig.ErrMissing)
	s.Say("starting the cluster")
	s.kube = &kube{dir: filepath.Join(s.Root, "cluster")}
	s.Cleanup(func() { must.Do(s.stop(ctx)) })
	s.start(ctx, filepath.Join(s.Root, "cluster.log"), s.old)
	if err := must.Try(play); err != nil {
		state, _ := s.run(ctx, "kubectl describe pods") // the error above says more than this one
		must.Do(errors.Join(err, os.WriteFile(filepath.Join(s.Root, "pods.txt"), []byte(state), 0o600)))
	}
}
