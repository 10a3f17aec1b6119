package faults

import (
	"context"
	"fmt"
	"os/exec"
	"sync"
	"syscall"
	"time"

	"github.com/tandemlog/tandem/pkg/spawn"
)

// Process is a service that is started again and again with one configuration.
type Process struct {
	Name        string
	Bin         string
	Config, Log string   // files; the log grows from start to start
	Settings    []string // as key=value, over those of Config
	Debug       string   // the address that Settings give its debug port, if any

	mu      sync.Mutex
	run     *spawn.Process // nil: it is not meant to run
	mayFail bool
	died    error
}

// Start starts the process if it is not meant to run already.
func (p *Process) Start() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.run != nil {
		return nil
	}
	args := []string{"-config", p.Config}
	for _, s := range p.Settings {
		args = append(args, "-set", s)
	}
	run, err := spawn.Start(p.Name, p.Log, exec.Command(p.Bin, args...)) //nolint:gosec,noctx // that is its purpose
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
		p.died = fmt.Errorf("%s ended by itself (%v); its log is %s", p.Name, state, p.Log)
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
	return run.Stop(ctx)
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
