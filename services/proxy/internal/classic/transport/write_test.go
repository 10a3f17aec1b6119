package transport

import (
	"bytes"
	"io"
	"log/slog"
	"net"
	"testing"

	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/services/proxy/internal/overload"
)

func testServer() *Server {
	return NewServer(Options{Answers: overload.NewAnswers(64<<20, new(overload.Limits), slog.New(slog.DiscardHandler))})
}

func TestFlushDoesNotWaitForAClientThatDoesNotRead(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	client, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	nc, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	want := bytes.Repeat([]byte("eleven byte"), 1<<20)
	c := testServer().NewConn(nc, nil)
	c.queuedChunks = []writeChunk{{frames: want[:5]}, {frames: want[5:]}}
	c.addUnsentBytes(len(want))
	c.FlushNonBlocking()
	got := make([]byte, len(want))
	if _, err := io.ReadFull(client, got); err != nil || !bytes.Equal(got, want) {
		t.Fatalf("the client has read other bytes: %v", err)
	}
	if c.awaitCondition(nil, func() bool { return !c.writing }); c.Answers.Unwritten() != 0 {
		t.Errorf("the connection still holds %d bytes", c.Answers.Unwritten())
	}
}

func TestOneWaySendsAreReadToTheEndAfterAnAnswerHasFailed(t *testing.T) {
	for _, mayBeOneWay := range []bool{false, true} {
		nc, client := net.Pipe()
		c := testServer().NewConn(nc, nil)
		header := new(frame.Command)
		c.NewReader().BeginRequest(&Frame{Command: header}, Traits{IsSend: true, MayBeOneWay: mayBeOneWay})
		client.Close()
		c.QueueFrame(header, nil)
		if c.write(); c.IsClosed() == mayBeOneWay {
			t.Errorf("a send may be one-way: %t; the connection is closed: %t", mayBeOneWay, c.IsClosed())
		}
	}
}
