package console

import (
	"bufio"
	"context"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// playground is a running `tandemctl playground --traces`.
type playground struct {
	t       *testing.T
	output  *bufio.Reader
	pipe    *os.File
	printed string
}

// startUntilCleanup starts a program, and interrupts it at the end of the test.
func startUntilCleanup(t *testing.T, cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	must(t, cmd.Start())
	t.Cleanup(func() {
		cmd.Process.Signal(os.Interrupt)
		defer time.AfterFunc(patience, func() { cmd.Process.Kill() }).Stop()
		if err := cmd.Wait(); err != nil {
			t.Errorf("%v ends with %v", cmd.Args, err)
		}
	})
}

// startPlayground starts a playground, and points the browser at its console.
func startPlayground(b *browser, args ...string) *playground {
	t := b.t
	args = append([]string{"playground", "--traces", "--any-ports", "--file-size=8388608", "--dir", t.TempDir()}, args...)
	cmd := tandemctl(context.WithoutCancel(t.Context()), args...)
	cmd.Env, cmd.Stderr = append(os.Environ(), "OTEL_SERVICE_NAME=of-another-program"), os.Stderr
	out, err := cmd.StdoutPipe()
	must(t, err)
	startUntilCleanup(t, cmd)
	p := &playground{t: t, output: bufio.NewReader(out), pipe: out.(*os.File)}
	b.base = p.find(`Traces: (\S+)/traces`)
	return p
}

// find waits until the playground has printed a pattern, and returns the pattern's group.
func (p *playground) find(pattern string) string {
	p.t.Helper()
	must(p.t, p.pipe.SetReadDeadline(time.Now().Add(patience)))
	for {
		if match := regexp.MustCompile(pattern).FindStringSubmatch(p.printed); match != nil {
			return match[1]
		}
		line, err := p.output.ReadString('\n')
		if p.printed += line; err != nil {
			p.t.Fatalf("waiting for %s: %v\n%s", pattern, err, p.printed)
		}
	}
}

// try runs the command that the playground suggests.
func (p *playground) try() { p.run(p.find("Run `(.*)`")) }

// run runs a command after the playground's export lines.
func (p *playground) run(command string) {
	p.t.Helper()
	script := append(regexp.MustCompile(`export .*`).FindAllString(p.printed, -1), command)
	if out, err := exec.CommandContext(p.t.Context(), "sh", "-c", strings.Join(script, "\n")).CombinedOutput(); err != nil {
		p.t.Fatalf("%q: %v\n%s", script, err, out)
	}
}

// restart kills a node, and runs the command with which the playground says to start it again.
func (p *playground) restart(node string) {
	pid, err := strconv.Atoi(p.find(`\n` + node + ` .* (\d+) +/`))
	must(p.t, err)
	must(p.t, syscall.Kill(pid, syscall.SIGKILL))
	startUntilCleanup(p.t, exec.Command("env", strings.Fields(p.find(`start it again: (.*)`))...))
}

// openTraceOfMessage goes from the message of the topic demo to its trace.
func (b *browser) openTraceOfMessage() (messageID string) {
	b.t.Helper()
	for late := time.Now().Add(patience); ; {
		if b.visit("/messages?topic=demo"); b.count("tbody a") > 0 || time.Now().After(late) {
			break
		}
	}
	b.follow("tbody a")
	messageID = b.text("h1 + p")
	b.follow("#trace")
	return messageID
}

func TestTraces(t *testing.T) {
	t.Parallel()
	tab := newBrowser(t, "")
	t.Run("services", func(t *testing.T) {
		b := tab.in(t)
		p := startPlayground(b)
		p.try()
		id := b.openTraceOfMessage()
		b.shows("#waterfall", "master tandem-storage", "slave append", "slave-1", "slave-2")
		b.shoot("trace")
		b.visit("/traces?q=" + id)
		b.shows("tbody", "Put")
		testWaterfall(b, p.find(`OTLP at (\S+)\.`))
	})
	t.Run("a broker that is started again", func(t *testing.T) {
		b := tab.in(t)
		p := startPlayground(b, "--broker", "--slaves=1")
		p.restart("slave-1")
		p.run(tandemctl(t.Context()).Path + " status --wait --timeout 1m")
		p.try()
		b.openTraceOfMessage()
		b.shows("#waterfall", "master tandem-storage", "slave-1 tandem-storage")
	})
	t.Run("a ledger with ACLs", func(t *testing.T) {
		b := tab.in(t)
		p := startPlayground(b, "--ledger", "--rights")
		p.try()
		b.visit("/traces?q=LedgerService/Append")
		b.awaitText("h1", "Log in")
		b.fill("[name=account]", "admin")
		b.fill("[name=secret]", p.find(`SECRET='?([^'\s]+)`))
		b.follow("main button")
		b.awaitText("tbody", "Append")
		b.follow("tbody a")
		b.shows("#waterfall", "tandem-ledger")
		b.shoot("trace-ledger")
	})
}
