package monitoring

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/rig/faults"
)

// Small files and disks: a node's disk is in memory, and how full it is does not depend on the machine.
const (
	diskSize = 64 << 20
	fileSize = 1 << 20
)

// site is the processes and loads of one namespace. One goroutine directs it.
type site struct {
	*rig.Run
	prometheus *prometheus
	namespace  string

	launchers []*cluster.Launcher
	groups    []*cluster.Cluster
	witnesses []*faults.Process
	members   cluster.Ledger
	disks     []*faults.Disk // of the nodes, in their order
	loads     rig.Load
}

func (s *site) launcher(form cluster.Form) *cluster.Launcher {
	l := s.Launcher(s.namespace, fmt.Sprint(len(s.launchers)))
	l.Form, s.launchers = form, append(s.launchers, l)
	return l
}

// group returns a broker group with config sync nodes and these settings of its storages. It is not started.
func (s *site) group(form cluster.Form, nodes int, settings ...string) *cluster.Cluster {
	usual := []string{
		fmt.Sprint("mappedFileSizeCommitLog=", fileSize), "maxMessageSize=940KiB", "mappedFileSizeConsumeQueue=20000",
	}
	if nodes > 1 {
		usual = append(usual, "ha.masterRole=SYNC_MASTER", "ha.required=1", fmt.Sprint("ha.failover=", nodes > 2))
	}
	c := s.launcher(form).Group(nodes, append(usual, settings...)...)
	c.AddSyncs()
	s.groups = append(s.groups, c)
	return c
}

// archiveFolder makes the folder for the site's archive.
func (s *site) archiveFolder() string {
	dir := filepath.Join(s.Root, s.namespace, "archive")
	must.Do(os.MkdirAll(dir, 0o755))
	return dir
}

// start starts the groups, and gives each the topic.
func (s *site) start(ctx context.Context) {
	for _, c := range s.groups {
		for _, n := range c.Nodes {
			s.disks = append(s.disks, must.Get(c.Mount(n.Dir, diskSize)))
		}
		must.Do(c.Heal())
		must.Do(c.Connect(ctx, 0))
	}
	for _, c := range s.groups {
		must.Get(c.Ready(ctx))
		must.Do(c.AddTopic(ctx, topic, "NORMAL"))
	}
}

// startLedger starts a ledger under load, whose members reach each other over the links that it returns.
func (s *site) startLedger(ctx context.Context) cluster.Mesh {
	l := s.launcher(cluster.Services)
	s.members = l.Ledger(l.Dir, "group=books", fmt.Sprint("mappedFileSizeForEntryData=", 8*fileSize),
		fmt.Sprint("mappedFileSizeForEntryIndex=", fileSize))
	mesh := must.Get(l.Mesh(s.members.Addrs()))
	for _, m := range s.members {
		must.Get(l.Mount(m.Dir, 4*diskSize))
	}
	s.members.Route(mesh)
	must.Do(l.Bootstrap(ctx, s.members))
	s.appendEntries(ctx)
	return mesh
}

func (s *site) processes() (all []*faults.Process) {
	for _, c := range s.groups {
		for _, n := range c.Nodes {
			all = append(all, n.Processes()...)
		}
	}
	for _, m := range s.members {
		all = append(all, m.Process)
	}
	return append(all, s.witnesses...)
}

// watch makes the processes targets, and waits until the rules have seen all of them healthy a few times.
func (s *site) watch(ctx context.Context) {
	must.Do(s.prometheus.setTargets(s.namespace, s.processes()))
	err := await(ctx, "all targets up, and no alert pending", func() bool {
		return s.prometheus.holds(ctx,
			`count(up{namespace=%[1]q} == 1 and on (instance) tandem:node:info{tandem_program!=""} offset 3s) == %[2]d
			unless on () ALERTS{namespace=%[1]q}`, s.namespace, len(s.processes()))
	})
	if err != nil {
		pending, _ := s.prometheus.query(ctx, `ALERTS{namespace=%q}`, s.namespace)
		must.Fail("%w; alerts: %v", err, pending)
	}
}

// repeat calls f again and again until the site closes. Its failures are what the faults are for.
func (s *site) repeat(ctx context.Context, f func(context.Context) error) {
	s.loads.Repeat(ctx, pause, func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
		defer cancel()
		_ = f(ctx)
	})
}

// close ends all, and reports the processes that had ended by themselves.
func (s *site) close() (err error) {
	s.loads.Cancel()
	for _, l := range s.launchers {
		err = errors.Join(err, l.Deaths(), l.Close())
	}
	return errors.Join(err, s.prometheus.setTargets(s.namespace, nil))
}
