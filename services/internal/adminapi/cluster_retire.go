package adminapi

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

// RetireBroker implements ClusterService.
func (s clusterService) RetireBroker(
	req *adminv1.RetireBrokerRequest, stream grpc.ServerStreamingServer[adminv1.RetireBrokerResponse],
) error {
	step := func(ctx context.Context, c *admin.Cluster, o admin.RetireOptions) (bool, error) {
		r, err := c.Retire(ctx, req.GetBroker(), o)
		if err != nil {
			return false, err
		}
		return r.Removable, stream.Send(retirementOf(r))
	}
	return s.serveRetirement(stream.Context(), req, step)
}

// ReinstateBroker implements ClusterService.
func (s clusterService) ReinstateBroker(
	req *adminv1.ReinstateBrokerRequest, stream grpc.ServerStreamingServer[adminv1.ReinstateBrokerResponse],
) error {
	step := func(ctx context.Context, c *admin.Cluster, o admin.RetireOptions) (bool, error) {
		r, err := c.Reinstate(ctx, req.GetBroker(), o)
		if errors.Is(err, admin.ErrNotRetiring) { // A repeat after a lost answer must succeed.
			return true, stream.Send(&adminv1.ReinstateBrokerResponse{Reinstated: true, Unchanged: true})
		}
		if err != nil {
			return false, err
		}
		done, out := len(r.Held) == 0, retirementOf(r)
		return done, stream.Send(&adminv1.ReinstateBrokerResponse{
			Reinstated: done, ChangedTopics: out.GetChangedTopics(), HeldTopics: out.GetHeldTopics(),
			OmittedEntries: out.GetOmittedEntries(), GraceEndTime: out.GetGraceEndTime(),
		})
	}
	return s.serveRetirement(stream.Context(), req, step)
}

// retirementRequest is a request of RetireBroker or ReinstateBroker.
type retirementRequest interface {
	GetBroker() string
	GetForce() bool
	GetValidateOnly() bool
	GetWait() bool
}

// serveRetirement takes one step, or as many as are needed if the request waits.
func (s clusterService) serveRetirement(
	ctx context.Context, req retirementRequest,
	step func(context.Context, *admin.Cluster, admin.RetireOptions) (done bool, _ error),
) error {
	return serveStream(ctx, s.Server, req.GetBroker(), func(ctx context.Context, c *admin.Cluster) error {
		if req.GetBroker() == "" {
			return errdefs.Invalid("broker", "is empty").WithRemedy("name a broker group")
		}
		if req.GetWait() && req.GetValidateOnly() {
			return errdefs.Invalid("wait", "cannot be combined with validate_only")
		}
		return repeatEvery(ctx, time.Second, func() (bool, error) {
			done, err := step(ctx, c, admin.RetireOptions{Force: req.GetForce(), DryRun: req.GetValidateOnly()})
			if partial, ok := errors.AsType[*admin.PartialError](err); ok {
				err = &admin.PartialError{Failed: partial.Failed} // The other groups were only read, so nothing is done there.
			}
			return done || !req.GetWait(), err
		})
	})
}

func retirementOf(r *admin.Retirement) *adminv1.RetireBrokerResponse {
	var held []*adminv1.HeldTopic
	for _, h := range r.Held {
		held = append(held, &adminv1.HeldTopic{Topic: h.Topic, Message: h.Reason, Remedy: h.Remedy})
	}
	out := &adminv1.RetireBrokerResponse{
		Removable: r.Removable, Began: r.Began, KeepsAccounts: r.Home, WitnessOf: r.WitnessOf,
		ChangedTopics: fittingEntries(r.Changed, func(name string) int { return len(name) }),
		HeldTopics:    fittingMessages(held), Waiting: backlogsOf(r.Waiting), Unread: backlogsOf(r.Unread),
		DelayedMessages: r.Delayed, OpenTransactions: r.Transactions, Archived: backlogsOf(r.Archived),
	}
	listed := len(out.GetChangedTopics()) + len(out.GetHeldTopics()) + len(out.GetWaiting()) + len(out.GetUnread()) +
		len(out.GetArchived())
	out.OmittedEntries = int32(len(r.Changed) + len(r.Held) + len(r.Waiting) + len(r.Unread) + len(r.Archived) - listed)
	out.GraceEndTime = grpcx.Timestamp(r.GraceEnd)
	return out
}

func backlogsOf(waiting []admin.Waiting) (all []*adminv1.RetireBrokerResponse_Backlog) {
	for _, w := range waiting {
		all = append(all,
			&adminv1.RetireBrokerResponse_Backlog{Topic: w.Topic, ConsumerGroup: w.Group, Messages: w.Messages})
	}
	return fittingMessages(all)
}
