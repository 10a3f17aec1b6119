package pauses

import (
	"context"
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/clients"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	"github.com/tandemlog/tandem/deploy/e2e/rig/machines"
	"github.com/tandemlog/tandem/deploy/e2e/rig/rocketmq"
)

var chosenSetups = flag.String("setups", "broker,services", "some of "+strings.Join(setups, ","))

func TestMain(m *testing.M) {
	if machines.Isolated() {
		playIsolated(os.Args[1])
		return
	}
	rig.Main(m)
}

func TestPause(t *testing.T) {
	var chosen, playable int
	scenes := []string{rolling, crashes, storageCrash, quickRestart, frozenSlave, silentSlave, silentMaster}
	for setup := range strings.SplitSeq(*chosenSetups, ",") {
		if !slices.Contains(setups, setup) {
			t.Fatalf("there is no setup %q; there are %s", setup, strings.Join(setups, ","))
		}
		for _, scene := range scenes {
			t.Run(scene+"/"+setup, func(t *testing.T) {
				p := plan{Setup: setup, Scene: scene, Away: time.Minute}
				if chosen++; p.isPlayable() {
					playable++
				}
				p.test(t)
			})
		}
	}
	if chosen > 0 && playable == 0 {
		t.Error("none of these setups has any of these scenes")
	}
}

func (p plan) test(t *testing.T) {
	rig.Play(t, func(ctx context.Context, r *rig.Run) {
		if !p.isPlayable() {
			t.Skip("the setup lacks what the scene disturbs")
		}
		rig.NeedMachines(ctx)
		p.Bin, p.Dir = r.Bin, filepath.Join(r.Root, "machines")
		switch {
		case p.Setup == original:
			p.RocketMQ = rocketmq.Resolve(ctx, r.Root, "5.5.0")
		case p.balanced():
			rig.Need(haproxy)
		}
		installed := rig.Shared("clients", func(ctx context.Context, r *rig.Run) plan {
			return plan{ProgramsDir: r.Root, Programs: clients.SteadyFamilies(ctx, r.Root)}
		})
		p.ProgramsDir, p.Programs = installed.ProgramsDir, installed.Programs
		t.Parallel() // only now, so that no build lengthens a pause
		cmd := machines.Again(ctx, string(must.Get(json.Marshal(p))))
		cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
		must.Dof(cmd.Run(), "play in new namespaces")
		report(&r.Report, p)
	})
}

// playIsolated plays a plan, which is given as JSON, and writes its results.
func playIsolated(encoded string) {
	s := &stage{}
	err := must.Try(func() {
		must.Do(json.Unmarshal([]byte(encoded), &s.plan))
		must.Do(os.CopyFS(s.Dir, os.DirFS(s.ProgramsDir)))
		s.play(context.Background())
		must.Do(os.WriteFile(s.resultsFile(), must.Get(json.Marshal(s.results)), 0o600))
	})
	if err != nil {
		s.say("%v", err)
		os.Exit(1)
	}
}
