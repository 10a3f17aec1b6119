package procedures

import (
	"cmp"
	"context"
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/deploy/e2e/clients"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/rig/machines"
)

const outcomeFile = "outcome.json"

var (
	idle     = flag.Bool("idle", false, "run no applications, which is quicker while a page is being written")
	prebuilt = flag.String("release9", "", "folder of the programs of version 0.9.0; empty: they are built")
)

func TestMain(m *testing.M) {
	if machines.Isolated() {
		var t trial
		must.Do(json.Unmarshal([]byte(os.Args[1]), &t))
		result := must.Get(json.Marshal(t.play(context.Background())))
		must.Do(os.WriteFile(filepath.Join(t.Dir, outcomeFile), result, 0o600))
		return
	}
	rig.Main(m)
}

func TestProcedure(t *testing.T) {
	for _, p := range allProcedures() {
		t.Run(p.name, trial{Procedure: p.name, Patience: patience, WithApplications: !*idle}.test)
	}
}

// TestOmit leaves out each needed step in turn. Each procedure is also played in full, which shows that it is not the
// shorter patience that fails the other trials. A step that several procedures share is left out of the first.
func TestOmit(t *testing.T) {
	omitted := map[string]bool{}
	for _, p := range allProcedures() {
		var steps []step
		if err := must.Try(func() { steps = p.steps() }); err != nil {
			t.Fatal(err)
		}
		t.Run(p.name+"/nothing", trial{Procedure: p.name, Patience: patienceWithOmissions}.test)
		for _, step := range steps {
			if omitted[step.place] {
				continue
			}
			t.Run(p.name+"/"+step.place, func(t *testing.T) {
				omitted[step.place] = true
				t.Logf("%.80v", step)
				if !step.needed {
					t.Skip("the step only checks")
				}
				trial{Procedure: p.name, Omit: step.place, Patience: patienceWithOmissions}.test(t)
			})
		}
	}
}

// test plays the trial, and fails unless it ends as it should.
func (t trial) test(test *testing.T) {
	rig.Play(test, func(ctx context.Context, r *rig.Run) {
		rig.NeedMachines(ctx)
		p := procedureNamed(t.Procedure)
		t.Dir, t.Releases = filepath.Join(r.Root, p.name), unpackReleases(r.Bin, cmp.Or(p.from, p.to))
		if t.WithApplications && !p.isLedger {
			installed := rig.Shared("clients", func(ctx context.Context, r *rig.Run) trial {
				return trial{ClientsDir: r.Root, Clients: clients.SteadyJava(ctx, r.Root)}
			})
			t.ClientsDir, t.Clients = installed.ClientsDir, installed.Clients
		}
		test.Parallel() // only now, so that no build slows a procedure down
		o := playIsolated(ctx, t)
		if t.Omit == "" {
			must.Hold(o.Failure == "", "%s", o.Failure)
			r.Say("passes. %s", o.Figures)
			return
		}
		must.Hold(o.Failure != "", "the procedure passes without this step")
		must.Hold(o.HasOmitted, "the procedure fails before it comes to this step: %s", o.Failure)
		reason, _, _ := strings.Cut(o.Failure, "\n")
		r.Say("fails as it should: %.100s", reason)
	})
}

// unpackScript lays out a release in the folder $1, with the programs in $2 and the repository's tree in $3.
// The files in bin/ only start the programs, because real copies on all machines would take gigabytes of memory.
const unpackScript = `mkdir -p "$1"/{bin,programs,deploy}
	for program in broker storage configsync proxy ledger tandemctl; do
		cp "$2/$program" "$1/programs"
		printf '#!/bin/sh\nexec %s "$@"\n' "/root/releases/${1##*/}/programs/$program" >"$1/bin/$program"
	done
	cp -r "$3"/deploy/{config,docs} "$1/deploy"
	chmod -R 755 "$1"; chmod 755 "$1/.."`

// unpackReleases returns a folder with this release, whose programs are in bin, and with an earlier one, if any.
func unpackReleases(bin, earlier string) string {
	return rig.Shared("release "+cmp.Or(earlier, thisRelease), func(ctx context.Context, r *rig.Run) string {
		dir, tree := filepath.Join(r.Root, "releases"), filepath.Join(r.Root, "tree")
		unpack := func(release, bin, tree string) {
			must.Get(cluster.Output(ctx, "", "bash", "-ec", unpackScript, "unpack", filepath.Join(dir, release), bin, tree))
		}
		unpack(thisRelease, bin, ".")
		if earlier == "" {
			return dir
		}
		var programs []string
		if *prebuilt == "" {
			programs = []string{"broker", "storage", "configsync", "proxy", "ledger", "tandemctl"}
		}
		built := must.Get(cluster.BuildCommit(ctx, tree, earlier, programs...))
		unpack(earlier, cmp.Or(*prebuilt, built), tree)
		return dir
	})
}

// playIsolated plays a trial in namespaces of its own.
func playIsolated(ctx context.Context, t trial) (o outcome) {
	must.Do(os.Mkdir(t.Dir, 0o755))
	log := must.Get(os.Create(filepath.Join(t.Dir, "operator.log")))
	defer log.Close()
	cmd := machines.Again(ctx, string(must.Get(json.Marshal(t))))
	cmd.Stdout, cmd.Stderr = log, log
	must.Dof(cmd.Run(), "play in new namespaces")
	must.Do(json.Unmarshal(must.Get(os.ReadFile(filepath.Join(t.Dir, outcomeFile))), &o))
	return o
}
