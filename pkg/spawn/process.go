package spawn

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"github.com/tandemlog/tandem/pkg/vfs"
)

// Process is one run of a command.
type Process struct {
	Name string // for messages
	Log  string // file
	Cmd  *exec.Cmd

	from int64         // where the log of this run begins
	done chan struct{} // closed when the process has ended
}

// Start starts cmd. What it prints is appended to log, except for a stream that cmd sends elsewhere already. The process is
// killed when its parent dies (see OwnGroup), unless cmd.SysProcAttr is set. It has a process group of its own: where a
// shell ends before what it started in the background, the kernel sends SIGCONT to that group if a process in it is
// stopped. On Windows, Start fails.
func Start(name, log string, cmd *exec.Cmd) (*Process, error) {
	p := &Process{Name: name, Log: log, Cmd: cmd, done: make(chan struct{})}
	out, err := os.OpenFile(log, os.O_CREATE|os.O_APPEND|os.O_RDWR, vfs.FileMode)
	if err != nil {
		return nil, fmt.Errorf("open the log of %s: %w", name, err)
	}
	defer out.Close() //nolint:errcheck // the child has its own descriptor
	// The child inherits the lock with the descriptor: it lasts as long as the child.
	if err := lockShared(out); err != nil {
		return nil, fmt.Errorf("lock the log of %s: %w", name, err)
	}
	if p.from, err = out.Seek(0, io.SeekEnd); err != nil {
		return nil, err
	}
	if cmd.Stderr == nil {
		cmd.Stderr = out
	}
	if cmd.Stdout == nil {
		cmd.Stdout = out
	}
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = OwnGroup(syscall.SIGKILL)
	}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start %s: %w", name, err)
	}
	go func() {
		_ = cmd.Wait() // how it ended is in cmd.ProcessState
		close(p.done)
	}()
	return p, nil
}

// Running reports whether a process that Start began still has this log open, be it the child of a parent that was killed.
func Running(log string) (bool, error) {
	f, err := os.OpenFile(log, os.O_RDWR, 0)
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	defer f.Close() //nolint:errcheck // nothing was written; it ends the lock
	return isLocked(f)
}

// PID is the process's id.
func (p *Process) PID() int { return p.Cmd.Process.Pid }

// Done is closed when the process has ended.
func (p *Process) Done() <-chan struct{} { return p.done }

// Ended reports whether the process has ended.
func (p *Process) Ended() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// Wait waits for the end of the process and returns how it ended.
func (p *Process) Wait() *os.ProcessState {
	<-p.done
	return p.Cmd.ProcessState
}

// Signal sends a signal; an error means that the process has ended.
func (p *Process) Signal(s os.Signal) error {
	if err := p.Cmd.Process.Signal(s); err != nil {
		return fmt.Errorf("send %v to %s: %w", s, p.Name, err)
	}
	return nil
}

// Kill ends the process as a crash does, a frozen one too, and returns when it is gone. An error means that it had ended already.
func (p *Process) Kill() error {
	err := p.Signal(syscall.SIGKILL)
	<-p.done
	return err
}

// Finish waits until the process ends by itself, which must be with status 0.
func (p *Process) Finish(ctx context.Context) error {
	select {
	case <-p.done:
	case <-ctx.Done():
		return fmt.Errorf("await the end of %s: %w", p.Name, context.Cause(ctx))
	}
	if s := p.Cmd.ProcessState; !s.Success() {
		return fmt.Errorf("%s ended with %v%s", p.Name, s, p.LastLines())
	}
	return nil
}

// inOrder reports whether SIGTERM ended a process as it should: with status 0, with a JVM's status, or by the signal
// itself, where the process did not listen to signals yet.
func inOrder(s *os.ProcessState) bool {
	const jvm = 128 + int(syscall.SIGTERM)
	status, ok := s.Sys().(syscall.WaitStatus)
	return s.Success() || s.ExitCode() == jvm || ok && status.Signaled() && status.Signal() == syscall.SIGTERM
}

// Stop ends the process as an operator does, by SIGTERM; when ctx ends first the process is killed. An error means that it did
// not end in order.
func (p *Process) Stop(ctx context.Context) error {
	if err := p.Signal(syscall.SIGTERM); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	select {
	case <-p.done:
	case <-ctx.Done():
		_ = p.Kill() // it may have ended meanwhile
		return fmt.Errorf("%s did not stop after SIGTERM and was killed: %w", p.Name, context.Cause(ctx))
	}
	if s := p.Cmd.ProcessState; !inOrder(s) {
		return fmt.Errorf("%s did not stop in order: %v%s", p.Name, s, p.LastLines())
	}
	return nil
}

// Await asks until ok returns true or an error. The end of the process, or of ctx, ends the wait.
func (p *Process) Await(ctx context.Context, what string, ok func() (bool, error)) error {
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for {
		if yes, err := ok(); yes || err != nil {
			return err
		}
		select {
		case <-tick.C:
		case <-p.done:
			return fmt.Errorf("await %s: %s has ended: %v%s", what, p.Name, p.Cmd.ProcessState, p.LastLines())
		case <-ctx.Done():
			return fmt.Errorf("await %s: %w; the log of %s:%s", what, context.Cause(ctx), p.Name, p.LastLines())
		}
	}
}

// Printed waits until the process has printed text.
func (p *Process) Printed(ctx context.Context, text string) error {
	return p.Await(ctx, fmt.Sprintf("%s printing %q", p.Name, text), func() (bool, error) {
		out, err := p.Output()
		return strings.Contains(out, text), err
	})
}

// Output is what the process has printed to its log.
func (p *Process) Output() (string, error) {
	b, err := os.ReadFile(p.Log)
	if err != nil {
		return "", err
	}
	return string(b[min(p.from, int64(len(b))):]), nil
}

// LastLines are the last lines that the process has printed, each on an indented line of its own.
func (p *Process) LastLines() string {
	out, err := p.Output()
	if err != nil {
		return " " + err.Error()
	}
	if out = strings.TrimSpace(out); out == "" {
		return ""
	}
	lines := strings.Split(out, "\n")
	return "\n    " + strings.Join(lines[max(0, len(lines)-5):], "\n    ")
}
