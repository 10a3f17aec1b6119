package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/clients"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/rig"
	"github.com/tandemlog/tandem/deploy/e2e/internal/rig/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/internal/rig/machines"
)

const (
	// The folders of the unpacked releases have these names. An earlier release is named by its commit.
	thisRelease, release5, release6 = "this", "aca3a0a5", "032b49d9"

	// patience covers a classic client that needs two new routes. A trial without a needed step often fails by a
	// command that never ends, so such trials have less.
	patience, patienceWithOmissions = 2 * time.Minute, 20 * time.Second

	outcomeFile = "outcome.json"
)

// run is the harness outside the namespaces.
type run struct {
	*rig.Run
	docs                     string
	release5Bin, release6Bin string
	omit, idle               bool
	parallel                 int
	patience                 time.Duration
}

func main() {
	if machines.Isolated() {
		var t trial
		must.Do(json.Unmarshal([]byte(os.Args[1]), &t))
		result := must.Get(json.Marshal(t.play(context.Background())))
		must.Do(os.WriteFile(filepath.Join(t.Dir, outcomeFile), result, 0o600))
		return
	}
	r := &run{Run: rig.New("procedures")}
	flag.StringVar(&r.docs, "docs", "deploy/docs", "folder of the manual")
	flag.StringVar(&r.release5Bin, "release5", "", "folder of the programs of release 5; empty: they are built")
	flag.StringVar(&r.release6Bin, "release6", "", "folder of the programs of release 6; empty: they are built")
	flag.BoolVar(&r.omit, "omit", false, "leave out each needed step in turn, and demand that the procedure fails")
	flag.BoolVar(&r.idle, "idle", false, "run no applications, which is quicker while a page is being written")
	flag.IntVar(&r.parallel, "parallel", 3, "how many procedures run side by side")
	flag.DurationVar(&r.patience, "patience", patience, "how long a command or a wait of a task may take")
	only := flag.String("only", "", "play only the rows of the report that match this regular expression")
	var names []string
	for _, p := range allProcedures() {
		names = append(names, p.name)
	}
	chosen := rig.ScenesFlag("all", names...)
	r.Main(func(ctx context.Context) {
		must.Hold(r.parallel > 0, "-parallel must be at least 1")
		var procedures []procedure
		for _, name := range chosen() {
			procedures = append(procedures, procedureNamed(name))
		}
		wanted := must.Get(regexp.Compile(*only))
		trials := r.plan(r.prepare(ctx, procedures), procedures)
		trials = slices.DeleteFunc(trials, func(t titledTrial) bool { return !wanted.MatchString(t.title) })
		must.Hold(len(trials) > 0, "no row matches -only %q", *only)
		r.playAll(ctx, trials)
	})
}

// unpackScript lays out a release in the folder $1, with the programs in $2 and the example files in $3 and $4.
// The files in bin/ only start the programs, because real copies on all machines would take gigabytes of memory.
const unpackScript = `mkdir -p "$1"/{bin,programs,deploy}
	for program in broker storage configsync proxy ledger tandemctl; do
		cp "$2/$program" "$1/programs"
		printf '#!/bin/sh\nexec %s "$@"\n' "/root/releases/${1##*/}/programs/$program" >"$1/bin/$program"
	done
	for config in "${@:3}"; do cp -r "$config" "$1/deploy"; done
	chmod -R 755 "$1"; chmod 755 "$1/.."`

