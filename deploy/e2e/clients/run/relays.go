package run

import (
	"context"
	"embed"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"text/template"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/clients"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/spawn"
)

// relayLayouts have two proxies behind a real relay. Each is named by its program and its mode.
var relayLayouts = []string{"nginx-grpc", "nginx-stream", "haproxy-http", "haproxy-tcp"}

// jobScenarios take minutes, and are played only behind relays. Only Node has those that block.
var jobScenarios = []string{"job-simple", "job-push", "job-fifo", "job-blocking", "job-blocking-fifo"}

func appliesBehindRelay(scenario, client string) bool {
	switch {
	case client != clients.Node && client != clients.JavaNew:
		return false
	case strings.HasPrefix(scenario, "job-blocking"):
		return client == clients.Node
	}
	return slices.Contains(jobScenarios, scenario) || scenario == "send-receive" || scenario == "tx-check"
}

//go:embed relays
var relayFiles embed.FS

// relayProgram says how a relay is run and reloaded.
type relayProgram struct {
	path   string
	flags  []string // The file follows them.
	reload syscall.Signal
	// newWorker is what it prints at its start, and after each reload.
	newWorker string
}

var relayPrograms = map[string]relayProgram{
	"nginx":   {"/usr/sbin/nginx", []string{"-e", "stderr", "-c"}, syscall.SIGHUP, "start worker processes"},
	"haproxy": {"/usr/sbin/haproxy", []string{"-W", "-db", "-f"}, syscall.SIGUSR2, "Loading success"},
}

// relay is a running nginx or HAProxy.
type relay struct {
	relayProgram
	process *spawn.Process

	mu      sync.Mutex
	reloads int
}

// startRelay puts the relay of a layout before the proxies, and makes it the endpoint.
func (s *site) startRelay(ctx context.Context, layout, dir string) {
	name, mode, _ := strings.Cut(layout, "-")
	r, path := &relay{relayProgram: relayPrograms[name]}, filepath.Join(dir, name+".conf")
	s.endpoint = spawn.Loopback(must.Get(s.ports.Take(1)))
	var text strings.Builder
	must.Do(must.Get(template.ParseFS(relayFiles, "relays/"+name+".conf")).Execute(&text,
		map[string]any{"Mode": mode, "Dir": dir, "Listen": s.endpoint, "Proxies": s.proxies}))
	must.Do(os.WriteFile(path, []byte(text.String()), 0o600))
	cmd := exec.CommandContext(context.WithoutCancel(ctx), r.path, append(slices.Clone(r.flags), path)...)
	cmd.SysProcAttr = spawn.OwnGroup(syscall.SIGTERM) // SIGKILL would leave its workers behind.
	r.process = must.Get(spawn.Start(name, filepath.Join(dir, name+".log"), cmd))
	s.relay = r
	ctx, cancel := context.WithTimeout(ctx, cluster.Patience)
	defer cancel()
	must.Do(r.process.Await(ctx, "an answer through the relay", func() (bool, error) {
		return grpcx.CheckLocal(ctx, s.endpoint, grpcx.TLS{}) == nil, nil
	}))
}

// reloadNow has the relay replace its workers, as after a change of its file.
func (r *relay) reloadNow(ctx context.Context) {
	r.mu.Lock()
	defer r.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, cluster.Patience)
	defer cancel()
	must.Do(r.process.Signal(r.reload))
	r.reloads++
	must.Do(r.process.Await(ctx, "a reload", func() (bool, error) {
		out, err := r.process.Output()
		return strings.Count(out, r.newWorker) > r.reloads, err
	}))
}

func (r *relay) stop() {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	_ = r.process.Stop(ctx) // HAProxy exits with 143.
}
