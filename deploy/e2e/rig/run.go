package rig

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/pkg/rights"
)

// notInFolderNames matches what a scratch folder does not take from the name of its test.
var notInFolderNames = regexp.MustCompile(`\W+`)

// Run is one run of a scene or a program. It has a scratch folder and a report.
type Run struct {
	Report
	Name      string
	Bin, Root string // the folders of the binaries, and of all logs and data
	Form      cluster.Form
	Began     time.Time

	key        string // of KeyedLauncher
	cleanupsMu sync.Mutex
	cleanups   []func()
}

// New returns the run of a program that is no test, and defines the flags -bin and -keep.
func New(name string) *Run {
	r := &Run{Name: name}
	flag.StringVar(&r.Bin, "bin", "bin", "folder of the binaries (make build)")
	flag.BoolVar(&Flags.keep, "keep", false, "keep logs and data even when all is well")
	return r
}

// Main is the main function of such a program. A signal ends the context of play. After a failure it exits with 1.
func (r *Run) Main(play func(context.Context)) {
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	err := must.Try(func() {
		r.begin()
		play(ctx)
	})
	stop()
	if err = errors.Join(err, r.finish(os.Stdout, err != nil)); err != nil {
		fmt.Printf("\n%s FAILED: %v\n", strings.ToUpper(r.Name), err)
		os.Exit(1)
	}
}

func (r *Run) begin() {
	r.Began, r.key = time.Now(), rights.NewKey()
	r.Root = must.Get(os.MkdirTemp("", "tandem-"+notInFolderNames.ReplaceAllString(r.Name, "-")+"-"))
}

// finish cleans up and prints the report. It removes the scratch folder, unless something has failed.
func (r *Run) finish(out io.Writer, failed bool) (err error) {
	for _, cleanup := range slices.Backward(r.cleanups) {
		err = errors.Join(err, must.Try(cleanup))
	}
	if err = errors.Join(err, r.print(out)); err == nil && !failed && !Flags.keep {
		return os.RemoveAll(r.Root)
	}
	_, _ = fmt.Fprintf(out, "the logs and data of %s are in %s\n", r.Name, r.Root) // there is nobody else to tell
	return err
}

// Cleanup registers steps for the end of the run, as t.Cleanup does. They may fail, and may add to the report.
func (r *Run) Cleanup(steps func()) {
	r.cleanupsMu.Lock()
	defer r.cleanupsMu.Unlock()
	r.cleanups = append(r.cleanups, steps)
}

// Launcher returns a launcher on a folder below Root. Its processes end with the run at the latest.
func (r *Run) Launcher(folder ...string) *cluster.Launcher {
	l := cluster.NewLauncher(r.Bin, filepath.Join(r.Root, filepath.Join(folder...)))
	l.Form = r.Form
	r.Cleanup(func() { must.Do(l.Close()) })
	return l
}

// KeyedLauncher is Launcher for nodes with a cluster key, as a cluster on several machines has. The run has one key.
func (r *Run) KeyedLauncher(folder ...string) *cluster.Launcher {
	l := r.Launcher(folder...)
	must.Do(l.SetKeys(r.key))
	return l
}

// Stage calls play with a launcher on a folder below Root, and closes the launcher, also after a failure.
func (r *Run) Stage(folder string, play func(*cluster.Launcher)) {
	l := r.Launcher(folder)
	defer l.Close() //nolint:errcheck // for a crash, which would else leave disks mounted
	must.Do(errors.Join(must.Try(func() { play(l) }), l.Close()))
}
