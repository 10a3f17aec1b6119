package spawn_test

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/spawn"
)

// script starts a shell with a log in dir.
func script(t *testing.T, dir, text string) *spawn.Process {
	t.Helper()
	p, err := spawn.Start("n0", filepath.Join(dir, "log"), exec.Command("sh", "-c", text))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Kill() })
	return p
}

const forever = "; while :; do sleep 0.01; done"

func TestStop(t *testing.T) {
	for _, tc := range []struct{ trap, want string }{
		{"exit 0", ""},
		{"exit 143", ""}, // a JVM
		{"-", ""},        // it does not listen to signals
		{"echo bye; exit 3", "n0 did not stop in order: exit status 3\n    ready\n    bye"},
	} {
		p := script(t, t.TempDir(), "trap '"+tc.trap+"' TERM; echo ready"+forever)
		if err := p.Printed(t.Context(), "ready"); err != nil {
			t.Fatal(err)
		}
		if err := p.Stop(t.Context()); err == nil && tc.want != "" || err != nil && err.Error() != tc.want {
			t.Errorf("%s: %v", tc.trap, err)
		}
		if err := p.Signal(syscall.SIGTERM); !errors.Is(err, os.ErrProcessDone) {
			t.Errorf("a signal to a process that has ended: %v", err)
		}
	}
}

func TestStopKillsWhatDoesNotEnd(t *testing.T) {
	p := script(t, t.TempDir(), "trap '' TERM; echo ready"+forever)
	if err := p.Printed(t.Context(), "ready"); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(errors.New("in a hurry"))
	if err := p.Stop(ctx); err == nil || !strings.HasSuffix(err.Error(), "was killed: in a hurry") || p.Wait().String() != "signal: killed" {
		t.Errorf("%v, %v", err, p.Wait())
	}
}

func TestAwait(t *testing.T) {
	dir := t.TempDir()
	script(t, dir, "echo first").Wait()
	p := script(t, dir, "echo second; exit 3")
	err := p.Printed(t.Context(), "first") // of the run before
	if want := `await n0 printing "first": n0 has ended: exit status 3` + "\n    second"; err == nil || err.Error() != want {
		t.Errorf("%v, want %s", err, want)
	}
	if err := p.Finish(t.Context()); err == nil || err.Error() != "n0 ended with exit status 3\n    second" {
		t.Error(err)
	}
	failed := errors.New("failed")
	if err := p.Await(t.Context(), "it", func() (bool, error) { return false, failed }); !errors.Is(err, failed) {
		t.Error(err)
	}
	p = script(t, dir, "echo third"+forever)
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	if err := p.Await(ctx, "it", func() (bool, error) { return false, nil }); !errors.Is(err, context.DeadlineExceeded) {
		t.Error(err)
	}
}

// parentVar makes the test binary the parent of a child that writes its id to the log of that name.
const parentVar = "SPAWN_TEST_PARENT"

func TestMain(m *testing.M) {
	if log := os.Getenv(parentVar); log != "" {
		p, err := spawn.Start("child", log, exec.Command("sh", "-c", "echo pid $$ ready"+forever))
		if err != nil {
			panic(err)
		}
		p.Wait()
	}
	os.Exit(m.Run()) //nolint:forbidigo // that is how TestMain ends
}

// TestNoOrphans: a child is gone soon after its parent was killed, and Running tells when.
func TestNoOrphans(t *testing.T) {
	dir := t.TempDir()
	log := filepath.Join(dir, "child")
	if running, err := spawn.Running(log); running || err != nil {
		t.Errorf("without a log: %v, %v", running, err)
	}
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), parentVar+"="+log)
	parent, err := spawn.Start("parent", filepath.Join(dir, "parent"), cmd)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = parent.Kill() })
	var pid int
	err = parent.Await(t.Context(), "the child", func() (bool, error) {
		b, err := os.ReadFile(log)
		if errors.Is(err, os.ErrNotExist) || !strings.HasSuffix(string(b), "ready\n") {
			return false, nil
		}
		pid, _ = strconv.Atoi(strings.Fields(string(b))[1])
		return true, err
	})
	if err != nil {
		t.Fatal(err)
	}
	if running, err := spawn.Running(log); !running || err != nil {
		t.Errorf("while it runs: %v, %v", running, err)
	}
	if err := parent.Kill(); err != nil {
		t.Error(err)
	}
	for running := true; running; {
		if running, err = spawn.Running(log); err != nil || !backoff.Sleep(t.Context(), time.Millisecond) {
			t.Fatalf("process %d outlives its parent: %v", pid, err)
		}
	}
}
