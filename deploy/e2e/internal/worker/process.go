package worker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
)

// Process is a worker that was started.
type Process struct {
	cmd *exec.Cmd
	in  io.WriteCloser
	out *json.Decoder
}

// Start starts a program whose main calls Run. It is killed when ctx ends.
func Start(ctx context.Context, bin string) (*Process, error) {
	cmd := exec.CommandContext(ctx, bin)
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	return &Process{cmd: cmd, in: in, out: json.NewDecoder(out)}, cmd.Start()
}

// PID is the number of the process.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Do sends a command and waits for the answer.
func (p *Process) Do(format string, args ...any) (Answer, error) {
	line := fmt.Sprintf(format, args...)
	if _, err := io.WriteString(p.in, line+"\n"); err != nil {
		return Answer{}, fmt.Errorf("%s: %w", line, err)
	}
	var a Answer
	if err := p.out.Decode(&a); err != nil {
		return a, fmt.Errorf("%s: the process has ended: %w", line, err)
	}
	if a.Error != "" {
		_, words, _ := strings.Cut(line, " ")
		return a, fmt.Errorf("%s (%s)", a.Error, words)
	}
	return a, nil
}

// End closes the worker's input and waits until it has ended.
func (p *Process) End() error { return errors.Join(p.in.Close(), p.cmd.Wait()) }
