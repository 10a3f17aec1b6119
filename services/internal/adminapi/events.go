package adminapi

import (
	"cmp"
	"context"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

type eventService struct {
	adminv1.UnimplementedEventServiceServer
	*Server
}

// ListEvents implements EventService.
func (s eventService) ListEvents(
	ctx context.Context, req *adminv1.ListEventsRequest,
) (*adminv1.ListEventsResponse, error) {
	type response = adminv1.ListEventsResponse
	return serve(ctx, s.Server, req.GetBroker(), func(ctx context.Context, c *admin.Cluster) (*response, error) {
		p, badPage := pageOf(req)
		q, badQuery := eventQueryOf(req, p)
		if err := cmp.Or(badPage, badQuery); err != nil {
			return nil, err
		}
		events, more, err := c.Events(ctx, q)
		out := &response{Events: events}
		if out.Missing, err = missingOf(err); err != nil {
			return nil, err
		}
		if more {
			out.NextPageToken = p.tokenAfter(events[len(events)-1].GetId())
		}
		return out, nil
	})
}

func eventQueryOf(req *adminv1.ListEventsRequest, p page) (admin.EventQuery, error) {
	q := admin.EventQuery{Kinds: req.GetKinds(), BeforeID: p.after, Max: p.size}
	for _, kind := range q.Kinds {
		if _, known := storagev1.EventKind_name[int32(kind)]; !known || kind == storagev1.EventKind_EVENT_KIND_UNSPECIFIED {
			return q, errdefs.Invalid("kinds", "%v is no kind of events", kind)
		}
	}
	err := cmp.Or(setBound(&q.Since, "since", req.GetSince()), setBound(&q.Until, "until", req.GetUntil()))
	if err == nil && req.GetUntil() != nil && q.Until.Before(q.Since) {
		err = errdefs.Invalid("until", "is before since")
	}
	return q, err
}
