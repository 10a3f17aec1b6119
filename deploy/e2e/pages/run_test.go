package pages

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tandemlog/tandem/deploy/e2e/internal/manual"
	"github.com/tandemlog/tandem/pkg/testkit"
)

const (
	// shellVariable makes the test's program the shell of a page, after it has set up its network.
	shellVariable = "TANDEM_PAGES_SHELL"
	// pageTimeout is reached only by a command that never ends.
	pageTimeout = 2 * time.Minute
)

func TestMain(m *testing.M) {
	if shell := os.Getenv(shellVariable); shell != "" {
		err := loopbackUp()
		if err == nil {
			err = syscall.Exec(shell, os.Args, os.Environ())
		}
		fmt.Fprintln(os.Stderr, "start the shell in its own network:", err)
		os.Exit(1)
	}
	m.Run()
}

func loopbackUp() error {
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	request, err := unix.NewIfreq("lo")
	if err != nil {
		return err
	}
	request.SetUint16(unix.IFF_UP | unix.IFF_LOOPBACK | unix.IFF_RUNNING)
	return unix.IoctlIfreq(socket, unix.SIOCSIFFLAGS, request)
}

func TestCommandsOfThePages(t *testing.T) {
	root := testkit.ModuleRoot(t)
	bin := programs(t, root)
	pages, err := filepath.Glob(filepath.Join(root, "deploy/docs/getting-started/*.md"))
	if err != nil || len(pages) == 0 {
		t.Fatalf("there are no getting-started pages: %v", err)
	}
	for _, name := range []string{"README.md", "deploy/docs/guides/priority.md", "deploy/docs/guides/lite-topics.md"} {
		pages = append(pages, filepath.Join(root, name))
	}
	for _, page := range pages {
		t.Run(filepath.Base(page), func(t *testing.T) {
			text, err := os.ReadFile(page)
			testkit.Must(t, err)
			steps, err := stepsOf(string(text))
			testkit.Must(t, err)
			if len(steps) == 0 {
				t.Fatal("the page has no block that is run")
			}
			if !slices.ContainsFunc(steps, step.startsBroker) {
				steps = slices.Insert(steps, 0, step{commands: "bin/broker"})
			}
			if err := play(t, bin, steps); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestAWrongPageFails(t *testing.T) {
	first := step{line: 1, commands: "word=hello\ntail -f /dev/null &"}
	for want, second := range map[string]step{
		"line 5: the commands have failed":    {line: 5, commands: "false | cat\ntrue"},
		`line 5: the output lacks "good bye"`: {line: 5, commands: "echo $word", output: []string{"hello", "good bye"}},
	} {
		if err := play(t, t.TempDir(), []step{first, second}); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

// programs returns the folder of the programs.
func programs(t *testing.T, root string) string {
	t.Helper()
	if bin := os.Getenv("TANDEM_TEST_BIN"); bin != "" {
		_, err := os.ReadDir(bin) // what a test has listed counts for the cache of its result
		testkit.Must(t, err)
		return bin
	}
	bin := t.TempDir()
	build := exec.CommandContext(t.Context(), "go", "build", "-ldflags=-s -w", "-o", bin,
		"./services/broker", "./services/tandemctl")
	build.Dir = root
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %v\n%s", build, err, out)
	}
	return bin
}

// play runs the steps of a page in one shell. The error describes the first step that does not do what the page says.
func play(t *testing.T, bin string, steps []step) error {
	t.Helper()
	home, outputs := t.TempDir(), t.TempDir()
	testkit.Must(t, os.Symlink(bin, filepath.Join(home, "bin")))
	testkit.Must(t, os.Symlink(filepath.Join(testkit.ModuleRoot(t), "deploy"), filepath.Join(home, "deploy")))
	outputOf := func(i int) string { return fmt.Sprintf("%s/%d", outputs, i) }

	var script strings.Builder
	script.WriteString("set -e -o pipefail\n")
	for i, s := range steps {
		fmt.Fprintf(&script, "exec >%q 2>&1\n%s\n", outputOf(i), s.script())
	}
	fmt.Fprintf(&script, ": >%q\n", outputOf(len(steps)))
	ended := runShell(t, home, script.String())

	for i, s := range steps {
		output, err := os.ReadFile(outputOf(i))
		if _, next := os.Stat(outputOf(i + 1)); err != nil || next != nil {
			return fmt.Errorf("line %d: the commands have failed: %w\n%s\n%s",
				s.line, errors.Join(ended, err), s.commands, output)
		}
		if line := manual.FirstMissing(s.output, string(output)); line != "" {
			return fmt.Errorf("line %d: the output lacks %q:\n%s", s.line, line, output)
		}
	}
	return ended
}

// runShell runs a script, and then kills what it has left running. The pages use the default ports, so the script
// gets a network of its own where the system allows that.
func runShell(t *testing.T, home, script string) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), pageTimeout)
	defer cancel()
	bash, err := exec.LookPath("bash")
	testkit.Must(t, err)
	self, err := os.Executable()
	testkit.Must(t, err)
	command := func(program string) *exec.Cmd {
		cmd := exec.CommandContext(ctx, program, "-c", script)
		cmd.Dir, cmd.Stderr = home, os.Stderr
		cmd.Env = []string{"PATH=" + home + "/bin:/usr/bin:/bin", "HOME=" + home, "TMPDIR=" + home}
		cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
		return cmd
	}
	shell := command(self)
	shell.Env = append(shell.Env, shellVariable+"="+bash)
	// In a namespace of processes, the kernel ends all others before the shell counts as ended.
	shell.SysProcAttr.Cloneflags = syscall.CLONE_NEWUSER | syscall.CLONE_NEWNET | syscall.CLONE_NEWPID
	shell.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}}
	shell.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}}
	refusal := shell.Start()
	if refusal == nil {
		return shell.Wait()
	}

	t.Logf("the system refuses namespaces (%v), so the page runs on the machine's loopback", refusal)
	demandFreePorts(t)
	script = "trap 'kill $(jobs -p) 2>/dev/null || true; wait' EXIT\n" + script
	shell = command(bash)
	shell.Cancel = func() error { return syscall.Kill(-shell.Process.Pid, syscall.SIGKILL) }
	return shell.Run()
}

// demandFreePorts keeps the commands of a page away from a broker that already runs on this machine.
func demandFreePorts(t *testing.T) {
	t.Helper()
	for _, port := range []string{"8081", "10911", "10921"} {
		listener, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:"+port)
		if err != nil {
			t.Fatalf("the pages need the default ports: %v", err)
		}
		testkit.Must(t, listener.Close())
	}
}
