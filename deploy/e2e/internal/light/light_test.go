package light

import (
	"encoding/binary"
	"errors"
	"io"
	"math"
	"net"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
)

// broker returns a connection to a server that answers each request with a code. At codeLost it hangs up.
func broker(t *testing.T, answer func(h *frame.Command, body []byte) int32) *Conn {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	serve := func(conn net.Conn) {
		defer conn.Close()
		for {
			h, size, err := remoting.ReadHeader(conn, frame.DefaultMaxFrame)
			body := make([]byte, size)
			if err == nil {
				_, err = io.ReadFull(conn, body)
			}
			if err != nil {
				return
			}
			code := answer(h, body)
			if code == codeLost {
				return
			}
			conn.Write(frame.Append(nil, &frame.Command{Code: code, Opaque: h.Opaque, Flag: frame.FlagResponse}, 0))
		}
	}
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			serve(conn)
		}
	}()
	return NewConn(t.Context(), l.Addr().String())
}

func producer(conn *Conn, body int) *Producer {
	return &Producer{Conns: []*Conn{conn}, Topics: []string{"a", "b"}, Queues: 2, Body: body, Timeout: time.Minute}
}

func TestFloodCountsOnlyConfirmedSends(t *testing.T) {
	for _, size := range []int{8, largeBody} {
		p := producer(broker(t, func(h *frame.Command, body []byte) int32 {
			if len(body) != size {
				t.Errorf("a body has %d bytes, not %d", len(body), size)
			}
			if h.Field("b") == "b" && h.Field("e") == "1" {
				return 14
			}
			return codeOK
		}), size)
		p.Flood(t.Context(), 4, 8, time.Minute)
		if c := p.Take(); c.Good != 6 || c.Failed != 2 || !strings.HasPrefix(c.FirstError.Error(), "code 14") {
			t.Errorf("bodies of %d bytes: %+v", size, c)
		}
	}
}

func TestALostConnectionFailsItsSendAndIsMadeAnew(t *testing.T) {
	p := producer(broker(t, func(h *frame.Command, _ []byte) int32 {
		if h.Field("b") == "a" {
			return codeLost
		}
		return codeOK
	}), 8)
	p.Flood(t.Context(), 1, 2, time.Minute)
	if c := p.Take(); c.Good != 1 || c.Failed != 1 || !strings.Contains(c.FirstError.Error(), "connection has ended") {
		t.Errorf("%+v", c)
	}
}

func TestALateAnswerIsAFailure(t *testing.T) {
	p := producer(broker(t, func(*frame.Command, []byte) int32 { return codeOK }), 8)
	p.Timeout = -1
	answered := make(chan bool)
	p.send(nil, 0, func(failed bool) { answered <- failed })
	if failed, c := <-answered, p.Take(); !failed || c.Good != 0 || !errors.Is(c.FirstError, errLate) {
		t.Errorf("%+v", c)
	}
}

func TestSendsBeyondTheBoundAreHeldBack(t *testing.T) {
	p := producer(broker(t, func(*frame.Command, []byte) int32 {
		<-t.Context().Done()
		return codeLost
	}), 8)
	for range 5 {
		p.send(nil, 2, func(bool) {})
	}
	if c := p.Take(); p.Begun() != 5 || c.Failed != 3 || !errors.Is(c.FirstError, errHeldBack) {
		t.Errorf("%d begun: %+v", p.Begun(), c)
	}
}

func FuzzStampOf(f *testing.F) {
	f.Add(append(binary.BigEndian.AppendUint32(nil, 100), make([]byte, 96)...))
	f.Add(append(binary.BigEndian.AppendUint32(nil, math.MaxUint32), make([]byte, 96)...))
	f.Add(make([]byte, 100))
	f.Fuzz(func(t *testing.T, records []byte) {
		if _, size, ok := stampOf(records); ok && (size <= 0 || size > len(records)) {
			t.Errorf("a record of %d bytes in %d", size, len(records))
		}
	})
}

func parts(code v2.Code, messages int) (data []byte) {
	all := []*v2.ReceiveMessageResponse{{Content: &v2.ReceiveMessageResponse_Status{Status: &v2.Status{Code: code}}}}
	for range messages {
		all = append(all, &v2.ReceiveMessageResponse{Content: &v2.ReceiveMessageResponse_Message{Message: &v2.Message{}}})
	}
	for _, part := range all {
		b, _ := proto.Marshal(part)
		data = append(binary.BigEndian.AppendUint32(append(data, 0), uint32(len(b))), b...)
	}
	return data
}

func TestOutcomeOfAReceive(t *testing.T) {
	for _, tc := range []struct {
		data     []byte
		messages int
		failure  string
	}{
		{parts(v2.Code_OK, 2), 2, ""},
		{parts(v2.Code_MESSAGE_NOT_FOUND, 0), 0, ""},
		{parts(v2.Code_TOO_MANY_REQUESTS, 0), 0, "TOO_MANY_REQUESTS"},
		{nil, 0, "without a status"},
		{parts(v2.Code_OK, 0)[:6], 0, "broken"},
	} {
		messages, _, err := outcome(tc.data)
		if messages != tc.messages || (err == nil) != (tc.failure == "") ||
			err != nil && !strings.Contains(err.Error(), tc.failure) {
			t.Errorf("%x: %d messages, %v", tc.data, messages, err)
		}
	}
}

func FuzzOutcome(f *testing.F) {
	f.Add(parts(v2.Code_OK, 1))
	f.Fuzz(func(t *testing.T, data []byte) {
		if _, code, err := outcome(data); err == nil && code != v2.Code_OK && code != v2.Code_MESSAGE_NOT_FOUND {
			t.Errorf("%v is no failure", code)
		}
	})
}

func TestOnlyTheSignedSendIsRefusedForItsQuota(t *testing.T) {
	for account, want := range map[Account]error{{}: nil, {"noisy", "secret"}: ErrBusy} {
		conn := broker(t, func(h *frame.Command, _ []byte) int32 {
			if h.Field("AccessKey") == "noisy" && h.Field("Signature") != "" {
				return codeBusy
			}
			return codeOK
		})
		conn.Account = account
		if err := producer(conn, 8).Send(); !errors.Is(err, want) {
			t.Errorf("a send of the account %q gives %v, want %v", account.Name, err, want)
		}
	}
}
