package main

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/faults"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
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
	units map[string]*unit
}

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

func (p *processes) stopAll() { _ = p.Stop() } // all is proved by now

// containers are the units of a compose file.
type containers struct {
	file    string
	archive string // the folder that the storages have as /archive
	units   map[string]*unit
}

func (d *containers) compose(args ...string) error {
	cmd := exec.Command("docker", append([]string{"compose", "-f", d.file}, args...)...) //nolint:noctx // short
	cmd.Env = append(os.Environ(), fmt.Sprintf("TANDEM_UID=%d", os.Getuid()), fmt.Sprintf("TANDEM_GID=%d", os.Getgid()))
	cmd.Env = append(cmd.Env, "TANDEM_RETENTION=0") // the store that RocketMQ wrote is older than 72 hours
	cmd.Env = append(cmd.Env, "COMPOSE_PROFILES=ledger")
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
		return fmt.Errorf("docker compose %s: %w: %s", strings.Join(args, " "), err, strings.TrimSpace(out.String()))
	}
	return nil
}

func (d *containers) start(names ...string) {
	must.Do(d.compose(append([]string{"up", "-d", "--no-deps"}, names...)...))
}

func (d *containers) stop(names ...string) {
	must.Do(d.compose(append([]string{"stop", "-t", "20"}, names...)...))
}

func (d *containers) kill(names ...string) {
	must.Do(d.compose(append([]string{"kill", "-s", "KILL"}, names...)...))
}

func (d *containers) stopAll() {
	if err := d.compose("down", "-v", "-t", "20"); err != nil {
		fmt.Fprintln(os.Stderr, "demo:", err)
	}
}
