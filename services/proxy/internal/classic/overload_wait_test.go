package classic

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/testkit"
)

// fullBroker returns a broker group whose queue has one send too many.
func fullBroker() *Broker {
	b := overloadServer().brokers[0]
	b.inFlightSends.count.Store(minInFlightLimit + 1)
	b.inFlightSends.lastLatency.Store(int64(time.Second))
	b.inFlightSends.lastStoredAt.Store(time.Now().UnixNano())
	return b
}

// offer decides on a new send of a connection, and returns how long that took.
func offer(c *conn) (time.Duration, error) {
	r, began := sendBornAt(time.Now(), 0), time.Now()
	r.conn, r.Fields["n"] = c, "a"
	err := c.admitSend(r, 1)
	return time.Since(began), err
}

func TestOneWaitForAFullQueueAdmitsTheSendsBehindIt(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		const wait = 100 * time.Millisecond
		b := fullBroker()
		c := &conn{server: b.server, brokerOfPort: b, sendBacklog: newSendBacklog()}
		time.AfterFunc(wait, func() { b.recordSendEnd(time.Now().Add(-time.Second), true) })
		for _, want := range []time.Duration{wait, 0, 0} {
			if took, err := offer(c); took != want || err != nil {
				t.Fatalf("%v after %v, want room after %v", err, took, want)
			}
			synctest.Wait()
			b.inFlightSends.count.Add(1)
		}
		c.sendBacklog.subtractIdleTime(2 * idleThreshold)
		time.AfterFunc(wait, func() { b.recordSendEnd(time.Now(), true) })
		for _, want := range []time.Duration{b.server.opts.ClientSendTimeout * 2 / 5, 0, 0} {
			if took, err := offer(c); took != want || !errors.Is(err, grpcx.ErrOverloaded) {
				t.Fatalf("%v after %v, want a refusal after %v", err, took, want)
			}
		}
		b.inFlightSends.count.Store(0)
		if took, err := offer(c); took != 0 || err != nil {
			t.Errorf("after the overload: %v after %v", err, took)
		}
	})
}

func TestAConnectionForSeveralBrokerGroupsJoinsNoWaitQueue(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		took, err := offer(&conn{server: fullBroker().server, sendBacklog: newSendBacklog()})
		if took != 0 || !errors.Is(err, grpcx.ErrOverloaded) {
			t.Errorf("%v after %v", err, took)
		}
	})
}

func TestARefusedBodyIsPassedOverExactly(t *testing.T) {
	const size = 3*ioChunkSize + 5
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
	c := &conn{netConn: nc, socket: socketOf(nc)}
	c.socketReader = socketReader{conn: c, readTimeoutTimer: time.NewTimer(time.Hour)}
	in := bufio.NewReaderSize(&c.socketReader, readBuffer)
	_, err = in.Peek(1)
	err = errors.Join(err, c.skipBody(in, size))
	if rest, _ := io.ReadAll(in); err != nil || c.socket == nil || string(rest) != "next" {
		t.Errorf("%.20q remains, %v", rest, err)
	}
	if _, err := c.socket.discardInput(make([]byte, 1)); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("a body that ends early: %v", err)
	}
}

func TestTheQueueHasRoomForWhatWasStoredLately(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		b := overloadServer().brokers[0]
		for _, step := range []struct{ stored, room int64 }{{0, 1024}, {3000, 3000}, {2000, 5000}, {1, 2001}, {1, 1024}} {
			for range step.stored {
				b.recordSendEnd(time.Now(), true)
			}
			for _, length := range []int64{step.room, step.room + 1} {
				if b.inFlightSends.count.Store(length); b.hasRoomForSends() != (length == step.room) {
					t.Errorf("%+v: room beside %d sends: %v", step, length, b.hasRoomForSends())
				}
			}
			<-time.After(time.Duration(b.server.slowSendThresholdNs()))
		}
	})
}

func TestNoSendIsRefusedWhileTheStorageStandsStill(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		b := fullBroker()
		for _, want := range []time.Duration{b.server.admissionTimeout(), 0} {
			if took, err := offer(&conn{server: b.server, brokerOfPort: b, sendBacklog: newSendBacklog()}); took != want || err != nil {
				t.Errorf("%v after %v, want an admission after %v", err, took, want)
			}
		}
	})
}
