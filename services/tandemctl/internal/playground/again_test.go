package playground

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/tandemlog/tandem/pkg/spawn"
)

// TestPlaygroundAgain: installed binaries outside of a checkout go on with a folder on the same ports, whoever is master and however
// the last run ended.
func TestPlaygroundAgain(t *testing.T) {
	if testing.Short() {
		t.Skip("-short builds no programs; make test-long runs this test")
	}
	bin := t.TempDir()
	install := exec.Command("go", "install", "-trimpath", "-ldflags=-s -w",
		"../../../storage", "../../../configsync", "../../../broker", "../..")
	install.Env = append(os.Environ(), "GOBIN="+bin, "CGO_ENABLED=0")
	if out, err := install.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	const put = "put --topic demo --timeout 1m hello"
	t.Run("a pair", func(t *testing.T) {
		t.Parallel()
		playAgain(t, bin, []playRun{
			{[]string{"--slaves", "1"}, []string{put, "promote --yes NODE"}, "", syscall.SIGINT},
			{nil, []string{put}, "slave-1 is the master", syscall.SIGKILL},
			{nil, []string{put, "demote --yes NODE"}, "slave-1 is the master", syscall.SIGINT},
			{nil, []string{put, "status"}, "", syscall.SIGINT},
		})
	})
	t.Run("brokers, and separate services in their folder", func(t *testing.T) {
		t.Parallel()
		playAgain(t, bin, []playRun{
			{[]string{"--broker", "--slaves", "1", "--archive"}, []string{put, "promote --yes NODE"}, "", syscall.SIGINT},
			{nil, []string{put}, "slave-1 is the master", syscall.SIGINT},
			{[]string{"--broker"}, []string{put}, "slave-1 is the master", syscall.SIGINT},
		})
	})
	t.Run("failover in a folder that had none", func(t *testing.T) {
		t.Parallel()
		playAgain(t, bin, []playRun{
			{[]string{"--no-failover"}, []string{put}, "# slave-1; then send", syscall.SIGINT},
			{nil, []string{put, "promote --yes NODE"}, "# master; a slave takes over", syscall.SIGINT},
			{nil, []string{"KILL", put}, "# slave-1; a slave takes over", syscall.SIGINT},
		})
	})
}

// playRun is one run of a playground.
type playRun struct {
	flags    []string
	commands []string // NODE is the second storage; KILL is the kill -9 that the playground proposes
	printed  string
	end      syscall.Signal
}

// killProposed kills the node that the playground's output proposes, and waits for its end.
func killProposed(t *testing.T, p *spawn.Process, out string) {
	t.Helper()
	pid, err := strconv.Atoi(regexp.MustCompile(`kill -9 (\d+)`).FindStringSubmatch(out)[1])
	if err != nil {
		t.Fatal(err)
	}
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	if err := p.Printed(t.Context(), "has ended: signal: killed"); err != nil {
		t.Fatal(err)
	}
}

// masterComesFirst fails the test unless the first endpoint, which the programs use, is that of the master's process.
func masterComesFirst(t *testing.T, out string) {
	t.Helper()
	master := "master"
	if strings.Contains(out, "slave-1 is the master") {
		master = "slave-1"
	}
	pid := regexp.MustCompile(`(?m)^` + master + ` .* (\d+)  /`).FindStringSubmatch(out)[1]
	first := regexp.MustCompile(`PROXY .*\n(\S+) +\S+ +(\d+)\n`).FindStringSubmatch(out)
	if first[2] != pid || !strings.Contains(out, "have the endpoint "+first[1]) {
		t.Errorf("the endpoint of %s does not come first:\n%s", master, out)
	}
}

// playAgain runs playgrounds in one folder, one after the other.
func playAgain(t *testing.T, bin string, runs []playRun) {
	t.Helper()
	dir := t.TempDir()
	command := func(args ...string) *exec.Cmd {
		cmd := exec.Command(filepath.Join(bin, "tandemctl"), args...)
		cmd.Dir = dir
		return cmd
	}
	exports := regexp.MustCompile(`export (TANDEMCTL_\w+=\S+)`)
	var want []string
	for _, run := range runs {
		cmd := command(append([]string{"playground", "--any-ports", "--dir", "play"}, run.flags...)...)
		cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
		p, err := spawn.Start("playground", filepath.Join(dir, "log"), cmd)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = p.Kill() })
		if err := p.Printed(t.Context(), "Ctrl-C stops everything."); err != nil {
			t.Fatal(err)
		}
		out, err := p.Output()
		if err != nil || !strings.Contains(out, run.printed) {
			t.Errorf("%v, %q is missing in\n%s", err, run.printed, out)
		}
		if slices.Contains(run.flags, "--broker") {
			masterComesFirst(t, out)
		}
		var env []string
		for _, m := range exports.FindAllStringSubmatch(out, -1) {
			env = append(env, m[1])
		}
		if want == nil {
			want = env
		}
		if len(env) != 2 || strings.Join(env, " ") != strings.Join(want, " ") {
			t.Errorf("addresses %q, at first they were %q", env, want)
		}
		node := strings.Split(env[0], ",")[1]
		for _, line := range run.commands {
			if line == "KILL" {
				killProposed(t, p, out)
				continue
			}
			cmd := command(strings.Fields(strings.ReplaceAll(line, "NODE", node))...)
			cmd.Env = append(os.Environ(), env...)
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Errorf("%s: %v\n%s", line, err, out)
			}
		}
		if err := p.Signal(run.end); err != nil {
			t.Error(err)
		}
		if s := p.Wait(); run.end == syscall.SIGINT && !s.Success() {
			t.Errorf("%v%s", s, p.LastLines())
		}
	}
}
