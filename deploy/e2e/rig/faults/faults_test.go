package faults

import (
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/spawn"
)

const patience = 20 * time.Second

// rig is a link before a target that the test speaks for.
type rig struct {
	t      *testing.T
	link   *Link
	target net.Listener
}

func newRig(t *testing.T) *rig {
	t.Helper()
	target, err := net.Listen("tcp", spawn.Loopback(0))
	if err != nil {
		t.Fatal(err)
	}
	link, err := NewLink(0, target.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	var served sync.WaitGroup
	served.Go(link.Run)
	t.Cleanup(func() { link.Close(); served.Wait(); _ = target.Close() })
	return &rig{t, link, target}
}

// pair is a connection through the link, and its other end.
func (r *rig) pair() (near, far net.Conn) {
	r.t.Helper()
	near = r.dial()
	far, err := r.target.Accept()
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { _ = far.Close() })
	return near, far
}

func (r *rig) dial() net.Conn {
	r.t.Helper()
	c, err := net.Dial("tcp", r.link.Addr())
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { _ = c.Close() })
	return c
}

func send(t *testing.T, to net.Conn, s string) {
	t.Helper()
	if _, err := io.WriteString(to, s); err != nil {
		t.Fatal(err)
	}
}

func receive(t *testing.T, from net.Conn, want string) {
	t.Helper()
	within(t, from, patience)
	b := make([]byte, len(want))
	if _, err := io.ReadFull(from, b); err != nil || string(b) != want {
		t.Fatalf("%q, %v, want %q", b, err, want)
	}
}

func hearsNothing(t *testing.T, from net.Conn) {
	t.Helper()
	within(t, from, 50*time.Millisecond)
	if n, err := from.Read(make([]byte, 1)); n > 0 || !os.IsTimeout(err) {
		t.Fatalf("%d bytes, %v", n, err)
	}
}

// ends reads to the end and returns what came before it.
func ends(t *testing.T, c net.Conn) string {
	t.Helper()
	within(t, c, patience)
	b, err := io.ReadAll(c)
	if os.IsTimeout(err) {
		t.Fatal("the connection lives")
	}
	return string(b)
}

func within(t *testing.T, c net.Conn, d time.Duration) {
	t.Helper()
	if err := c.SetReadDeadline(time.Now().Add(d)); err != nil {
		t.Fatal(err)
	}
}

func TestLinkHoldsOneWay(t *testing.T) {
	r := newRig(t)
	near, far := r.pair()
	send(t, near, "a")
	receive(t, far, "a")
	r.link.Hold(Up)
	send(t, near, "b")
	hearsNothing(t, far)
	send(t, far, "c")
	receive(t, near, "c")
	r.link.Heal()
	receive(t, far, "b")
	r.link.Hold(Down)
	send(t, far, "d")
	send(t, near, "e")
	receive(t, far, "e")
	hearsNothing(t, near)
	r.link.Hold(Up, Down)
	send(t, near, "f")
	hearsNothing(t, far)
	r.link.Heal()
	receive(t, near, "d")
	receive(t, far, "f")
}

func TestLinkCuts(t *testing.T) {
	r := newRig(t)
	near, far := r.pair()
	send(t, near, "up")
	receive(t, far, "up")
	r.link.Cut()
	if ends(t, near) != "" || ends(t, far) != "" || ends(t, r.dial()) != "" {
		t.Error("bytes after a cut")
	}
	r.link.Heal()
	near, far = r.pair()
	send(t, far, "down")
	receive(t, near, "down")
}

func TestLinkTears(t *testing.T) {
	r := newRig(t)
	near, far := r.pair()
	r.link.CutAfter(Down, 3)
	send(t, near, "upwards it does not count")
	receive(t, far, "upwards it does not count")
	send(t, far, "down")
	if got := ends(t, near); got != "dow" {
		t.Errorf("%q", got)
	}
}

