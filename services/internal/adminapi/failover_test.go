package adminapi

import (
	"context"
	"errors"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/clienttest/configtest"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/testkit"
)

func errorOnly[R any](_ R, err error) error { return err }

func TestAChangeWhoseAnswerIsLostIsUnavailableAndCanBeRepeated(t *testing.T) {
	a, b := configtest.Start(t, 2), configtest.Start(t, 2)
	conn, ctx := apiOfGroups(t, nil, a, b).ClientConnInterface, t.Context() // Every language gets these errors.
	topics, groups := adminv1.NewTopicServiceClient(conn), adminv1.NewConsumerGroupServiceClient(conn)
	offsets := adminv1.NewOffsetServiceClient(conn)
	b.SetOffset(configtest.Key{Group: "reader", Topic: "t"}, 0, 0)
	b.SetEnd("t", 0, 5)
	b.SetIdle("idle", 1<<50)
	for i, c := range []struct {
		nodeMethod string
		call       func() error
	}{
		{"CreateTopic", func() error {
			return errorOnly(topics.CreateTopic(ctx, &adminv1.CreateTopicRequest{Topic: &config.Topic{Name: "t"}}))
		}},
		{"UpdateTopic", func() error {
			topic := &config.Topic{Name: "t", ReadQueues: 20}
			return errorOnly(topics.UpdateTopic(ctx, &adminv1.UpdateTopicRequest{Topic: topic, Broker: "b"}))
		}},
		{"DeleteSubscriptionGroup", func() error {
			req := &adminv1.DeleteIdleConsumerGroupsRequest{Prefix: "idle", IdleFor: durationpb.New(1 << 49)}
			return errorOnly(groups.DeleteIdleConsumerGroups(ctx, req))
		}},
		{"CreateSubscriptionGroup", func() error {
			req := &adminv1.CreateConsumerGroupRequest{Group: &config.Group{Name: "g"}}
			return errorOnly(groups.CreateConsumerGroup(ctx, req))
		}},
		{"UpdateSubscriptionGroup", func() error {
			req := &adminv1.UpdateConsumerGroupRequest{Group: &config.Group{Name: "g", RetryMaxTimes: new(int32(3))}}
			return errorOnly(groups.UpdateConsumerGroup(ctx, req))
		}},
		{"Reset", func() error {
			to := &adminv1.ResetOffsetsRequest_Latest{Latest: true}
			req := &adminv1.ResetOffsetsRequest{Group: "reader", Topic: "t", Broker: "b", To: to}
			return errorOnly(offsets.ResetOffsets(ctx, req))
		}},
		{"ResetDelay", func() error {
			req := &adminv1.ResetDelayOffsetRequest{Broker: "b", Level: 1, Offset: new(int64(0))}
			return errorOnly(offsets.ResetDelayOffset(ctx, req))
		}},
		{"DeleteSubscriptionGroup", func() error {
			req := &adminv1.DeleteConsumerGroupRequest{Name: "g", AllowMissing: true}
			return errorOnly(groups.DeleteConsumerGroup(ctx, req))
		}},
		{"DeleteTopic", func() error {
			return errorOnly(topics.DeleteTopic(ctx, &adminv1.DeleteTopicRequest{Name: "t", AllowMissing: true}))
		}},
	} {
		b.AfterCall(func(_ *configtest.Node, method string) error {
			if method == c.nodeMethod {
				return status.Error(codes.Unavailable, "error reading from server: EOF")
			}
			return nil
		})
		err := c.call()
		if status.Code(err) != codes.Unavailable || !strings.Contains(err.Error(), "may or may not have been made") {
			t.Errorf("%s: %v", c.nodeMethod, err)
		}
		b.AfterCall(nil)
		b.Lead((i + 1) % 2)
		testkit.Must(t, c.call())
	}
}

func TestACreationThatCannotReadItsEntryIsUnavailable(t *testing.T) {
	g := configtest.Start(t, 1)
	topics := adminv1.NewTopicServiceClient(apiOfGroups(t, nil, g).ClientConnInterface)
	req := &adminv1.CreateTopicRequest{Topic: &config.Topic{Name: "t"}}
	testkit.Must(t, errorOnly(topics.CreateTopic(t.Context(), req)))
	g.BeforeCall(func(_ *configtest.Node, method string) error {
		if method == "GetTopic" { // So answers a slave that lags while the master is lost.
			return errdefs.New(errdefs.NotFound, "ENTRY_NOT_FOUND", "there is no such topic")
		}
		return nil
	})
	if _, err := topics.CreateTopic(t.Context(), req); status.Code(err) != codes.Unavailable {
		t.Errorf("the repeat ends with %v", err)
	}
}

func TestOnlyTheErrorsOfAFailoverBecomeUnavailable(t *testing.T) {
	broken := func(code codes.Code) error { return grpcx.FromStatus(status.Error(code, "the stream has ended")) }
	for _, c := range []struct {
		err  error
		want codes.Code
	}{
		{config.ErrOutcomeUnknown.Wrap(config.ErrUnreachable), codes.Unavailable},
		{client.ErrOutcomeUnknown, codes.Unavailable},
		{config.ErrNotMaster, codes.Unavailable},
		{config.ErrClosed, codes.Unavailable},
		{errdefs.New(errdefs.Aborted, "PROMOTION_OVERTAKEN", "another node was elected"), codes.Unavailable},
		{broken(codes.Internal), codes.Unavailable},
		{broken(codes.Canceled), codes.Unavailable},
		{broken(codes.DeadlineExceeded), codes.DeadlineExceeded},
		{admin.ErrFIFOLag, codes.FailedPrecondition},
		{errdefs.New(errdefs.Internal, "BAD_ANSWER", "a fault of the program"), codes.Internal},
		{grpcx.FromStatus(grpcx.ToStatus(errors.New("a fault of a node"))), codes.Unknown},
	} {
		failed := []*admin.BrokerError{{Broker: "b", Err: c.err}}
		for err, reason := range map[error]string{
			c.err:                               errdefs.ReasonOf(c.err),
			&admin.PartialError{Failed: failed}: errdefs.ReasonOf(c.err),
			&admin.PartialError{Failed: failed, Done: []string{"a"}}: reasonPartial,
		} {
			got := statusOf(t.Context(), err, nil)
			if status.Code(got) != c.want || errdefs.ReasonOf(grpcx.FromStatus(got)) != reason {
				t.Errorf("%v becomes %v; want %v with %s", err, got, c.want, reason)
			}
		}
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if got := statusOf(ended, broken(codes.Canceled), nil); status.Code(got) != codes.Canceled {
		t.Errorf("a call that its caller has cancelled ends with %v", got)
	}
}
