package app

import (
	"context"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/durationpb"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/testkit"
)

// holder is a consumer behind a relay, and a proxy whose topic has one message.
type holder struct {
	*rig
	direct *rig // the same client on another connection
	conn   *grpc.ClientConn
	link   *testkit.Proxy
}

func newHolder(t *testing.T, size int) *holder {
	r := newRig(t, "NORMAL")
	h := &holder{rig: new(*r), direct: r, link: testkit.NewProxy(t, r.cfg.Listen)}
	var err error
	h.conn, err = grpc.NewClient(h.link.Addr(), grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithStaticStreamWindowSize(64<<10))
	r.must(err)
	t.Cleanup(func() { _ = h.conn.Close() })
	h.MessagingServiceClient = v2.NewMessagingServiceClient(h.conn)
	r.send(r.message(strings.Repeat("x", size), nil))
	return h
}

func (h *holder) receiving(push bool) *request {
	queue := &v2.MessageQueue{Topic: h.name, Broker: &v2.Broker{Name: "broker-a"}}
	return &request{MessageQueue: queue, AutoRenew: push, LongPollingTimeout: durationpb.New(time.Second)}
}

func (r *rig) beatAsPushConsumer() {
	r.expect(v2.Code_OK)(r.Heartbeat(r.ctx(), &v2.HeartbeatRequest{Group: r.name, ClientType: v2.ClientType_PUSH_CONSUMER}))
}

// takeAndAskAgain does what a push consumer does before it calls its listener.
func (h *holder) takeAndAskAgain() {
	h.beatAsPushConsumer()
	h.take(1, h.receiving(true))
	h.expect(v2.Code_MESSAGE_NOT_FOUND)(h.receive(h.receiving(true)))
}

// openStream opens the Telemetry stream, which stays open for the whole test.
func (h *holder) openStream() v2.MessagingService_TelemetryClient {
	ctx, cancel := context.WithCancel(context.WithoutCancel(h.ctx()))
	h.t.Cleanup(cancel)
	stream, _, err := greet(ctx, h, h.consumerSettings())
	h.must(err)
	return stream
}

// killRelayInTheAnswer lets the first kilobyte of an answer through.
func (h *holder) killRelayInTheAnswer(push bool) {
	h.openStream()
	h.link.CutAfter(testkit.Down, 1000)
	if got, err := h.receive(h.receiving(push)); err == nil {
		h.t.Fatalf("the answer has passed: %v", got)
	}
}

func (h *holder) stall() {
	h.link.Stall(testkit.Up)
	h.link.Stall(testkit.Down)
}

// holdings are what happens to a consumer and its message. play may return a check for the end.
var holdings = map[string]struct {
	beats, comesAgain bool // beats: its heartbeats go on, on another connection
	size              int
	play              func(h *holder) (atEnd func())
}{
	"a push consumer falls silent": {play: func(h *holder) func() { h.takeAndAskAgain(); h.stall(); return nil }},
	"a push consumer is killed": {comesAgain: true, play: func(h *holder) func() {
		h.takeAndAskAgain()
		h.link.Close()
		return nil
	}},
	"a job blocks a push consumer at once": {play: func(h *holder) func() {
		h.beatAsPushConsumer()
		h.take(1, h.receiving(true))
		h.stall()
		return nil
	}},
	"a job blocks a simple consumer": {play: func(h *holder) func() {
		stream := h.openStream()
		m := h.take(1, h.receiving(false))[0]
		h.stall()
		return func() {
			h.link.Resume(testkit.Up)
			h.link.Resume(testkit.Down)
			h.must(stream.Send(&v2.TelemetryCommand{Command: &v2.TelemetryCommand_Settings{Settings: h.consumerSettings()}}))
			_, err := stream.Recv()
			h.must(err)
			h.expect(v2.Code_OK)(h.ack(handleOf(m)))
		}
	}},
	"a relay closes after a simple consumer's call": {play: func(h *holder) func() {
		h.take(1, h.receiving(false))
		h.must(h.conn.Close())
		return nil
	}},
	"a relay closes after a push consumer's call": {beats: true, play: func(h *holder) func() {
		h.take(1, h.receiving(true))
		h.must(h.conn.Close())
		return nil
	}},
	"a relay is killed after the answer to a simple consumer": {play: func(h *holder) func() {
		h.openStream()
		h.take(1, h.receiving(false))
		h.link.Close()
		return nil
	}},
	"a relay is killed in the answer to a push consumer": {
		beats: true, comesAgain: true, size: 8 << 10, play: func(h *holder) func() { h.killRelayInTheAnswer(true); return nil },
	},
	"a relay is killed in a large answer to a simple consumer": {
		comesAgain: true, size: 80 << 10, play: func(h *holder) func() { h.killRelayInTheAnswer(false); return nil },
	},
}

// The scenes share one wait. A lease ends after 30 s without a heartbeat, and after 45 s if its answer is missed.
func TestWhoKeepsItsMessage(t *testing.T) {
	if testing.Short() {
		t.Skip("it waits for leases to end")
	}
	t.Parallel()
	holders, cameAgain := map[string]*holder{}, map[string]bool{}
	var checks []func()
	for name, c := range holdings {
		holders[name] = newHolder(t, max(c.size, 1))
	}
	for name, c := range holdings {
		if check := c.play(holders[name]); check != nil {
			checks = append(checks, check)
		}
	}
	for end, last := time.Now().Add(48*time.Second), false; !last; {
		last = time.Now().After(end)
		for name, c := range holdings {
			r := holders[name].direct
			if c.beats {
				r.beatAsPushConsumer()
			}
			got, err := r.receiveWith(r.as("other"), &request{LongPollingTimeout: durationpb.New(100 * time.Millisecond)})
			r.must(err)
			cameAgain[name] = cameAgain[name] || len(got.messages) > 0
		}
	}
	for name, c := range holdings {
		if cameAgain[name] != c.comesAgain {
			t.Errorf("%s: another member has got the message: %v, want %v", name, cameAgain[name], c.comesAgain)
		}
	}
	for _, check := range checks {
		check()
	}
}
