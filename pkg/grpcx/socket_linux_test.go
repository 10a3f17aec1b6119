//go:build !portable

package grpcx

import (
	"errors"
	"io"
	"net"
	"os"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tandemlog/tandem/pkg/testkit"
)

// The client reads nothing, so the write ends at its deadline. A filter that drops every packet makes it vanish.
func TestTCPTellsAVanishedClientFromOneThatReadsNothing(t *testing.T) {
	t.Parallel()
	for _, vanishes := range []bool{false, true} {
		ln, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
		testkit.Must(t, err)
		client, err := new(net.Dialer).DialContext(t.Context(), "tcp", ln.Addr().String())
		testkit.Must(t, err)
		server, err := ln.Accept()
		testkit.Must(t, err)
		t.Cleanup(func() { testkit.Must(t, errors.Join(client.Close(), server.Close(), ln.Close())) })
		testkit.Must(t, Socket(server).Control(func(fd uintptr) { // as gRPC does
			testkit.Must(t, unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, 100))
		}))
		clearUserTimeout(Socket(server))
		if vanishes {
			dropAll := &unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
			testkit.Must(t, Socket(client).Control(func(fd uintptr) {
				testkit.Must(t, unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, dropAll))
			}))
		}
		testkit.Must(t, server.SetWriteDeadline(time.Now().Add(1500*time.Millisecond)))
		for err == nil {
			_, err = server.Write(make([]byte, 1<<20))
		}
		if got := unansweredTime(server); !errors.Is(err, os.ErrDeadlineExceeded) || (got > 0) != vanishes {
			t.Errorf("vanishes %v: unanswered for %v, and the write ends with %v", vanishes, got, err)
		}
	}
}

func TestASocketShowsABacklogAndWhatItsPeerHasTaken(t *testing.T) {
	t.Parallel()
	const sent = 3 * askSocketEvery
	ln, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	testkit.Must(t, err)
	client, err := new(net.Dialer).DialContext(t.Context(), "tcp", ln.Addr().String())
	testkit.Must(t, err)
	server, err := ln.Accept()
	testkit.Must(t, err)
	t.Cleanup(func() { testkit.Must(t, errors.Join(client.Close(), server.Close(), ln.Close())) })
	before := Acknowledged(client)
	_, err = client.Write(make([]byte, sent))
	testkit.Must(t, err)
	for deadline := time.Now().Add(time.Minute); Acknowledged(client) < before+sent; runtime.Gosched() {
		if time.Now().After(deadline) {
			t.Fatalf("%d bytes are acknowledged", Acknowledged(client)-before)
		}
	}
	var b backlog
	for _, isBehind := range []bool{true, true, false} {
		_, err := io.ReadFull(server, make([]byte, askSocketEvery))
		if b.noteRead(Socket(server), askSocketEvery); err != nil || b.since.Load().IsZero() == isBehind {
			t.Errorf("with %d unread bytes, the backlog has lasted for %v: %v", unreadAtSocket(Socket(server)), b.age(), err)
		}
	}
}
