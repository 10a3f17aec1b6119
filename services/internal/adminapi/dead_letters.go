package adminapi

import (
	"cmp"
	"context"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// maxFilterBytes keeps a response small that returns all ids as unknown.
const maxFilterBytes = 1 << 20

func deadLetterQueryOf(group string, f *adminv1.DeadLetterFilter) (admin.DeadLetterQuery, error) {
	q := admin.DeadLetterQuery{Group: group, IDs: f.GetMessageIds(), Waiting: f.GetWaitingOnly()}
	if proto.Size(f) > maxFilterBytes {
		return q, errdefs.Invalid("filter.message_ids", "has more than 1 MiB").WithRemedy("make several calls")
	}
	err := cmp.Or(setBound(&q.Since, "filter.since", f.GetSince()), setBound(&q.Until, "filter.until", f.GetUntil()))
	return q, err
}

// CountDeadLetters implements MessageService.
func (s messageService) CountDeadLetters(
	ctx context.Context, req *adminv1.CountDeadLettersRequest,
) (*adminv1.CountDeadLettersResponse, error) {
	type response = adminv1.CountDeadLettersResponse
	type count = adminv1.CountDeadLettersResponse_Count
	return serve(ctx, s.Server, req.GetBroker(), func(ctx context.Context, c *admin.Cluster) (*response, error) {
		p, err := pageOf(req)
		if err != nil {
			return nil, err
		}
		rows, err := c.CountDeadLetters(ctx, req.GetGroup())
		out := &response{}
		if err == nil && len(rows) == 0 {
			out.Warnings = unknownGroup(ctx, c, req.GetGroup(), "")
		}
		if out.Missing, err = missingOf(err); err != nil {
			return nil, err
		}
		counts := make([]*count, len(rows))
		for i, r := range rows {
			counts[i] = &count{
				Broker: r.Broker, Group: r.Value.Group,
				Waiting: r.Value.Waiting, Resent: r.Value.Resent, Archived: r.Value.Archived,
			}
		}
		out.Counts, out.NextPageToken = take(p, counts, func(n *count) string { return n.GetGroup() + " " + n.GetBroker() })
		return out, nil
	})
}

// ListDeadLetters implements MessageService.
func (s messageService) ListDeadLetters(
	ctx context.Context, req *adminv1.ListDeadLettersRequest,
) (*adminv1.ListDeadLettersResponse, error) {
	type response = adminv1.ListDeadLettersResponse
	return serve(ctx, s.Server, req.GetBroker(), func(ctx context.Context, c *admin.Cluster) (*response, error) {
		q, queryErr := deadLetterQueryOf(req.GetGroup(), req.GetFilter())
		p, err := pageOf(req)
		if err = cmp.Or(queryErr, err); err != nil {
			return nil, err
		}
		found, more, err := c.DeadLetterPage(ctx, q, p.ofMessages())
		if err == nil && len(found) == 0 {
			err = c.CheckGroup(ctx, q.Group)
		}
		out := &response{}
		if out.Missing, err = missingOf(err); err != nil {
			return nil, err
		}
		out.DeadLetters, out.NextPageToken = takeMessages(p, found, more, deadLetterOf)
		return out, nil
	})
}

// ExportDeadLetters implements MessageService.
func (s messageService) ExportDeadLetters(
	req *adminv1.ExportDeadLettersRequest, stream adminv1.MessageService_ExportDeadLettersServer,
) error {
	return serveStream(stream.Context(), s.Server, req.GetBroker(), func(ctx context.Context, c *admin.Cluster) error {
		q, err := deadLetterQueryOf(req.GetGroup(), req.GetFilter())
		if err != nil {
			return err
		}
		found := false
		err = c.EachDeadLetter(ctx, q, func(d admin.DeadLetter) error {
			found = true
			return stream.Send(&adminv1.ExportDeadLettersResponse{DeadLetter: deadLetterOf(d)})
		})
		if err == nil && !found && len(q.IDs) == 0 {
			return c.CheckGroup(ctx, q.Group)
		}
		return err
	})
}

// ResendDeadLetters implements MessageService.
func (s messageService) ResendDeadLetters(
	req *adminv1.ResendDeadLettersRequest, stream adminv1.MessageService_ResendDeadLettersServer,
) error {
	return serveStream(stream.Context(), s.Server, req.GetBroker(), func(ctx context.Context, c *admin.Cluster) error {
		q, err := deadLetterQueryOf(req.GetGroup(), req.GetFilter())
		if err != nil {
			return err
		}
		options := admin.ResendOptions{Again: req.GetAgain(), DryRun: req.GetValidateOnly()}
		options.Progress = func(soFar admin.ResendResult) {
			_ = stream.Send(resendResponseOf(soFar)) // A broken stream ends ctx, and with it the work.
		}
		result, err := c.Resend(ctx, q, options)
		if len(result.Brokers)+len(result.Missing) == 0 {
			if err == nil {
				err = c.CheckGroup(ctx, q.Group)
			}
			if err != nil {
				return err
			}
		}
		last := resendResponseOf(result)
		last.Warnings = ResendWarnings(ctx, c, q.Group, result)
		return cmp.Or(err, stream.Send(last))
	})
}
