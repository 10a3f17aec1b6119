package transport

import (
	"bytes"
	"errors"
	"io"
	"net"
	"testing"
	"time"
)

func TestARefusedBodyIsPassedOverExactly(t *testing.T) {
	const size = 3*ChunkSize + 5
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() {
		if client, err := l.Accept(); err == nil {
			_, _ = client.Write(append(bytes.Repeat([]byte("x"), size), "next"...))
			_ = client.Close()
		}
	}()
	nc, err := new(net.Dialer).DialContext(t.Context(), "tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	c := testServer().NewConn(nc, nil)
	r := c.NewReader()
	r.open(func() {})
	defer r.socketReader.readTimeoutTimer.Stop()
	in := r.in
	_, err = in.Peek(1)
	err = errors.Join(err, r.skipBody(size))
	if rest, _ := io.ReadAll(in); err != nil || c.socket == nil || string(rest) != "next" {
		t.Errorf("%.20q remains, %v", rest, err)
	}
	if _, err := c.socket.discardInput(make([]byte, 1)); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("a body that ends early: %v", err)
	}
}

func TestAClockThatHasFallenBehindIsNoBacklog(t *testing.T) {
	r, now := new(Conn).NewReader(), time.Unix(1e9, 0)
	r.EstimateDelay(now.UnixMilli(), now)
	behind := now.Add(-time.Minute).UnixMilli()
	r.EstimateDelay(behind, now)
	r.AddDelay(time.Hour)
	if age := r.EstimateDelay(behind, now); age != 0 {
		t.Errorf("a send that has come at once has waited for %v", age)
	}
}
