package procedures

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/manual"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/wait"
)

// These words stand in a page's comment for all machines that store messages, or for those with a role.
const allNodes, allSlaves, theMaster = "nodes", "slaves", "master"

// allServers stands for every machine that runs a unit.
const allServers = "servers"

// workstation is the machine on which the operator runs tandemctl.
const workstation = "workstation"

// site is the machines of one trial, and the operator who follows the pages there.
type site struct {
	trial
	hosts   []*host
	limit   wait.Limit // of each command and each wait
	release string     // whose files the operator has unpacked
	target  string     // the release that the setup or the task leads to
	// hasOmitted says that the operator has come to the step that the trial leaves out.
	hasOmitted   bool
	form         string
	applications *applications // nil while none run
	printed      string        // by the commands of the present section
	protectedState
}

func say(format string, args ...any) {
	fmt.Println(time.Now().Format("15:04:05.0"), fmt.Sprintf(format, args...))
}

func (s *site) host(name string) *host {
	i := slices.IndexFunc(s.hosts, func(h *host) bool { return h.Name == name })
	must.Hold(i >= 0, "the procedure has no machine %s", name)
	return s.hosts[i]
}

// started returns the units that should be running.
func (s *site) started() (units []*unit) {
	for _, h := range s.hosts {
		for _, u := range h.units {
			if u.process != nil {
				units = append(units, u)
			}
		}
	}
	return units
}

// running returns the machines that run one of these units.
func (s *site) running(units ...string) (names []string) {
	for _, u := range s.started() {
		if slices.Contains(units, u.name) {
			names = append(names, u.host.Name)
		}
	}
	return names
}

func (s *site) nodes() []string { return s.running("tandem", "tandem-storage") }

func (s *site) servers() (names []string) {
	for _, u := range s.started() {
		names = append(names, u.host.Name)
	}
	return slices.Compact(names)
}

func withPort(hosts []string, port string) (addresses []string) {
	for _, name := range hosts {
		addresses = append(addresses, name+":"+port)
	}
	return addresses
}

// addresses returns the proxies of the running nodes. The standby may run a drill, so it counts only if it is alone.
func (s *site) addresses() string {
	names := s.nodes()
	if len(names) > 1 {
		names = withoutStandby(names)
	}
	return strings.Join(withPort(names, "8081"), ",")
}

func withoutStandby(names []string) []string {
	return slices.DeleteFunc(names, func(name string) bool { return name == standbyHost })
}

// tandemctl runs a command of the harness itself, with the operator's account or cluster key.
func (s *site) tandemctl(ctx context.Context, line string) (string, error) {
	credentials := s.login
	if operator := s.host(workstation); credentials == nil && operator.read(operatorsKeyFile) != "" {
		credentials = []string{keyFileVariable + "=" + operator.file(operatorsKeyFile)}
	}
	return s.tandemctlWith(ctx, credentials, line)
}

// tandemctlWith runs a command apart from all machines, with the addresses of the running nodes and further variables.
func (s *site) tandemctlWith(ctx context.Context, variables []string, line string) (string, error) {
	program := filepath.Join(s.Releases, thisRelease, "programs", "tandemctl")
	cmd := exec.CommandContext(ctx, program, strings.Fields(line)...)
	cmd.Env = []string{
		"HOME=" + s.Dir, "TANDEMCTL_ADDR=" + s.addresses(),
		"TANDEMCTL_LEDGER_ADDR=" + strings.Join(withPort(s.running(ledgerUnit), "20911"), ","),
	}
	cmd.Env = append(cmd.Env, variables...)
	output, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("tandemctl %s: %w\n%s", line, err, output)
	}
	return string(output), err
}

var masterRow = regexp.MustCompile(`(\S+):10911 +\d+ +A?SYNC_MASTER +writable`)

// master finds the master as a reader does.
func (s *site) master(ctx context.Context) (name string) {
	s.eventually(ctx, "a master", func(ctx context.Context) {
		status, _ := s.tandemctl(ctx, "status") // a group in the middle of a change may have problems
		row := masterRow.FindStringSubmatch(status)
		must.Hold(row != nil, "the status is\n%s", status)
		name = row[1]
	})
	return name
}

