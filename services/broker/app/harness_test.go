package app

import (
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/pkg/spawn"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/rightstest"
)

// childVar makes the test binary the broker itself.
const childVar = "BROKER_TEST_RUN_MAIN"

func TestMain(m *testing.M) {
	if os.Getenv(childVar) != "" {
		os.Exit(service.Main(Spec(""))) //nolint:forbidigo // it is the service now
	}
	os.Exit(m.Run()) //nolint:forbidigo // that is what TestMain does
}

func write(t testing.TB, name, text string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), name)
	testkit.Must(t, os.WriteFile(file, []byte(text), 0o600))
	return file
}

// loaded is a configuration as the machine mq-1 reads it.
type loaded struct {
	*Config
	notes string
	err   error
}

// load reads text as the file of that name; without a name there is no file. As an operator would, it adds a cluster
// key if the broker asks for one.
func load(t testing.TB, name, text string, sets ...string) loaded {
	t.Helper()
	l := loadAsGiven(t, name, text, sets...)
	if l.err != nil && strings.Contains(l.err.Error(), "need the cluster key") {
		return loadAsGiven(t, name, text, append(sets, "rights.keyFile="+rightstest.New(t).KeyFile)...)
	}
	return l
}

func loadAsGiven(t testing.TB, name, text string, sets ...string) loaded {
	t.Helper()
	if name != "" {
		name = write(t, name, text)
	}
	spec := Spec("")
	spec.Derive = func(c *Config, d service.Deriver) error {
		return c.derive(d, machine{name: "mq-1", addresses: []netip.Addr{netip.MustParseAddr("10.0.0.2")}, home: "/home/mq"})
	}
	c, notes, err := service.Load(spec, nil, name, sets...)
	return loaded{c, strings.Join(notes, "\n"), err}
}

// values returns the value of each key as text.
func values(t testing.TB, cfg any) map[string]string {
	t.Helper()
	lines, err := service.Keys("broker", cfg)
	testkit.Must(t, err)
	all := map[string]string{}
	for _, line := range lines {
		_, value, _ := strings.Cut(line[:strings.LastIndex(line, ", variable ")], " = ")
		all[strings.Fields(line)[1]] = value
	}
	return all
}

// has fails the test unless the configuration is valid, and has each key=value.
func (l loaded) has(t *testing.T, pairs ...string) {
	t.Helper()
	if l.err != nil {
		t.Fatal(l.err)
	}
	all := values(t, l.Config)
	for _, pair := range pairs {
		if key, want, _ := strings.Cut(pair, "="); all[key] != want {
			t.Errorf("%s is %q, want %q", key, all[key], want)
		}
	}
}

// refuses fails the test unless the first error is about key, and says so.
func (l loaded) refuses(t *testing.T, key, says string) {
	t.Helper()
	if e := errdefs.As(l.err); e == nil || e.Field != key || !strings.Contains(service.Explain(e), says) {
		t.Errorf("the error is %v, want one about %s that says %q", l.err, key, says)
	}
}

// freeNodes returns n entries for nodes, whose ports are free, that of the proxy aside.
func freeNodes(t *testing.T, n int) (entries []string) {
	t.Helper()
	ports := spawn.NewPorts()
	t.Cleanup(ports.Release)
	for range n {
		first, err := ports.Take(toConfigSync + 1)
		testkit.Must(t, err)
		entries = append(entries, spawn.Loopback(first))
	}
	return entries
}

// child is a broker in a process of its own.
type child struct {
	t        *testing.T
	cmd      *exec.Cmd
	log      *servicetest.Record
	endpoint string
}

// start starts a broker in dir. Its files are small, and its proxy has a port that no other test has.
func start(t *testing.T, dir string, args ...string) *child {
	t.Helper()
	c := &child{t: t, log: &servicetest.Record{}, endpoint: servicetest.FreeAddr(t)}
	c.cmd = servicetest.Command(childVar, append([]string{
		"-set", "proxy.listen=" + c.endpoint,
		"-set", "storage.mappedFileSizeCommitLog=8MiB", "-set", "storage.mappedFileSizeConsumeQueue=2000",
	}, args...)...)
	c.cmd.Dir, c.cmd.Stdout, c.cmd.Stderr = dir, c.log, c.log
	c.cmd.Env = append(c.cmd.Env, "GOMEMLIMIT=1GiB")
	servicetest.Fork(t, c.cmd)
	t.Cleanup(func() {
		if c.cmd.ProcessState == nil {
			c.kill()
		}
		if t.Failed() {
			t.Logf("log of %v:\n%s", args, c.log.Tail())
		}
	})
	return c
}

func (c *child) kill() { _ = servicetest.End(c.t, c.cmd, syscall.SIGKILL) }

// ready waits until the broker says where clients connect.
func (c *child) ready() *child {
	c.t.Helper()
	line := fmt.Sprintf(`msg="ready: RocketMQ's clients connect to this endpoint" endpoint=%s `, c.endpoint)
	testkit.Eventually(c.t, line, func() bool { return strings.Contains(c.log.String(), line) })
	return c
}

// fails waits for the end of a broker that must not start.
func (c *child) fails(code int, says string) {
	c.t.Helper()
	late := time.AfterFunc(testkit.Patience, func() { _ = c.cmd.Process.Kill() })
	defer late.Stop()
	if err := c.cmd.Wait(); c.cmd.ProcessState.ExitCode() != code || !strings.Contains(c.log.String(), says) {
		c.t.Errorf("it ends with %v, want exit code %d and %q", err, code, says)
	}
}
