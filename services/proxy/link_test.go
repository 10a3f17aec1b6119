package main

import (
	"context"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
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
