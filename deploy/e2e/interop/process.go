package interop

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/wait"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/rig/rocketmq"
	"github.com/tandemlog/tandem/pkg/spawn"
)

// stage is one scenario's folder and processes.
type stage struct {
	bin, dir  string
	say       func(format string, args ...any)
	ports     *spawn.Ports
	launcher  *cluster.Launcher  // of the settings and addresses of Tandem's processes
	q         *rocketmq.RocketMQ // the version that the scenario is played with; nil for DLedger
	processes []*spawn.Process
}

// start runs cmd, with NAME.log as its log.
func (s *stage) start(name string, cmd *exec.Cmd) *spawn.Process {
	p := must.Get(spawn.Start(name, filepath.Join(s.dir, name+".log"), cmd))
	s.processes = append(s.processes, p)
	return p
}

// clear kills what still runs, the youngest first.
func (s *stage) clear() {
	for _, p := range slices.Backward(s.processes) {
		_ = p.Kill() // it may have ended by itself
	}
	s.ports.Release()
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

// limit bounds one scenario with one version. Only what hangs should reach it.
const limit = 20 * time.Minute

// patience bounds every single wait. A RocketMQ slave of version 5 asks for tables once a minute, and the machine may be busy.
const patience = 3 * time.Minute

var waits = wait.Limit{Patience: patience, Pause: 50 * time.Millisecond}

// await asks until ok is true.
func await(ctx context.Context, what string, ok func() bool) { must.Do(waits.Until(ctx, what, ok)) }

// retry calls try until it succeeds.
func retry(ctx context.Context, what string, try func(context.Context) error) {
	must.Do(waits.For(ctx, what, try))
}

// mustRun fails if a process has ended.
func mustRun(p *spawn.Process) {
	if p.Ended() {
		must.Fail("%s has ended by itself: %v%s", p.Name, p.Wait(), p.LastLines())
	}
}

// stop ends processes one after the other, as an operator does.
func stop(ctx context.Context, all ...interface{ Stop(context.Context) error }) {
	for _, p := range all {
		must.Do(p.Stop(ctx))
	}
}

// write makes a file and the folders above it.
func write(name string, content []byte) error {
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		return err
	}
	return os.WriteFile(name, content, 0o644)
}

// steps runs one after the other.
func steps(ctx context.Context, all ...func(context.Context)) {
	for _, step := range all {
		step(ctx)
	}
}

// marked runs a Java program to its end and returns the lines that it printed after rocketmq.Mark.
func (s *stage) marked(ctx context.Context, name string, cmd *exec.Cmd) (lines []string) {
	var out bytes.Buffer
	cmd.Stdout = &out
	p := s.start(name, cmd)
	must.Do(p.Finish(ctx))
	for line := range strings.Lines(out.String()) {
		if line, ok := strings.CutPrefix(line, rocketmq.Mark); ok {
			lines = append(lines, strings.TrimRight(line, "\n"))
		}
	}
	return lines
}
