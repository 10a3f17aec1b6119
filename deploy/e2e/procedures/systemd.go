package procedures

import (
	"context"
	"fmt"
	"net"
	"path"
	"path/filepath"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/pkg/spawn"
)

// restartDelay stands for the time that a node with much data needs to start. Without it, a page could go on to the
// next machine without a wait, and still pass.
const restartDelay = 2 * time.Second

// programs has the default port of each program, and the variables that keep it from allocating gigabytes at its start.
var programs = map[string]struct {
	port       string
	smallFiles []string
}{
	"broker":     {"10911", []string{"TANDEM_BROKER_STORAGE_MAPPED_FILE_SIZE_COMMIT_LOG=8MiB"}},
	"storage":    {"10911", []string{"TANDEM_STORAGE_MAPPED_FILE_SIZE_COMMIT_LOG=8MiB"}},
	"configsync": {"10921", nil},
	"proxy":      {"8081", nil},
	"ledger": {"20911", []string{
		"TANDEM_LEDGER_MAPPED_FILE_SIZE_FOR_ENTRY_DATA=8MiB", "TANDEM_LEDGER_MAPPED_FILE_SIZE_FOR_ENTRY_INDEX=1MiB",
	}},
}

// unit is a service that the stand-in for systemd has loaded.
type unit struct {
	unitFile
	host    *host
	name    string
	enabled bool
	process *spawn.Process // nil while the unit is stopped
	config  string         // the text of the configuration file when the process started
}

// systemctl does what that command does with these arguments. Like systemd, it does not wait until a program serves,
// and it reads a changed unit file only at a daemon-reload.
func (h *host) systemctl(ctx context.Context, args []string) {
	if len(args) == 1 && args[0] == "daemon-reload" {
		for _, u := range h.units {
			u.load()
		}
		return
	}
	verb, names := args[0], args[1:]
	for len(names) > 0 && strings.HasPrefix(names[0], "-") {
		verb, names = verb+" "+names[0], names[1:]
	}
	must.Hold(len(names) > 0, "systemctl %s needs a unit", verb)
	for _, name := range names {
		if h.units[name] == nil {
			h.units[name] = &unit{host: h, name: name}
			h.units[name].load()
		}
		h.units[name].obey(ctx, verb)
	}
}

func (u *unit) String() string { return u.name + " on " + u.host.Name }

func (u *unit) logFile() string { return filepath.Join(u.host.dir, u.name+".log") }

func (u *unit) load() {
	var err error
	u.unitFile, err = parseUnitFile(u.host.read("/etc/systemd/system/" + u.name + ".service"))
	must.Dof(err, "load %v", u)
}

func (u *unit) obey(ctx context.Context, verb string) {
	switch verb {
	case "enable --now":
		u.enabled = true
		u.start(ctx, 0)
	case "disable --now":
		u.enabled = false
		u.stop(ctx)
	case "start":
		u.start(ctx, 0)
	case "stop":
		u.stop(ctx)
	case "restart":
		u.stop(ctx)
		u.start(ctx, restartDelay)
	case "kill --signal=KILL":
		must.Hold(u.process != nil, "%v does not run", u)
		u.kill()
		if u.restartsOnFailure {
			u.start(ctx, restartDelay)
		}
	default:
		must.Fail("the stand-in for systemctl does not know %q", verb)
	}
}

func (u *unit) start(ctx context.Context, delay time.Duration) {
	if u.process != nil {
		return
	}
	if u.stateDirectory != "" {
		u.host.shell(ctx, fmt.Sprintf("install -d -m %s -o %s %s", u.stateDirectoryMode, u.user, u.stateDirectory), 0)
	}
	u.config = u.host.read(u.configFile())
	script := fmt.Sprintf("sleep %g; exec runuser -u %s -- %s", delay.Seconds(), u.user, u.execStart)
	cmd := u.host.command(context.WithoutCancel(ctx), "sh", "-c", script)
	cmd.Env = append(cmd.Env, programs[path.Base(u.program())].smallFiles...)
	u.process = must.Get(spawn.Start(u.String(), u.logFile(), cmd))
}

// stop fails where systemd would have to kill the program.
func (u *unit) stop(ctx context.Context) {
	if u.process == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, u.stopTimeout)
	defer cancel()
	must.Dof(u.process.Stop(ctx), "stop %v within its TimeoutStopSec", u)
	u.process = nil
}

func (u *unit) kill() {
	if u.process != nil {
		must.Do(u.process.Kill())
		u.process.Wait()
		u.process = nil
	}
}

// listens reports whether the program has opened its port. It fails if the program has ended by itself.
func (u *unit) listens(ctx context.Context) bool {
	if u.process.Ended() {
		must.Fail("%v has ended by itself%s", u, u.process.LastLines())
	}
	port := programs[path.Base(u.program())].port
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(u.host.IP, port))
	return err == nil && conn.Close() == nil
}