// prepare builds and installs what the procedures need, and returns what all their trials share.
func (r *run) prepare(ctx context.Context, procedures []procedure) trial {
	t := trial{Docs: r.docs, Releases: filepath.Join(r.Root, "releases"), Patience: r.patience}
	t.WithApplications = !r.omit && !r.idle
	unpack := func(release, bin string, configs ...string) {
		command := []string{"bash", "-ec", unpackScript, "unpack", filepath.Join(t.Releases, release), bin}
		must.Get(cluster.Output(ctx, "", append(command, configs...)...))
	}
	unpack(thisRelease, r.Bin, "deploy/config")
	for release, bin := range map[string]string{release5: r.release5Bin, release6: r.release6Bin} {
		if !slices.ContainsFunc(procedures, func(p procedure) bool { return p.from == release }) {
			continue
		}
		tree := filepath.Join(r.Root, release)
		if bin == "" {
			bin = must.Get(cluster.BuildCommit(ctx, tree, release,
				"broker", "storage", "configsync", "proxy", "ledger", "tandemctl"))
		} else {
			must.Get(cluster.BuildCommit(ctx, tree, release))
		}
		// Release 5 has no unit files for separate services and ledgers, so those are today's.
		unpack(release, bin, "deploy/config", filepath.Join(tree, "deploy/config"))
	}
	if r.omit {
		t.Patience = patienceWithOmissions
	} else if !r.idle && slices.ContainsFunc(procedures, func(p procedure) bool { return !p.isLedger }) {
		t.ClientsDir = filepath.Join(r.Root, "clients")
		t.Clients = clients.SteadyJava(ctx, t.ClientsDir)
	}
	return t
}

// titledTrial is a trial with the title of its row in the report.
type titledTrial struct {
	trial
	title string
}

// plan returns the trials. Also with -omit, each procedure is played once in full, which shows that it is not the
// shorter patience that fails the other trials. A step that several procedures share is left out of the first.
func (r *run) plan(t trial, procedures []procedure) (trials []titledTrial) {
	planned := map[string]bool{}
	for _, p := range procedures {
		t.Procedure, t.Omit = p.name, ""
		trials = append(trials, titledTrial{t, p.name})
		for _, step := range p.steps(r.docs) {
			if !r.omit || planned[step.place] {
				continue
			}
			planned[step.place], t.Omit = true, step.place
			if step.needed {
				trials = append(trials, titledTrial{t, fmt.Sprintf("  without %.70v", step)})
			} else {
				r.Note(fmt.Sprintf("%.80v", step), "only checks")
			}
		}
	}
	return trials
}

func (r *run) playAll(ctx context.Context, trials []titledTrial) {
	var all sync.WaitGroup
	slots := make(chan struct{}, r.parallel)
	results, held := make([]string, len(trials)), make([]bool, len(trials))
	for i, t := range trials {
		slots <- struct{}{}
		all.Go(func() {
			defer func() { <-slots }()
			t.Dir = filepath.Join(r.Root, fmt.Sprint(t.Procedure, "-", i))
			err := must.Try(func() { results[i] = playIsolated(ctx, t.trial) })
			if held[i] = err == nil; ctx.Err() != nil {
				results[i] = "interrupted"
			} else if held[i] {
				r.Say("%s: %s", t.title, results[i])
			} else {
				results[i] = "see " + t.Dir
				r.Say("FAILED: %s: %v", t.title, err)
			}
		})
	}
	all.Wait()
	for i, t := range trials {
		goal := "passes"
		if t.Omit != "" {
			goal = "fails"
		}
		r.Check(t.title, results[i], goal, held[i])
	}
}

// playIsolated plays a trial in namespaces of its own, and fails unless the trial ends as it should.
func playIsolated(ctx context.Context, t trial) string {
	began := time.Now()
	must.Do(os.Mkdir(t.Dir, 0o755))
	log := must.Get(os.Create(filepath.Join(t.Dir, "operator.log")))
	defer log.Close() //nolint:errcheck // only the child writes
	cmd := machines.Again(ctx, string(must.Get(json.Marshal(t))))
	cmd.Stdout, cmd.Stderr = log, log
	must.Dof(cmd.Run(), "play in new namespaces")
	var o outcome
	must.Do(json.Unmarshal(must.Get(os.ReadFile(filepath.Join(t.Dir, outcomeFile))), &o))
	if t.Omit == "" {
		must.Hold(o.Failure == "", "%s", o.Failure)
		return fmt.Sprintf("%3.0f s  %s", time.Since(began).Seconds(), o.Figures)
	}
	must.Hold(o.Failure != "", "the procedure passes without this step")
	must.Hold(o.HasOmitted, "the procedure fails before it comes to this step: %s", o.Failure)
	reason, _, _ := strings.Cut(o.Failure, "\n")
	return fmt.Sprintf("%3.0f s  %.100s", time.Since(began).Seconds(), reason)
}
