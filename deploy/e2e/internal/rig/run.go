package rig

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/rig/cluster"
)

// Run is one run of a harness.
type Run struct {
	Report
	Name      string
	Bin, Root string // the folders of the binaries, and of all logs and data
	Form      cluster.Form
	Began     time.Time

	keep bool
}

// New returns the run of the harness with this name, and defines the flags -bin and -keep.
func New(name string) *Run {
	r := &Run{Name: name}
	flag.StringVar(&r.Bin, "bin", "bin", "folder of the binaries (make build)")
	flag.BoolVar(&r.keep, "keep", false, "keep logs and data even when all is well")
	return r
}

// WithForm defines the flag -form.
func (r *Run) WithForm() *Run {
	flag.Func("form", "services (default), broker, or mixed: even nodes are brokers", func(s string) error {
		r.Form = cluster.Form(slices.Index([]string{"services", "broker", "mixed"}, s))
		if r.Form < 0 {
			return errors.New("use services, broker or mixed")
		}
		return nil
	})
	return r
}

// Main parses the flags, and calls play with a context that a signal ends. Then it prints the report, if there is one.
// After a failure or a missed goal it keeps the scratch folder and exits with 1.
func (r *Run) Main(play func(context.Context)) {
	flag.Parse()
	r.Began = time.Now()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	err := must.Try(func() {
		r.Root = must.Get(os.MkdirTemp("", "tandem-"+r.Name+"-"))
		play(ctx)
	})
	stop()
	err = errors.Join(err, r.print(os.Stdout))
	if err == nil && !r.keep {
		err = os.RemoveAll(r.Root)
	}
	if err != nil {
		fmt.Printf("\n%s FAILED: %v\nlogs and data are in %s\n", strings.ToUpper(r.Name), err, r.Root)
		os.Exit(1)
	}
	if r.keep {
		fmt.Println("data kept in", r.Root)
	}
	if len(r.lines) > 0 {
		fmt.Printf("%s OK (%.0f s)\n", strings.ToUpper(r.Name), time.Since(r.Began).Seconds())
	}
}

// Launcher returns a launcher on a folder below Root. The caller closes it.
func (r *Run) Launcher(folder ...string) *cluster.Launcher {
	l := cluster.NewLauncher(r.Bin, filepath.Join(r.Root, filepath.Join(folder...)))
	l.Form = r.Form
	return l
}

// Stage calls play with a launcher on a folder below Root, and closes the launcher, also after a failure.
func (r *Run) Stage(folder string, play func(*cluster.Launcher)) {
	l := r.Launcher(folder)
	defer l.Close() //nolint:errcheck // for a crash, which would else leave disks mounted
	must.Do(errors.Join(must.Try(func() { play(l) }), l.Close()))
}

// ScenesFlag defines the flag -scenes, and returns a function for the chosen names. Its default is all or nothing.
func ScenesFlag(byDefault string, all ...string) (chosen func() []string) {
	list := flag.String("scenes", byDefault, "all, or some of "+strings.Join(all, ","))
	return func() []string {
		if *list == "all" {
			return all
		}
		names := strings.FieldsFunc(*list, func(r rune) bool { return r == ',' })
		must.Hold(len(names) > 0 || byDefault == "", "-scenes is empty")
		for _, name := range names {
			must.Hold(slices.Contains(all, name), "there is no scene %q; there are %s", name, strings.Join(all, ","))
		}
		return names
	}
}

// Scenes plays scenes one after the other, each on a stage of its name.
func (r *Run) Scenes(names []string, play func(name string, l *cluster.Launcher)) {
	for _, name := range names {
		r.Say("scene %s", name)
		must.In("scene "+name, func() { r.Stage(name, func(l *cluster.Launcher) { play(name, l) }) })
	}
}
