package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/clienttest"
)

// TestPutOutlastsARestart: the master is away for longer than a second, then not writable, then writable.
func TestPutOutlastsARestart(t *testing.T) {
	for _, how := range []string{"--stream", "--resend", "--number"} {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			s := clienttest.Start(t, clienttest.Options{})
			s.Stop()
			out, errOut, wait := beginCtl(t.Context(), s.Addr(), "put", "--topic", "t", how, "x")
			errOut.waitFor(t, "connection refused; trying again for 10s in all (--timeout)\n")
			s.SetMaster(false, "")
			s.Restart()
			errOut.waitFor(t, "no node takes sends: "+s.Addr()+" is a slave; trying again")
			s.SetMaster(true, "")
			if code := wait(); code != exitOK || !strings.Contains(out.String(), "PUT_OK") {
				t.Errorf("exit code %d, %s\n%s", code, out, errOut)
			}
		})
	}
}

func TestPutGivesUpAtItsTimeout(t *testing.T) {
	s := clienttest.Start(t, clienttest.Options{})
	s.Stop()
	began := time.Now()
	r := ctl(t, s.Addr(), "", "put", "--topic", "t", "--timeout", "1500ms", "--stream", "x")
	if took := time.Since(began); r.code != exitFailed || took < 1200*time.Millisecond || !strings.Contains(r.err, "connection refused") {
		t.Errorf("after %v: %+v", took, r)
	}
}

func TestPutAsksForMoreSlavesThanThereAre(t *testing.T) {
	for _, tc := range []struct {
		slaves int
		acks   string
		want   string
	}{
		{2, "9", "; 2 slaves are connected to the master so far, --acks asks for 9\n"},
		{0, "9", "; no slave is connected to the master so far, --acks asks for 9\n"},
		{1, "-1", "; 1 slave is connected to the master so far, ha.required asks for 3\n"},
		{9, "9", "too few slaves are in sync\n"},
	} {
		s := clienttest.Start(t, clienttest.Options{})
		s.OnPut(func(*client.Message) (storagev1.PutStatus, error) { return client.StatusSlaveNotAvailable, nil })
		s.OnStatus(func(st *storagev1.StatusResponse) {
			st.Slaves, st.RequiredAcks = make([]*storagev1.SlaveStatus, tc.slaves), 3
			for i := range st.GetSlaves() {
				st.Slaves[i] = &storagev1.SlaveStatus{NodeId: int64(i)}
			}
		})
		r := ctl(t, s.Addr(), "", "put", "--topic", "t", "--acks", tc.acks, "x")
		if r.code != exitFailed || !strings.Contains(r.err, tc.want) || strings.Contains(r.err, "which slave is missing") == (tc.slaves < 9) {
			t.Errorf("%+v: %s", tc, r.err)
		}
	}
}

// TestPutEndsWhileItWaitsForInput: one Ctrl-C is enough.
func TestPutEndsWhileItWaitsForInput(t *testing.T) {
	for _, args := range [][]string{{}, {"-f", "-"}, {"-f", "-", "--stream"}, {"-f", "-", "--batch", "2"}} {
		s := clienttest.Start(t, clienttest.Options{})
		in, w := io.Pipe()
		out, errOut := newSyncBuffer(), newSyncBuffer()
		a := &app{in: in, out: out, errOut: errOut, env: func(name string) string {
			return map[string]string{addrVar: s.Addr()}[name]
		}}
		ctx, cancel := context.WithCancel(t.Context())
		code := make(chan int, 1)
		go func() { code <- a.run(ctx, append([]string{"put", "--topic", "t"}, args...)) }()
		if _, err := fmt.Fprintln(w, "first"); err != nil { // read by now
			t.Fatal(err)
		}
		cancel()
		if c := <-code; c != exitFailed || !strings.Contains(errOut.String(), "interrupted") {
			t.Errorf("%v: exit code %d\n%s", args, c, errOut)
		}
		w.Close()
	}
}

