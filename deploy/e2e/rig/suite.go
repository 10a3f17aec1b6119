package rig

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
)

// cleanupTime is how long before the timeout of go test a scene is interrupted, so that it can still clean up.
const cleanupTime = 20 * time.Second

// ErrMissing means that this machine lacks a tool or a privilege that a scene needs.
var ErrMissing = errors.New("this machine cannot play the scene")

// Flags are the flags that all suites have.
var Flags struct {
	Seed            uint64
	Duration, Slack time.Duration

	bin, forms string
	keep, dry  bool
}

// suiteCtx ends at a signal.
var suiteCtx context.Context

// suite is what the scenes of this process share.
var suite struct {
	sync.Mutex
	listed  []string // the names of the scenes, with -dry
	shared  []*Run
	results sync.Map // the functions that return the results of Shared, by name
}

// Main is the TestMain of a suite. All its tests run in the root of the repository.
func Main(m *testing.M) {
	flag.StringVar(&Flags.bin, "bin", "", "folder of the programs, from the repository's root; empty: they are built")
	flag.StringVar(&Flags.forms, "form", "services,broker,mixed", "how nodes run; mixed: even nodes are brokers")
	flag.Uint64Var(&Flags.Seed, "seed", 0, "seed of the scenes that have one; 0: a random one")
	flag.DurationVar(&Flags.Duration, "duration", time.Minute, "length of the scenes that have no natural end")
	flag.DurationVar(&Flags.Slack, "slack", 0, "what a busy machine may add to bounds on time")
	flag.BoolVar(&Flags.keep, "keep", false, "keep logs and data even when all is well")
	flag.BoolVar(&Flags.dry, "dry", false, "only list the scenes, and fail if an alternative of -run matches none")
	flag.Parse()
	for Flags.Seed == 0 {
		Flags.Seed = uint64(rand.Uint32())
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	suiteCtx = ctx //nolint:fatcontext // It is set once, so it does not grow.
	code := 0
	err := must.Try(func() {
		must.Do(os.Chdir(filepath.Dir(must.Get(cluster.Output(ctx, "", "go", "env", "GOMOD")))))
		if code = m.Run(); Flags.dry {
			must.Do(checkSelection(runPattern(), suite.listed))
		}
		must.Do(context.Cause(ctx))
	})
	for _, r := range slices.Backward(suite.shared) {
		err = errors.Join(err, r.finish(os.Stdout, code != 0))
	}
	stop()
	if err != nil {
		fmt.Println("FAIL:", err)
		code = 1
	}
	os.Exit(code)
}

func runPattern() string { return flag.Lookup("test.run").Value.String() }

// Play plays a scene as the test t. A failure of package must, or a missed goal of the report, fails the test.
func Play(t *testing.T, scene func(context.Context, *Run)) {
	t.Helper()
	skipUnlessPlayed(t)
	ctx, cancel := context.WithCancelCause(suiteCtx)
	defer cancel(nil)
	if deadline, ok := t.Deadline(); ok {
		interrupt := func() { cancel(errors.New("go test is about to time out; give it -timeout 0")) }
		defer time.AfterFunc(time.Until(deadline)-cleanupTime, interrupt).Stop()
	}
	name := strings.TrimPrefix(t.Name(), "Test")
	r := &Run{Name: name, Report: Report{prefix: name + ": "}}
	t.Cleanup(func() {
		if err := r.finish(t.Output(), t.Failed()); err != nil {
			t.Error(err)
		}
	})
	err := must.Try(func() {
		r.Bin = programs()
		r.begin()
		scene(ctx, r)
	})
	if isMissing(err) && os.Getenv("TANDEM_TEST_STRICT") == "" {
		t.Skip(err)
	}
	if err = errors.Join(context.Cause(ctx), err); err != nil {
		t.Fatal(err)
	}
}

func skipUnlessPlayed(t *testing.T) {
	t.Helper()
	switch {
	case runPattern() == "":
		t.Skip("scenes take minutes, so they are played only with -run; -run . plays all")
	case suiteCtx.Err() != nil:
		t.Skip("interrupted")
	case Flags.dry:
		suite.Lock()
		defer suite.Unlock()
		suite.listed = append(suite.listed, t.Name())
		fmt.Println(t.Name())
		t.SkipNow()
	}
}

// Forms runs a subtest for each form of -form.
func Forms(t *testing.T, test func(*testing.T, cluster.Form)) {
	t.Helper()
	forms := map[string]cluster.Form{"services": cluster.Services, "broker": cluster.Broker, "mixed": cluster.Mixed}
	for name := range strings.SplitSeq(Flags.forms, ",") {
		form, ok := forms[name]
		if !ok {
			t.Fatalf("there is no form %q; there are services, broker and mixed", name)
		}
		t.Run(name, func(t *testing.T) { test(t, form) })
	}
}

// PlayForms plays a scene in each form of -form, one after the other.
func PlayForms(t *testing.T, scene func(context.Context, *Run)) {
	t.Helper()
	Forms(t, func(t *testing.T, form cluster.Form) {
		Play(t, func(ctx context.Context, r *Run) {
			r.Form = form
			scene(ctx, r)
		})
	})
}

// Need ends a scene with ErrMissing unless these programs are installed.
func Need(tools ...string) {
	for _, tool := range tools {
		if _, err := exec.LookPath(tool); err != nil {
			must.Fail("%w: %w", ErrMissing, err)
		}
	}
}

// Shared calls prepare once for each name, and gives its result or its failure to every scene that asks. The run of
// prepare has no Bin, and lasts until all tests have ended.
func Shared[T any](name string, prepare func(context.Context, *Run) T) T {
	once, _ := suite.results.LoadOrStore(name, sync.OnceValues(func() (result T, err error) {
		r := &Run{Name: name, Report: Report{prefix: name + ": "}}
		r.Say("preparing")
		err = must.Try(func() {
			r.begin()
			result = prepare(suiteCtx, r)
		})
		suite.Lock()
		defer suite.Unlock()
		suite.shared = append(suite.shared, r)
		return result, err
	}))
	get, ok := once.(func() (T, error))
	must.Hold(ok, "two shared things have the name %q", name)
	return must.Get(get())
}

// LastRelease is the commit of version 0.9.0, which upgrades begin with and ways back lead to.
const LastRelease = "7c387213"

// Release returns the folder with these programs of an earlier commit. They are built once.
func Release(commit string, services ...string) string {
	return Shared(commit+" "+strings.Join(services, " "), func(ctx context.Context, r *Run) string {
		return must.Get(cluster.BuildCommit(ctx, r.Root, commit, services...))
	})
}

// programs returns the folder of the programs under test.
func programs() string {
	if Flags.bin != "" {
		return must.Get(filepath.Abs(Flags.bin))
	}
	return Shared("programs", func(ctx context.Context, r *Run) string {
		// The cache of go test notices a changed source only in the folders that this process has read.
		for _, dir := range []string{"services", "pkg", "gen"} {
			read := func(_ string, _ fs.DirEntry, err error) error { return err }
			must.Do(filepath.WalkDir(must.Get(filepath.Abs(dir)), read))
		}
		must.Get(cluster.Output(ctx, "", "make", "build", "BIN="+r.Root))
		return r.Root
	})
}