// eventually repeats a check until it holds.
func (s *site) eventually(ctx context.Context, what string, check func(context.Context)) {
	must.Do(s.limit.For(ctx, what, func(ctx context.Context) error { return must.Try(func() { check(ctx) }) }))
}

// follow does what one block says, on each of its machines in turn.
func (s *site) follow(ctx context.Context, in instruction) {
	must.Sleep(ctx, in.after)
	for _, name := range s.order(ctx, in) {
		output := ""
		for _, step := range in.steps {
			if step.place == s.Omit {
				s.hasOmitted = true
				continue
			}
			say("%s: %v", name, step)
			must.In(step.place, func() { output += s.do(ctx, s.host(name), in, step.text) })
		}
		// A group does not wait for a standby that it does not know, but the reader does.
		if name == standbyHost || name == secondStandbyHost {
			s.awaitPorts(ctx)
		}
		fmt.Print(output)
		s.printed += output
		s.demandOutput(in, output)
	}
	s.awaitPorts(ctx) // A program opens its ports sooner than a reader gets to the next block.
}

func (s *site) awaitPorts(ctx context.Context) {
	for _, u := range s.started() {
		must.Do(s.limit.Until(ctx, "the port of "+u.String(), func() bool { return u.host.isCutOff || u.listens(ctx) }))
	}
}

// demandOutput compares the output of a block with the page, which shows only what this release prints.
func (s *site) demandOutput(in instruction, output string) {
	if line := manual.FirstMissing(in.output, output); line != "" && s.release == thisRelease {
		must.Fail("%s: the output lacks %q:\n%s", in.steps[0].place, line, output)
	}
}

func (s *site) order(ctx context.Context, in instruction) []string {
	names := slices.Clone(in.hosts)
	switch names[0] {
	case theMaster:
		return []string{s.master(ctx)}
	case allServers:
		return s.servers()
	case allSlaves:
		master := s.master(ctx)
		return slices.DeleteFunc(withoutStandby(s.nodes()), func(name string) bool { return name == master })
	case allNodes:
		if names = s.nodes(); slices.Contains(names, standbyHost) {
			names = slices.Insert(withoutStandby(names), 0, standbyHost)
		}
	}
	if in.masterLast {
		master := s.master(ctx)
		if i := slices.Index(names, master); i >= 0 {
			names = append(slices.Delete(names, i, i+1), master)
		}
	}
	return names
}

// do carries out one step, and returns its output.
func (s *site) do(ctx context.Context, h *host, in instruction, text string) (output string) {
	switch {
	case in.edit != "":
		for _, name := range h.expand(in.edit) {
			h.edit(name, text)
		}
	case in.shows != "":
		isSame := reflect.DeepEqual(parseYAML(h.read(in.shows)), parseYAML(text))
		must.Hold(isSame || s.release != thisRelease, "%s differs from the page", in.shows)
	case strings.HasPrefix(text, "systemctl "):
		if strings.HasPrefix(text, "systemctl restart") {
			for _, u := range s.started() {
				must.Hold(u.host == h || u.listens(ctx), "%s is restarted while %v is still down", h.Name, u)
			}
		}
		command, _, _ := strings.Cut(text, " #")
		h.systemctl(ctx, strings.Fields(command)[1:])
	case statusCommand.MatchString(text) && !waitingCommand.MatchString(text):
		// The nodes may need a moment to learn of the last step, so a reader would look again.
		s.eventually(ctx, "the status", func(ctx context.Context) {
			output = h.shell(ctx, text, in.exitCode)
			if len(in.steps) == 1 { // the page then shows the output of this command alone
				s.demandOutput(in, output)
			}
		})
	default:
		ctx, cancel := context.WithTimeout(ctx, s.limit.Patience)
		defer cancel()
		output = h.shell(ctx, s.withoutSSH(text), in.exitCode)
	}
	return output
}

// withoutSSH makes scp a function that calls cp, which reaches the files of other machines through /proc.
func (s *site) withoutSSH(line string) string {
	if !strings.Contains(line, "scp ") {
		return line
	}
	var script strings.Builder
	script.WriteString(`scp() { set -- "${@#root@}"; `)
	for _, h := range s.hosts {
		fmt.Fprintf(&script, `set -- "${@/#%s:/%s}"; `, h.Name, h.Path("/"))
	}
	return script.String() + `cp "$@"; }` + "\n" + line
}