func TestQueuesShortensTopics(t *testing.T) {
	s := clienttest.Start(t, clienttest.Options{})
	long := strings.Repeat("topic", 38)
	for _, topic := range []string{"a", long} {
		if r := ctl(t, s.Addr(), "", "put", "--topic", topic, "x"); r.code != exitOK {
			t.Fatal(r)
		}
	}
	for line := range strings.Lines(ctl(t, s.Addr(), "", "queues", "--wide=false").out) {
		if n := len([]rune(line)); n > 80 {
			t.Errorf("a row of %d characters: %s", n, line)
		}
	}
	for _, args := range [][]string{{}, {"--wide"}, {"-o", "json"}} { // there is no terminal
		if r := ctl(t, s.Addr(), "", append([]string{"queues"}, args...)...); !strings.Contains(r.out, long) {
			t.Errorf("%v: %s", args, r.out)
		}
	}
}

func TestVersionOfTheBuild(t *testing.T) {
	for line, want := range map[string]string{
		"--version": "tandemctl v9.8.7\n", "version": "tandemctl v9.8.7\n", "version -o json": `{"version":"v9.8.7"}` + "\n",
	} {
		var out strings.Builder
		a := &app{out: &out, env: func(string) string { return "" }, version: "v9.8.7"}
		if a.run(t.Context(), strings.Fields(line)) != exitOK || out.String() != want {
			t.Errorf("%s: %s", line, &out)
		}
	}
	if r := ctl(t, "", "", "--version"); strings.Contains(r.out, "(") {
		t.Errorf("%+v", r)
	}
}

// TestPutToARawPort: what hangs up before it speaks gRPC is no storage; it is not tried for all of the time.
func TestPutToARawPort(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	go func() {
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			_, _ = io.ReadFull(conn, make([]byte, 8)) // as a storage's raw port reads what it takes for an offset
			_ = conn.Close()
		}
	}()
	for _, how := range []string{"--stream", "--resend", "--number"} {
		r := ctl(t, ln.Addr().String(), "", "put", "--topic", "t", "--timeout", "10m", how, "x") // the test would time out
		said := strings.Join(strings.Fields(r.err), " ")                                         // lines are broken anywhere
		if r.code != exitFailed || !strings.Contains(said, "raw port") || strings.Contains(said, "trying again") || strings.Contains(said, "is a storage running there") {
			t.Errorf("%s: %+v", how, r)
		}
	}
}

// The id of a trace goes to stderr, once, and the table stays as it was released.
func TestPutNamesItsTrace(t *testing.T) {
	s := clienttest.Start(t, clienttest.Options{})
	plain := ctl(t, s.Addr(), "", "put", "-t", "t", "--count", "2", "x")
	traced := ctl(t, s.Addr(), "", "put", "-t", "u", "--count", "2", "--queue", "0", "--trace", "x")
	parent := s.Stored("u", 0)[1].GetMessage().GetProperties()["traceparent"] // It joins the first message's trace.
	if len(parent) != 55 || !strings.HasSuffix(parent, "-01") || traced.err != "trace "+parent[3:35]+"\n" {
		t.Errorf("the message has the traceparent %q; stderr: %q", parent, traced.err)
	}
	if plain.err != "" || len(strings.Fields(plain.out)) != len(strings.Fields(traced.out)) {
		t.Errorf("without a trace:\n%s%s\nwith one:\n%s", plain.out, plain.err, traced.out)
	}
}

func TestPutShowsARepeat(t *testing.T) {
	const note = "duplicate: not stored again; the row shows its first copy, at offset 7\n"
	for _, tc := range []struct {
		output   string
		quiet    bool
		out, err string
	}{
		{"table", false, ", 2 PUT_OK, 1 duplicate not stored again\n", note},
		{"table", true, ", 2 PUT_OK, 1 duplicate not stored again\n", ""},
		{"json", false, `"repeat":true`, ""},
	} {
		var out, errOut strings.Builder
		a := &app{output: tc.output, out: &out, errOut: &errOut}
		sum := &tally{a: a, quiet: tc.quiet, counts: map[client.Status]int{}}
		err := errors.Join(sum.add(&client.Result{Status: client.StatusOK, Offset: 7}),
			sum.add(&client.Result{Status: client.StatusOK, Offset: 7, Repeat: new(true)}), sum.end(nil))
		if err != nil || !strings.Contains(out.String(), tc.out) || strings.Count(out.String(), "repeat")+strings.Count(out.String(), "duplicate") != 1 ||

			errOut.String() != tc.err {
			t.Errorf("%+v: %v\n%s%s", tc, err, &out, &errOut)
		}
	}
}
