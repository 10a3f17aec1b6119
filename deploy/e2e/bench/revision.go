package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"github.com/tandemlog/tandem/deploy/e2e/cluster"
	"github.com/tandemlog/tandem/pkg/testkit/worker"
)

// Programs that take commands, by their packages.
const (
	benchmarkOfStorage = "services/storage/internal/benchmark"
	benchmarkOfConfig  = "services/configsync/internal/benchmark"
	loadProgram        = "deploy/e2e/bench/load"
	workerPackage      = "pkg/testkit/worker"
)

// revision is the product as it was built from one source tree, and what of it runs.
type revision struct {
	*rig

	name      string // in those of profiles
	tree, bin string
	programs  map[string]string // those that are built, by their packages

	sources map[bool]*source        // of catch-ups, by whether they have TLS
	tables  map[int]*worker.Process // of the config sync's helper, by the number of topics
	sites   map[string]*site        // by the name of a server, or of a probe of idle queues
	client  *worker.Process         // of whole services

	// Of this round.
	puts    *inner
	pair    *pair
	guarded *pair // with enforced rights
	ledger  *ledger
	config  *configNode
}

func newRevision(r *rig, name, tree string) *revision {
	return &revision{
		rig: r, name: name, tree: tree, bin: r.onDisk(),
		programs: map[string]string{}, tables: map[int]*worker.Process{}, sites: map[string]*site{},
		sources: map[bool]*source{},
	}
}

// export writes the tree of a commit into a folder of its own, with this revision's client program: with the client packages
// that are there, it puts the same load on the services of that revision.
func (r *rig) export(ctx context.Context, tree, ref string) (*revision, error) {
	dir := r.onDisk()
	if _, err := cluster.BuildCommit(ctx, dir, ref); err != nil {
		return nil, err
	}
	for _, p := range []string{loadProgram, workerPackage} {
		to := filepath.Join(dir, p)
		if err := errors.Join(os.RemoveAll(to), os.CopyFS(to, os.DirFS(filepath.Join(tree, p)))); err != nil {
			return nil, err
		}
	}
	if _, err := os.Stat(filepath.Join(dir, "pkg/grpcx/authz")); err == nil {
		return newRevision(r, ref, dir), nil
	}
	const noAccounts = "package main\n\nfunc logIn(any, string, string) {}\n"
	return newRevision(r, ref, dir), os.WriteFile(filepath.Join(dir, loadProgram, "account.go"), []byte(noAccounts), 0o644)
}

// program returns the path of a program, which is built at its first use. The services are in one folder.
func (v *revision) program(ctx context.Context, pkg string) (string, error) {
	if v.programs[pkg] == "" {
		bin := filepath.Join(v.bin, fileName(filepath.Dir(pkg)), filepath.Base(pkg))
		if _, err := cluster.Output(ctx, v.tree, "go", "build", "-o", bin, "./"+pkg); err != nil {
			return "", err
		}
		v.programs[pkg] = bin
	}
	return v.programs[pkg], nil
}

func (v *revision) worker(ctx context.Context, pkg string) (*worker.Process, error) {
	bin, err := v.program(ctx, pkg)
	if err != nil {
		return nil, err
	}
	return worker.Start(ctx, bin)
}

// load returns the process that is the client of whole services.
func (v *revision) load(ctx context.Context) (_ *worker.Process, err error) {
	if v.client == nil {
		v.client, err = v.worker(ctx, loadProgram)
	}
	return v.client, err
}

// endRound ends what has a round's length; what the next round begins with is as new.
func (v *revision) endRound() error {
	err := errors.Join(v.puts.end(), v.pair.end(), v.guarded.end(), v.ledger.end(), v.config.end())
	v.puts, v.pair, v.guarded, v.ledger, v.config = nil, nil, nil, nil, nil
	return err
}

func (v *revision) end() error {
	errs := []error{endAll(v.client)}
	for _, s := range v.sources {
		errs = append(errs, s.End())
	}
	for _, w := range v.tables {
		errs = append(errs, w.End())
	}
	return errors.Join(errs...)
}
