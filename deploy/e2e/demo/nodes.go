package main

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/rig/faults"
	"github.com/tandemlog/tandem/pkg/testkit/spantest"
)

// unit is one process of the cluster, or the container of the compose service of its name.
type unit struct {
	*faults.Process
	folder string // of its data; a config sync node has its storage's, as in RocketMQ
	addr   string // as reached from here
}

// processes are units as processes on loopback.
type processes struct {
	*cluster.Launcher
	units         map[string]*unit
	received      spantest.Recorder
	stopReceiving func()
}

// newProcesses makes the units send their spans to the demo, by OTLP.
func newProcesses(ctx context.Context, l *cluster.Launcher, units map[string]*unit) *processes {
	p := &processes{Launcher: l, units: units}
	collector, stop, err := p.received.Listen(ctx, "127.0.0.1:0")
	must.Do(err)
	p.stopReceiving = stop
	for name, u := range units {
		u.Settings = slices.Concat(u.Settings, []string{
			"telemetry.tracesExporter=otlp", "telemetry.endpoint=http://" + collector, "telemetry.instance=" + name,
		})
	}
	return p
}

func (p *processes) spans() spantest.Spans { return p.received.Spans() }

func (p *processes) named(names []string) (all []*faults.Process) {
	for _, name := range names {
		all = append(all, p.units[name].Process)
	}
	return all
}

func (p *processes) start(names ...string) { must.Do(faults.Resume(p.named(names)...)) }

func (p *processes) kill(names ...string) {
	faults.Kill(p.named(names)...)
	must.Do(p.Deaths())
}

func (p *processes) stop(names ...string) {
	must.Do(faults.Terminate(patience, p.named(names)...))
	must.Do(p.Deaths())
}

func (p *processes) stopAll() {
	_ = p.Stop() // all is proved by now
	p.stopReceiving()
}

// containers are the units of a compose file.
type containers struct {
	file    string
	archive string // the folder that the storages have as /archive
	units   map[string]*unit
}

func (d *containers) compose(args ...string) (output string, _ error) {
	cmd := exec.Command("docker", append([]string{"compose", "-f", d.file}, args...)...) //nolint:noctx // short
	cmd.Env = append(os.Environ(), fmt.Sprintf("TANDEM_UID=%d", os.Getuid()), fmt.Sprintf("TANDEM_GID=%d", os.Getgid()))
	cmd.Env = append(cmd.Env, "TANDEM_RETENTION=0") // the store that RocketMQ wrote is older than 72 hours
	cmd.Env = append(cmd.Env, "COMPOSE_PROFILES=ledger", "OTEL_TRACES_EXPORTER=console")
	cmd.Env = append(cmd.Env, "TANDEM_ARCHIVE_URL=file:///archive", "TANDEM_ARCHIVE_DATA="+d.archive)
	for name, u := range d.units {
		_, port, _ := net.SplitHostPort(u.addr)
		_, debug, _ := net.SplitHostPort(u.Debug)
		key := "TANDEM_" + strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
		cmd.Env = append(cmd.Env, key+"_PORT="+port, key+"_DEBUG_PORT="+debug, key+"_DATA="+u.folder)
	}
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Run(); err != nil {
		return "", fmt.Errorf("docker compose %s: %w: %s", strings.Join(args, " "), err, strings.TrimSpace(out.String()))
	}
	return out.String(), nil
}

// shareKey has the compose file make its cluster key, and gives it to the demo's clients.
func (d *containers) shareKey(l *cluster.Launcher) {
	must.Get(d.compose("up", "--no-deps", "keygen"))
	must.Get(d.compose("cp", "keygen:/data/cluster.key", l.KeyFile()))
	must.Do(l.SetKeys(string(must.Get(os.ReadFile(l.KeyFile())))))
}

// spans reads the spans from the containers' logs, because a container cannot reach a port on the host's loopback.
func (d *containers) spans() spantest.Spans {
	var printed spantest.Recorder
	for line := range strings.Lines(must.Get(d.compose("logs", "--no-color"))) {
		if container, span, _ := strings.Cut(line, " | "); strings.HasPrefix(span, `{"Name":`) {
			name := strings.TrimSuffix(strings.TrimPrefix(strings.TrimSpace(container), "tandem-"), "-1")
			must.Get(printed.Writer(name).Write([]byte(span)))
		}
	}
	return printed.Spans()
}

func (d *containers) start(names ...string) {
	must.Get(d.compose(append([]string{"up", "-d", "--no-deps"}, names...)...))
}

func (d *containers) stop(names ...string) {
	must.Get(d.compose(append([]string{"stop", "-t", "20"}, names...)...))
}

func (d *containers) kill(names ...string) {
	must.Get(d.compose(append([]string{"kill", "-s", "KILL"}, names...)...))
}

func (d *containers) stopAll() {
	if _, err := d.compose("down", "-v", "-t", "20"); err != nil {
		fmt.Fprintln(os.Stderr, "demo:", err)
	}
}
