package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/worker"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/pkg/spawn"
)

// testbed is what a run has: folders, ports, what is running, and the revisions of the product.
type testbed struct {
	settings

	began     time.Time
	chosen    []row
	dir       string // of this run
	folders   int    // used so far below it
	warming   bool   // at the moment
	profiling bool   // at the moment
	ports     *spawn.Ports
	revisions []*revision // this one; with another one beside it that one, twice

	inRun, inPart, inRound, inProbe scope
}

// scope owns processes and files, until the end of a run, of a part of it, of a round, or of one measurement.
type scope struct {
	shared map[string]any
	ends   []func() error
}

func (s *scope) atEnd(end func() error) { s.ends = append(s.ends, end) }

// close ends all, the latest first. The scope is then as new.
func (s *scope) close() (err error) {
	for _, end := range slices.Backward(s.ends) {
		err = errors.Join(err, end())
	}
	*s = scope{}
	return err
}

// shared returns what a scope has under a name, and starts it at its first use. A failed start is not tried again.
func shared[T any](in *scope, name string, start func() T) T {
	if in.shared == nil {
		in.shared = map[string]any{}
	}
	get, ok := in.shared[name].(func() T)
	if !ok {
		get = sync.OnceValue(start)
		in.shared[name] = get
	}
	return get()
}

// open makes the folder and finds the revisions. The scope inRun has to be closed after a failure too.
func (r *testbed) open(ctx context.Context) {
	r.dir = must.Get(os.MkdirTemp(r.disk, "tandem-bench-"))
	r.inRun.atEnd(func() error { return os.RemoveAll(r.dir) })
	tree := must.Get(cluster.Output(ctx, "", "go", "list", "-m", "-f", "{{.Dir}}"))
	r.ports, r.revisions = spawn.NewPorts(), []*revision{{r, "this", tree, r.folder(&r.inRun)}}
	if r.ref == "" {
		return
	}
	that, again := r.folder(&r.inRun), r.ref+" again"
	r.revisions = append(r.revisions, &revision{r, r.ref, that, that + "/bin"}, &revision{r, again, that, that + "/bin"})
	export(ctx, r.ref, that, tree)
}

// say shows progress.
func (r *testbed) say(format string, args ...any) {
	fmt.Fprintf(os.Stderr, "%7v  %s\n", time.Since(r.began).Round(time.Second), fmt.Sprintf(format, args...))
}

// folder returns a new folder of this run, which is not made yet.
func (r *testbed) folder(in *scope) string {
	r.folders++
	dir := filepath.Join(r.dir, fmt.Sprint(r.folders))
	in.atEnd(func() error { return os.RemoveAll(dir) })
	return dir
}

// start runs a process of another system, with a log of its own, until the end of the part.
func (r *testbed) start(name string, cmd *exec.Cmd) *spawn.Process {
	r.say("starting the JVM %s", name)
	p := must.Get(spawn.Start(name, r.folder(&r.inPart)+".log", cmd))
	r.inPart.atEnd(func() error {
		_ = p.Kill() // it may have ended by itself
		return nil
	})
	return p
}

// startWorker runs a program that takes commands, until the end of the part.
func (r *testbed) startWorker(ctx context.Context, bin string) *worker.Process {
	w := must.Get(worker.Start(ctx, bin))
	r.inPart.atEnd(w.End)
	return w
}

// listen opens a free port until the end of a scope.
func listen(ctx context.Context, in *scope) net.Listener {
	l := must.Get(new(net.ListenConfig).Listen(ctx, "tcp", spawn.Loopback(0)))
	in.atEnd(l.Close)
	return l
}

// withPatience bounds a single wait. RocketMQ's brokers report to name servers every 30 s.
func withPatience(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, cluster.Patience, fmt.Errorf("it did not come within %v", cluster.Patience))
}
