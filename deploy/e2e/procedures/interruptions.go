package procedures

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/wait"
	"github.com/tandemlog/tandem/pkg/spawn"
)

// This file has the events and checks of planned switches that are interrupted.

// siteFile is where a master saves that the other site may serve. It exists on all nodes after the first switch.
const siteFile = "/var/lib/tandem/tandem/lineage-site"

// duringSwitch starts the command of a planned switch, and causes a fault while the old master gives the generation
// away. That takes less than a millisecond, so a lease on siteFile holds the master up, as a slow disk would.
// The command must not report success.
func (s *site) duringSwitch(ctx context.Context, planned section, fault func(command *spawn.Process)) {
	file := must.Get(os.Open(s.host(s.master(ctx)).file(siteFile)))
	defer file.Close() //nolint:errcheck // only read
	must.Get(unix.FcntlInt(file.Fd(), unix.F_SETLEASE, unix.F_WRLCK))

	in := planned.instructions(s.form)[0]
	h := s.host(in.hosts[0])
	say("%s, to be interrupted: %v", h.Name, in.steps[0])
	cmd := h.command(ctx, "bash", "-c", "exec "+in.steps[0].text)
	cmd.Env = append(cmd.Env, h.variables...)
	command := must.Get(spawn.Start("the switch", filepath.Join(h.dir, "switch.log"), cmd))

	closely := wait.Limit{Patience: s.limit.Patience, Pause: probeInterval}
	must.Do(closely.Until(ctx, "the master's access to "+siteFile, func() bool {
		must.Hold(!command.Ended(), "the switch has ended before the fault%s", command.LastLines())
		return must.Get(unix.FcntlInt(file.Fd(), unix.F_GETLEASE, 0)) != unix.F_WRLCK
	}))
	fault(command)
	must.Get(unix.FcntlInt(file.Fd(), unix.F_SETLEASE, unix.F_UNLCK))
	must.Do(closely.Until(ctx, "the end of the interrupted command", command.Ended))
	fmt.Print(must.Get(command.Output()))
	must.Hold(!command.Wait().Success(), "the interrupted switch reports success")
}

// interruptCommand presses Ctrl-C in the middle of a switch, and demands that sends go on without the operator.
func interruptCommand(planned section) func(context.Context, *site) {
	return func(ctx context.Context, s *site) {
		s.duringSwitch(ctx, planned, func(command *spawn.Process) {
			must.Do(command.Signal(os.Interrupt))
			must.Do(s.limit.Until(ctx, "the end of the command after Ctrl-C", command.Ended))
		})
		sendsWork(ctx, s)
	}
}

// interruptNetwork separates the sites in the middle of a switch, and demands that neither of them takes a send. The
// sends try for longer than an election takes. If one were stored, the next check of the invoices would find it.
func interruptNetwork(planned section) func(context.Context, *site) {
	return func(ctx context.Context, s *site) {
		s.duringSwitch(ctx, planned, func(*spawn.Process) { s.host(standbyHost).cutOff(ctx) })
		const send = "tandemctl put --topic invoices invoice-without-a-master --timeout 5s"
		fmt.Print(s.host(workstation).shell(ctx, send, 1))
		fmt.Print(s.host(standbyHost).shell(ctx, send+" --addr "+standbyHost+":10911", 1))
	}
}

func reconnectSites(ctx context.Context, s *site) { s.host(standbyHost).reconnect(ctx) }

// noteTarget names the node for which the operator repeats the command.
func noteTarget(name string) func(context.Context, *site) {
	return func(_ context.Context, s *site) { s.export("NODE=" + name + ":10911") }
}

func mainSiteServes(ctx context.Context, s *site) {
	must.Hold(s.master(ctx) != standbyHost, "the standby is the master")
}
