package app

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/testkit"
)

// TestASlowLinkGetsSmallerAnswers: the client reads nothing until its deadline, and its window is small.
func TestASlowLinkGetsSmallerAnswers(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	conn, err := grpc.NewClient(r.cfg.Listen, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithStaticStreamWindowSize(64<<10))
	r.must(err)
	defer conn.Close()
	r.MessagingServiceClient = v2.NewMessagingServiceClient(conn)
	telemetry, settings, err := greet(r.ctx(), r, r.consumerSettings())
	r.must(err)
	for range 8 {
		r.send(r.message(strings.Repeat("x", 250_000), nil))
	}
	ctx, cancel := context.WithTimeout(r.ctx(), 3*time.Second)
	defer cancel()
	req := &request{Group: r.name, MessageQueue: &v2.MessageQueue{Topic: r.name}, AutoRenew: true}
	_, err = r.ReceiveMessage(ctx, req)
	r.must(err)

	longer, err := telemetry.Recv()
	r.must(err)
	before, after := settings.GetSubscription().GetLongPollingTimeout().AsDuration(),
		longer.GetSettings().GetSubscription().GetLongPollingTimeout().AsDuration()
	if after != 2*before {
		t.Errorf("the polling time went from %v to %v", before, after)
	}
	for range 8 {
		if m := r.take(1, req)[0]; m.GetSystemProperties().GetDeliveryAttempt() != 1 {
			t.Errorf("an answer that did not get through is counted: %v", m.GetSystemProperties())
		}
	}
}

// TestAnAnswerThatIsLateInTheBuffers: the proxy has written all of it in time, and the client repeats no attempt id.
func TestAnAnswerThatIsLateInTheBuffers(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	link := testkit.NewProxy(t, r.cfg.Listen)
	conn, err := grpc.NewClient(link.Addr(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	r.must(err)
	defer conn.Close()
	r.MessagingServiceClient = v2.NewMessagingServiceClient(conn)
	telemetry, settings, err := greet(r.ctx(), r, r.consumerSettings())
	r.must(err)
	r.send(r.message(strings.Repeat("x", 32<<10), nil))

	link.Stall(testkit.Down)
	ctx, cancel := context.WithTimeout(r.ctx(), 3*time.Second)
	defer cancel()
	req := &request{Group: r.name, MessageQueue: &v2.MessageQueue{Topic: r.name}, AutoRenew: true}
	if _, err := r.receiveWith(ctx, req); status.Code(err) != codes.DeadlineExceeded {
		t.Fatalf("an answer has passed the stalled link: %v", err)
	}
	link.Resume(testkit.Down)

	longer, err := telemetry.Recv()
	r.must(err)
	before, after := settings.GetSubscription().GetLongPollingTimeout().AsDuration(),
		longer.GetSettings().GetSubscription().GetLongPollingTimeout().AsDuration()
	if after != 2*before {
		t.Errorf("the polling time went from %v to %v", before, after)
	}
}

func TestAcceptedConnectionsLimitWhatIsUnsent(t *testing.T) {
	t.Parallel()
	ln, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	testkit.Must(t, err)
	defer ln.Close()
	client, err := new(net.Dialer).DialContext(t.Context(), "tcp", ln.Addr().String())
	testkit.Must(t, err)
	defer client.Close()
	conn, err := limitUnsent{ln}.Accept()
	testkit.Must(t, err)
	defer conn.Close()
	raw, err := conn.(*net.TCPConn).SyscallConn()
	testkit.Must(t, err)
	testkit.Must(t, raw.Control(func(fd uintptr) {
		if got, err := unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT); got != maxUnsent {
			t.Errorf("the limit is %d, %v", got, err)
		}
	}))
}

func TestPythonGetsTimeForALargeMessageAtOnce(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	for language, want := range map[v2.Language]time.Duration{
		v2.Language_PYTHON: 20 * time.Second, v2.Language_JAVA: 5 * time.Second,
	} {
		asked := r.consumerSettings()
		asked.UserAgent = &v2.UA{Language: language}
		_, settings, err := greet(r.ctx(), r, asked)
		r.must(err)
		if got := settings.GetSubscription().GetLongPollingTimeout().AsDuration(); got != want {
			t.Errorf("%v: the polling time is %v, want %v", language, got, want)
		}
	}
}
