package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/cluster"
	"github.com/tandemlog/tandem/pkg/spawn"
)

// child is a process of another system.
type child struct{ *spawn.Process }

// start runs cmd, with a log of its own.
func (r *rig) start(name string, cmd *exec.Cmd) (*child, error) {
	r.children++
	p, err := spawn.Start(name, filepath.Join(r.disk, fmt.Sprintf("%s-%d.log", name, r.children)), cmd)
	return &child{Process: p}, err
}

// launcher returns a launcher of these services of the revision, on a new folder.
func (v *revision) launcher(ctx context.Context, dir string, services ...string) (*cluster.Launcher, error) {
	var bin string
	for _, name := range services {
		path, err := v.program(ctx, "services/"+name)
		if err != nil {
			return nil, err
		}
		bin = filepath.Dir(path)
	}
	return cluster.NewLauncher(bin, dir), nil
}

// discard kills what a launcher runs, and frees the memory of its files before the end of the run.
func discard(l *cluster.Launcher) error { return errors.Join(l.Close(), os.RemoveAll(l.Dir)) }

// end kills the child: what it wrote is not needed any more.
func (c *child) end() {
	if c != nil && c.Process != nil {
		_ = c.Kill() // it may have ended by itself
	}
}

// patience bounds every single wait. RocketMQ's brokers report to name servers every 30 s.
const patience = 2 * time.Minute

func withPatience(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, patience, fmt.Errorf("it did not come within %v", patience))
}

// await is Await with patience.
func (c *child) await(ctx context.Context, what string, ok func() (bool, error)) error {
	ctx, cancel := withPatience(ctx)
	defer cancel()
	return c.Await(ctx, what, ok)
}

// printed is Printed with patience.
func (c *child) printed(ctx context.Context, text string) error {
	ctx, cancel := withPatience(ctx)
	defer cancel()
	return c.Printed(ctx, text)
}
