package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/rocketmq"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/spawn"
)

// harness is what all scenarios share.
type harness struct {
	bin, dir string
	ports    *spawn.Ports
	mu       sync.Mutex // of peers
	peers    map[string]*rocketmq.RocketMQ
}

func newHarness(bin, dir string) (*harness, error) {
	bin, err := filepath.Abs(bin)
	if err != nil {
		return nil, err
	}
	if _, err := os.Stat(filepath.Join(bin, "storage")); err != nil {
		return nil, fmt.Errorf("no storage binary: %w; run make build", err)
	}
	if err := rocketmq.Installed(); err != nil {
		return nil, err
	}
	return &harness{bin: bin, dir: dir, ports: spawn.NewPorts(), peers: map[string]*rocketmq.RocketMQ{}}, nil
}

// stage is one scenario's folder and processes.
type stage struct {
	*harness
	name, dir string
	launcher  *cluster.Launcher  // of the settings and addresses of Tandem's processes
	q         *rocketmq.RocketMQ // the version that the scenario is played with; nil for DLedger
	processes []*spawn.Process
}

// start runs cmd, with NAME.log as its log.
func (s *stage) start(name string, cmd *exec.Cmd) (*spawn.Process, error) {
	p, err := spawn.Start(name, filepath.Join(s.dir, name+".log"), cmd)
	if err == nil {
		s.processes = append(s.processes, p)
	}
	return p, err
}

// clear kills what still runs, the youngest first.
func (s *stage) clear() {
	for _, p := range slices.Backward(s.processes) {
		_ = p.Kill() // it may have ended by itself
	}
}

// showLogs prints the end of every log.
func (s *stage) showLogs() {
	seen := map[string]bool{}
	for _, p := range s.processes {
		log, err := os.ReadFile(p.Log)
		if err != nil || seen[p.Log] || len(log) == 0 {
			continue
		}
		seen[p.Log] = true
		lines := slices.DeleteFunc(strings.Split(strings.TrimSpace(string(log)), "\n"), func(l string) bool {
			return strings.Contains(l, "|-INFO in ") || strings.Contains(l, "|-WARN in ") || strings.TrimSpace(l) == "" // how 5.x sets up its logging
		})
		s.say("--- %s, its last lines", p.Name)
		for _, l := range lines[max(0, len(lines)-12):] {
			s.say("    %s", l)
		}
	}
}

// patience bounds every single wait. A RocketMQ slave of version 5 asks for tables once a minute, and the machine may be busy.
const patience = 3 * time.Minute

// await asks until ok is true, an error comes, or patience ends.
func await(ctx context.Context, what string, ok func() (bool, error)) error {
	ctx, cancel := withPatience(ctx, patience)
	defer cancel()
	for {
		done, err := ok()
		if err != nil {
			return fmt.Errorf("await %s: %w", what, err)
		}
		if done {
			return nil
		}
		if !backoff.Sleep(ctx, 50*time.Millisecond) {
			return fmt.Errorf("await %s: %w", what, context.Cause(ctx))
		}
	}
}

// withPatience returns a context that ends with patience.
func withPatience(ctx context.Context, patience time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, patience, fmt.Errorf("it did not come within %v", patience))
}

// write makes a file and the folders above it.
func write(name string, content []byte) error {
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		return err
	}
	return os.WriteFile(name, content, 0o644)
}

// steps runs one after the other, up to the first that fails.
func steps(ctx context.Context, all ...func(context.Context) error) error {
	for _, step := range all {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// marked runs a Java program to its end and returns the lines that it printed after rocketmq.Mark.
func (s *stage) marked(ctx context.Context, name string, cmd *exec.Cmd) (lines []string, err error) {
	var out bytes.Buffer
	cmd.Stdout = &out
	p, err := s.start(name, cmd)
	if err != nil {
		return nil, err
	}
	if err := p.Finish(ctx); err != nil {
		return nil, err
	}
	for line := range strings.Lines(out.String()) {
		if line, ok := strings.CutPrefix(line, rocketmq.Mark); ok {
			lines = append(lines, strings.TrimRight(line, "\n"))
		}
	}
	return lines, nil
}
