package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tandemlog/tandem/deploy/e2e/clients"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/rig"
	"github.com/tandemlog/tandem/deploy/e2e/internal/rig/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/internal/rig/machines"
	"github.com/tandemlog/tandem/deploy/e2e/internal/rig/rocketmq"
)

// plan is all that an isolated process needs to play one scene.
type plan struct {
	Setup, Scene string
	Bin, Dir     string
	Away         time.Duration
	// Programs has the command of each client family, which runs in the folder ProgramsDir.
	Programs    map[string][]string
	ProgramsDir string
	RocketMQ    *rocketmq.RocketMQ
}

func (p plan) resultsFile() string { return filepath.Join(p.Dir, "results.json") }

func main() {
	if machines.Isolated() {
		playIsolated(os.Args[1])
		return
	}
	r := rig.New("pauses")
	chosen := rig.ScenesFlag("all", rolling, crashes, storageCrash, quickRestart, frozenSlave, silentSlave, silentMaster)
	names := flag.String("setups", "broker,services", "some of "+strings.Join(setups, ","))
	away := flag.Duration("away", time.Minute, "how long each node stays away")
	parallel := flag.Int("parallel", 2, "scenes that are played side by side")
	classic := flag.String("classic", clients.Classic, "the classic Java client")
	grpc := flag.String("grpc", clients.JavaNew, "the gRPC Java client")
	r.Main(func(ctx context.Context) {
		common := plan{Bin: must.Get(filepath.Abs(r.Bin)), Away: *away, ProgramsDir: filepath.Join(r.Root, "clients")}
		var plans []plan
		for setup := range strings.SplitSeq(*names, ",") {
			plans = append(plans, prepare(ctx, r, common, setup, chosen())...)
		}
		must.Hold(len(plans) > 0, "none of these setups has any of these scenes")
		programs := clients.SteadyFamilies(ctx, common.ProgramsDir, *classic, *grpc)
		var running errgroup.Group
		running.SetLimit(max(*parallel, 1))
		errs := make([]error, len(plans))
		for i, p := range plans {
			p.Programs = programs
			cmd := machines.Again(ctx, string(must.Get(json.Marshal(p))))
			cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
			running.Go(func() error {
				errs[i] = must.Try(func() { must.Dof(cmd.Run(), "%s, %s", p.Setup, p.Scene) })
				return nil
			})
		}
		must.Do(running.Wait())
		for i, p := range plans {
			if errs[i] == nil {
				report(&r.Report, p)
			}
		}
		must.Do(errors.Join(errs...))
	})
}

// prepare installs what a setup needs, and returns the plans of its scenes.
func prepare(ctx context.Context, r *rig.Run, p plan, setup string, scenes []string) (plans []plan) {
	must.Hold(slices.Contains(setups, setup), "there is no setup %q; there are %s", setup, strings.Join(setups, ","))
	r.Say("preparing %s", setup)
	switch p.Setup = setup; {
	case setup == release5:
		p.Bin = must.Get(cluster.BuildCommit(ctx, filepath.Join(r.Root, setup), "aca3a0a5", "broker", "tandemctl"))
	case setup == original:
		p.RocketMQ = rocketmq.Resolve(ctx, r.Root, "5.5.0")
	case p.balanced():
		_, err := exec.LookPath(haproxy)
		must.Dof(err, "install the package haproxy")
	}
	for _, p.Scene = range scenes {
		p.Dir = filepath.Join(r.Root, setup+"-"+p.Scene)
		if p.isPlayable() {
			plans = append(plans, p)
		}
	}
	return plans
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

func (p plan) say(format string, args ...any) {
	new(rig.Report).Say("%s, %s: %s", p.Setup, p.Scene, fmt.Sprintf(format, args...))
}
