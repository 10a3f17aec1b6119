package faults

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/tandemlog/tandem/pkg/spawn"
)

// Process is a service that is started again and again with one configuration.
type Process struct {
	Name, Bin string
	Log       string   // a file, which grows from start to start
	Debug     string   // address of its debug port; empty: none
	Settings  []string // as key=value
	Wrapper   []string // a command that becomes the program, which it gets as further arguments; nil: none

	mu      sync.Mutex
	run     *spawn.Process // nil: it is not meant to run
	mayFail bool
	died    error
}

// Command returns the program with its settings, and then these arguments.
func (p *Process) Command(args ...string) *exec.Cmd {
	words := []string{"-set", "telemetry.debugListen=" + p.Debug}
	for _, s := range p.Settings {
		words = append(words, "-set", s)
	}
	words = slices.Concat(p.Wrapper, []string{p.Bin}, words, args)
	return exec.Command(words[0], words[1:]...) //nolint:noctx // the caller ends it
}

// Start starts the process if it is not meant to run already.
func (p *Process) Start() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.run != nil {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(p.Log), 0o755); err != nil {
		return err
	}
	run, err := spawn.Start(p.Name, p.Log, p.Command())
	if err != nil {
		return err
	}
	p.run = run
	go p.watch(run)
	return nil
}

// watch notes an unexpected exit.
func (p *Process) watch(run *spawn.Process) {
	state := run.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.run != run {
		return
	}
	p.run = nil
	if !p.mayFail {
		p.died = fmt.Errorf("%s ended by itself (%v); its log is %s%s", p.Name, state, p.Log, run.LastLines())
	}
}

// take returns the run that is to end; nil: there is none.
func (p *Process) take() *spawn.Process {
	p.mu.Lock()
	defer p.mu.Unlock()
	run := p.run
	p.run = nil
	return run
}

// Kill is kill -9, of a frozen process too; it returns when the process is gone.
func (p *Process) Kill() {
	if run := p.take(); run != nil {
		_ = run.Kill() // it may have ended by itself
	}
}

// Terminate ends the process as an operator does; it must end in time, and with 0.
func (p *Process) Terminate(within time.Duration) error {
	run := p.take()
	if run == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), within)
	defer cancel()
	if err := run.Stop(ctx); err != nil {
		return err
	}
	return run.Finish(context.WithoutCancel(ctx))
}

// Freeze is SIGSTOP or, with false, SIGCONT.
func (p *Process) Freeze(on bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	sig := syscall.SIGCONT
	if on {
		sig = syscall.SIGSTOP
	}
	if p.run != nil {
		_ = p.run.Signal(sig) // an end is noted by watch
	}
}

// PID is the id of the process; 0 while it does not run.
func (p *Process) PID() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.run == nil {
		return 0
	}
	return p.run.PID()
}

// Excuse says whether the process may end by itself, such as on a full disk.
func (p *Process) Excuse(on bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mayFail = on
}

// Death is the unexpected exit.
func (p *Process) Death() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.died
}

// together does something to all processes at the same time.
func together(all []*Process, do func(*Process) error) error {
	var done sync.WaitGroup
	errs := make([]error, len(all))
	for i, p := range all {
		done.Go(func() { errs[i] = do(p) })
	}
	done.Wait()
	return errors.Join(errs...)
}

// Kill kills processes at the same time.
func Kill(all ...*Process) {
	_ = together(all, func(p *Process) error { p.Kill(); return nil }) // never fails
}

// Terminate terminates processes at the same time.
func Terminate(within time.Duration, all ...*Process) error {
	return together(all, func(p *Process) error { return p.Terminate(within) })
}

// Resume lets processes run, one after the other: a frozen one goes on, and one that has ended is started.
func Resume(all ...*Process) (err error) {
	for _, p := range all {
		p.Freeze(false)
		err = errors.Join(err, p.Start())
	}
	return err
}
