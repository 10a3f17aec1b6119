package procedures

import (
	"context"
	_ "embed"
	"errors"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/goccy/go-yaml"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig/machines"
)

//go:embed machine.sh
var machineScript string

// home is where the operator has bin/ and deploy/config/, and runs all commands.
const home = "/root"

// host is a machine as its operator sees it.
type host struct {
	*machines.Machine
	dir   string // of its logs and its private directories
	units map[string]*unit
	// variables are in the environment of each terminal.
	variables []string
	// isCutOff says that neither the other machines nor the harness can reach the machine.
	isCutOff bool
}

func newHost(ctx context.Context, network *machines.Network, name, dir, releases string) *host {
	h := &host{Machine: must.Get(network.Add(ctx, name)), dir: filepath.Join(dir, name), units: map[string]*unit{}}
	must.Do(os.Mkdir(h.dir, 0o755))
	cmd := h.Command(ctx, "bash", "-c", machineScript, "machine.sh", releases)
	cmd.Dir = h.dir
	output, err := cmd.CombinedOutput()
	must.Dof(err, "set up %s: %s", name, output)
	return h
}

// command returns a command that inherits nothing from the harness's environment.
func (h *host) command(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := h.Command(ctx, program, args...)
	cmd.Dir, cmd.WaitDelay = "/", time.Second
	cmd.Env = []string{"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME=" + home}
	return cmd
}

// shell runs a line in the operator's terminal, which keeps exported variables. The line must end with the exit code.
// The variable LAST_JOB has the id of the last process that was started in the background.
func (h *host) shell(ctx context.Context, line string, exitCode int) string {
	script := "set -e -o pipefail; cd; if [ -e .exported ]; then . .exported; fi\n" + line +
		"\nexport LAST_JOB=${!:-$LAST_JOB}; export -p >.exported"
	cmd := h.command(ctx, "bash", "-c", script)
	cmd.Stdin, cmd.Env = strings.NewReader("yes\n"), append(cmd.Env, h.variables...)
	output, err := cmd.CombinedOutput()
	must.Hold(ctx.Err() == nil, "`%s` does not end on %s\n%s", line, h.Name, output)
	must.Hold(cmd.ProcessState.ExitCode() == exitCode, "`%s` ends with %d on %s: %s\n%v",
		line, cmd.ProcessState.ExitCode(), h.Name, output, err)
	return string(output)
}

// unpack gives the operator the programs and the example files of a release, and a new terminal. That keeps only the
// variable that the install guide puts into the shell's profile.
func (h *host) unpack(ctx context.Context, release string) {
	h.shell(ctx, "rm -rf bin deploy; ln -s releases/"+release+"/bin .; cp -r releases/"+release+"/deploy .", 0)
	profile := regexp.MustCompile(`(?m)^declare -x ` + keyFileVariable + `=.*`).FindString(h.read(".exported"))
	must.Do(os.WriteFile(h.file(".exported"), []byte(profile), 0o600))
}

// file returns the name by which the harness reaches a file of the machine.
func (h *host) file(name string) string {
	if !path.IsAbs(name) {
		name = path.Join(home, name)
	}
	return h.Path(name)
}

// read returns the text of a file, which is empty if there is no such file.
func (h *host) read(name string) string {
	text, err := os.ReadFile(h.file(name))
	if !errors.Is(err, os.ErrNotExist) {
		must.Do(err)
	}
	return string(text)
}

// expand returns the files that a name with * matches. Any other name stands for itself, as the file may be new.
func (h *host) expand(name string) (names []string) {
	if !strings.Contains(name, "*") {
		return []string{name}
	}
	for _, file := range must.Get(filepath.Glob(h.file(name))) {
		names = append(names, path.Join(path.Dir(name), path.Base(file)))
	}
	return names
}

// edit sets the keys of a YAML block in a file.
func (h *host) edit(name, block string) {
	block = strings.NewReplacer("<host>", h.Name, "<id>", h.Name[len(h.Name)-1:]).Replace(block)
	config := setKeys(parseYAML(h.read(name)), parseYAML(block))
	must.Do(os.WriteFile(h.file(name), must.Get(yaml.Marshal(config)), 0o644))
}

func parseYAML(text string) (keys map[string]any) {
	must.Do(yaml.Unmarshal([]byte(text), &keys))
	return keys
}

func (h *host) cutOff(ctx context.Context) {
	must.Do(h.CutOff(ctx))
	h.isCutOff = true
}

func (h *host) reconnect(ctx context.Context) {
	must.Do(h.Reconnect(ctx))
	h.isCutOff = false
}

// crash kills the machine's programs.
func (h *host) crash() {
	for _, u := range h.units {
		u.kill()
	}
}

// replace leaves a machine of the same name on which nothing is installed.
func (h *host) replace(ctx context.Context) {
	h.crash()
	clear(h.units)
	h.shell(ctx, `rm -r /var/lib/tandem /etc/tandem /etc/systemd/system/tandem* /usr/local/bin/{broker,tandemctl}
		sed -i /^tandem:/d /etc/passwd /etc/group`, 0)
}
