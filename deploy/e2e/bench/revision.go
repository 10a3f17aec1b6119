package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/worker"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
)

const (
	loadProgram   = "deploy/e2e/bench/load"
	workerPackage = "deploy/e2e/internal/worker"
	// Packages that older revisions lack.
	rightsPackage  = "pkg/grpcx/authz"
	classicPackage = "services/proxy/internal/classic"
	keysPackage    = "services/storage/internal/derived/keyindex"
)

// revision is the product as it is built from one source tree.
type revision struct {
	*testbed

	name      string
	tree, bin string // folders
}

// export writes the tree of a commit into a new folder, with the load program of this tree: with the client packages
// that are there, it puts the same load on the services of that revision.
func export(ctx context.Context, ref, dir, tree string) {
	must.Get(cluster.BuildCommit(ctx, dir, ref))
	for _, p := range []string{loadProgram, workerPackage} {
		to := filepath.Join(dir, p)
		must.Do(os.RemoveAll(to))
		must.Do(os.CopyFS(to, os.DirFS(filepath.Join(tree, p))))
	}
	if _, err := os.Stat(filepath.Join(dir, rightsPackage)); err != nil {
		const noAccounts = "package main\n\nfunc logIn(any, string, string) {}\n"
		must.Do(os.WriteFile(filepath.Join(dir, loadProgram, "account.go"), []byte(noAccounts), 0o644))
	}
}

// needs fails with absent if the other revision lacks a package. This revision must have all.
func (v *revision) needs(pkg string) {
	if !v.has(pkg) {
		must.Do(absent{fmt.Errorf("%s has no %s", v.ref, pkg)})
	}
}

// has reports whether the revision has a package or a file. The present one has all.
func (v *revision) has(pkg string) bool {
	_, err := os.Stat(filepath.Join(v.tree, pkg))
	return err == nil || v == v.revisions[0]
}

// program returns the path of a program, which is built at its first use. With -trimpath the build cache serves both
// `make build` and the bench, and knows another revision again in another folder.
func (v *revision) program(ctx context.Context, pkg string) string {
	bin := filepath.Join(v.bin, filepath.Base(pkg))
	return shared(&v.inRun, bin, func() string {
		v.needs(pkg)
		v.say("building %s of %s", pkg, v.name)
		must.Get(cluster.Output(ctx, v.tree, "go", "build", "-trimpath", "-ldflags=-s -w", "-o", bin, "./"+pkg))
		return bin
	})
}

// launcher returns a launcher of these services, on a new folder.
func (v *revision) launcher(ctx context.Context, in *scope, services ...string) *cluster.Launcher {
	for _, name := range services {
		v.program(ctx, "services/"+name)
	}
	l := cluster.NewLauncher(v.bin, v.folder(in))
	in.atEnd(l.Close)
	return l
}

// call has the load program obey a command, and adds the CPU of that program and of the servers.
func (v *revision) call(ctx context.Context, name string, servers processes, command string, c calls) figures {
	client := shared(&v.inPart, "load of "+v.name, func() *worker.Process {
		return v.startWorker(ctx, v.program(ctx, loadProgram))
	})
	return v.watched(name, c.time, servers.with(helper{client}), func() (worker.Answer, error) {
		return client.Do("%s under=%d body=%d time=%s plain=%s", command, c.under, c.body, c.time, c.plain)
	})
}

// calls are what the load program does.
type calls struct {
	plain string // byCall or byStream
	under int    // under way at a time
	body  int    // bytes
	time  time.Duration
}

// The ways to put and to append: by as many callers as are under way, or by one sender.
const byCall, byStream = "yes", ""
