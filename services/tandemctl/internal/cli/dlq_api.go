package cli

import (
	"context"
	"errors"
	"io"

	"google.golang.org/grpc"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/services/internal/adminapi"
)

// deadLetterAPI makes the calls of the command dlq.
type deadLetterAPI struct {
	*adminAPI

	service adminv1.MessageServiceClient
	broker  string
}

func (a *app) withDeadLetters(ctx context.Context, f func(deadLetterAPI) error) error {
	return a.withAPI(ctx, func(api *adminAPI) error {
		return f(deadLetterAPI{api, adminv1.NewMessageServiceClient(api), a.broker})
	})
}

func deadLetterFilter(q admin.DeadLetterQuery) *adminv1.DeadLetterFilter {
	return &adminv1.DeadLetterFilter{
		MessageIds: q.IDs, WaitingOnly: q.Waiting, Since: grpcx.Timestamp(q.Since), Until: grpcx.Timestamp(q.Until),
	}
}

// eachResponse starts a streaming call, and calls f with each response.
func eachResponse[Q, R any](
	ctx context.Context, call func(context.Context, Q, ...grpc.CallOption) (grpc.ServerStreamingClient[R], error), req Q,
	f func(*R) error,
) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := call(ctx, req)
	for err == nil {
		var resp *R
		if resp, err = stream.Recv(); errors.Is(err, io.EOF) {
			return nil
		} else if err == nil {
			err = f(resp)
		}
	}
	return err
}

func (api deadLetterAPI) count(ctx context.Context, group string) (all []admin.In[admin.DeadLetterCount], _ error) {
	resp, err := mergedPages(ctx, api.adminAPI, api.service.CountDeadLetters,
		&adminv1.CountDeadLettersRequest{Broker: api.broker, Group: group})
	for _, n := range resp.GetCounts() {
		count := admin.DeadLetterCount{
			Group: n.GetGroup(), Waiting: n.GetWaiting(), Resent: n.GetResent(), Archived: n.GetArchived(),
		}
		all = append(all, admin.In[admin.DeadLetterCount]{Broker: n.GetBroker(), Value: count})
	}
	return all, err
}

// newest returns up to most dead letters, and whether there are older ones.
func (api deadLetterAPI) newest(
	ctx context.Context, q admin.DeadLetterQuery, most int,
) (all []admin.DeadLetter, more bool, _ error) {
	var missing []*adminv1.Failure
	req := &adminv1.ListDeadLettersRequest{Broker: api.broker, Group: q.Group, Filter: deadLetterFilter(q)}
	for more = true; more && len(all) < most; more = req.GetPageToken() != "" {
		req.PageSize = int32(min(most-len(all), largestPageSize))
		resp, err := api.service.ListDeadLetters(ctx, req)
		if err != nil {
			return all, false, err
		}
		for _, listed := range resp.GetDeadLetters() {
			d, err := api.withWholeBody(ctx, listed)
			if err != nil {
				return all, false, err
			}
			all = append(all, d)
		}
		missing, req.PageToken = addMissing(missing, resp.GetMissing()), resp.GetNextPageToken()
	}
	return all, more, api.missing(missing)
}

func (api deadLetterAPI) export(ctx context.Context, q admin.DeadLetterQuery, f func(admin.DeadLetter) error) error {
	req := &adminv1.ExportDeadLettersRequest{Broker: api.broker, Group: q.Group, Filter: deadLetterFilter(q)}
	return eachResponse(ctx, api.service.ExportDeadLetters, req, func(resp *adminv1.ExportDeadLettersResponse) error {
		d, err := api.withWholeBody(ctx, resp.GetDeadLetter())
		if err != nil {
			return err
		}
		return f(d)
	})
}

func (api deadLetterAPI) withWholeBody(ctx context.Context, d *adminv1.DeadLetter) (admin.DeadLetter, error) {
	err := completeBody(ctx, api.service, d.GetMessage())
	return adminapi.DeadLetterFrom(d), err
}

// resend returns the last totals, also with an error.
func (api deadLetterAPI) resend(
	ctx context.Context, q admin.DeadLetterQuery, o admin.ResendOptions,
) (result admin.ResendResult, warnings []*adminv1.Warning, _ error) {
	req := &adminv1.ResendDeadLettersRequest{
		Broker: api.broker, Group: q.Group, Filter: deadLetterFilter(q), Again: o.Again, ValidateOnly: o.DryRun,
	}
	err := eachResponse(ctx, api.service.ResendDeadLetters, req, func(resp *adminv1.ResendDeadLettersResponse) error {
		result, warnings = adminapi.ResendResultFrom(resp), resp.GetWarnings()
		return nil
	})
	return result, warnings, err
}