func TestLinkDelays(t *testing.T) {
	r := newRig(t)
	near, far := r.pair()
	const delay = 40 * time.Millisecond
	r.link.Slow(delay)
	began := time.Now()
	send(t, near, "up")
	receive(t, far, "up")
	if d := time.Since(began); d < delay {
		t.Errorf("arrived after %v", d)
	}
}

// script makes a program of it and a Process of that.
func script(t *testing.T, text string) *Process {
	t.Helper()
	dir := t.TempDir()
	bin := filepath.Join(dir, "program")
	if err := os.WriteFile(bin, []byte("#!/bin/sh\n"+text), 0o700); err != nil {
		t.Fatal(err)
	}
	p := &Process{Name: "n0", Bin: bin, Settings: []string{"a=b"}, Log: filepath.Join(dir, "log")}
	t.Cleanup(p.Kill)
	return p
}

// await waits for the line that a program writes when it runs.
func await(t *testing.T, p *Process, want string) {
	t.Helper()
	if err := p.run.Printed(t.Context(), want+"\n"); err != nil {
		t.Fatal(err)
	}
}

func TestProcess(t *testing.T) {
	p := script(t, "trap 'exit 0' TERM\necho started $4\nwhile :; do sleep 0.01; done\n")
	for range 2 { // the second one is there already
		if err := p.Start(); err != nil {
			t.Fatal(err)
		}
	}
	await(t, p, "started a=b")
	if err := p.Terminate(patience); err != nil {
		t.Error(err)
	}
	if err := p.Start(); err != nil {
		t.Fatal(err)
	}
	p.Freeze(true)
	p.Kill()
	if err := p.Terminate(patience); err != nil { // it is gone
		t.Error(err)
	}
	if err := p.Death(); err != nil {
		t.Errorf("a death that was asked for: %v", err)
	}
}

func TestProcessThatEndsByItself(t *testing.T) {
	p := script(t, "echo last words\nexit 3\n")
	p.Excuse(true)
	end := func() {
		t.Helper()
		if err := p.Start(); err != nil {
			t.Fatal(err)
		}
		for runs := true; runs; time.Sleep(time.Millisecond) {
			p.mu.Lock()
			runs = p.run != nil
			p.mu.Unlock()
		}
	}
	end()
	if err := p.Death(); err != nil {
		t.Errorf("excused: %v", err)
	}
	p.Excuse(false)
	end()
	if err := p.Death(); err == nil || !strings.Contains(err.Error(), "n0 ended by itself (exit status 3)") || !strings.Contains(err.Error(), p.Log) {
		t.Errorf("%v", err)
	}
	stubborn := script(t, "trap 'exit 7' TERM\necho started\nwhile :; do sleep 0.01; done\n")
	if err := stubborn.Start(); err != nil {
		t.Fatal(err)
	}
	await(t, stubborn, "started")
	if err := stubborn.Terminate(patience); err == nil || !strings.Contains(err.Error(), "exit status 7") {
		t.Errorf("%v", err)
	}
}

func TestTranslateChangesOnlyWhatComesDown(t *testing.T) {
	r := newRig(t)
	r.link.Translate("host:1", "link:2")
	near, far := r.pair()
	send(t, near, "is it host:1?")
	receive(t, far, "is it host:1?")
	send(t, far, "dial host:1 now")
	receive(t, near, "dial link:2 now")
}

func TestTapSeesWhatGoesUpAndMayEndEarly(t *testing.T) {
	r, seen := newRig(t), make(chan string, 1)
	r.link.Tap(func(up io.Reader) {
		b, _ := io.ReadAll(io.LimitReader(up, 5))
		seen <- string(b)
	})
	near, far := r.pair()
	send(t, far, "down")
	receive(t, near, "down")
	send(t, near, "first and second")
	receive(t, far, "first and second")
	if got := <-seen; got != "first" {
		t.Errorf("the tap has seen %q", got)
	}
}
