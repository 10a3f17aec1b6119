package adminapi

import (
	"cmp"
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

type messageService struct {
	adminv1.UnimplementedMessageServiceServer
	*Server
}

// FindMessages implements MessageService.
func (s messageService) FindMessages(
	ctx context.Context, req *adminv1.FindMessagesRequest,
) (*adminv1.FindMessagesResponse, error) {
	type response = adminv1.FindMessagesResponse
	return serve(ctx, s.Server, req.GetBroker(), func(ctx context.Context, c *admin.Cluster) (*response, error) {
		search, searchErr := searchOf(req)
		p, err := pageOf(req)
		if err = cmp.Or(searchErr, err); err != nil {
			return nil, err
		}
		found, more, err := c.FindMessagePage(ctx, search, p.ofMessages())
		out := &response{}
		if err == nil && len(found) == 0 {
			out.Warnings, _ = ExplainEmptySearch(ctx, c, search)
		}
		if out.Missing, err = missingOf(err); err != nil {
			return nil, err
		}
		out.Messages, out.NextPageToken = takeMessages(p, found, more, func(m admin.Message) *adminv1.Message {
			var states []admin.GroupState
			if req.GetIncludeOutcomes() && err == nil {
				states, err = c.MessageStates(ctx, m)
			}
			converted := messageOf(m)
			for _, state := range states {
				converted.Outcomes = append(converted.Outcomes, messageOutcomeOf(state))
			}
			return converted
		})
		if err != nil {
			return nil, err
		}
		return out, nil
	})
}

func searchOf(req *adminv1.FindMessagesRequest) (s admin.Search, err error) {
	s = admin.Search{
		Topic: req.GetTopic(), ID: req.GetMessageId(), Key: req.GetKey(), Queue: req.QueueId, Tags: req.GetTagFilter(),
	}
	switch byTime := s.ID == "" && s.Key == ""; {
	case req.GetIncludeOutcomes() && s.ID == "":
		return s, errdefs.Invalid("include_outcomes", "needs a message_id")
	case req.GetQueueId() < 0:
		return s, errdefs.Invalid("queue_id", "%d is negative", req.GetQueueId())
	case s.Queue != nil && !byTime:
		return s, errdefs.Invalid("queue_id", "cannot be combined with a message_id or a key")
	case s.Tags != "" && !byTime:
		return s, errdefs.Invalid("tag_filter", "cannot be combined with a message_id or a key")
	}
	err = cmp.Or(setBound(&s.Since, "since", req.GetSince()), setBound(&s.Until, "until", req.GetUntil()))
	return s, err
}

// setBound sets a bound of the store time, if the request's field has one.
func setBound(bound *time.Time, field string, value *timestamppb.Timestamp) error {
	if value == nil {
		return nil
	}
	if !value.IsValid() {
		return errdefs.Invalid(field, "is not a time between the years 1 and 9999")
	}
	*bound = value.AsTime()
	return nil
}

func (p page) ofMessages() admin.MessagePage {
	return admin.MessagePage{After: p.after, Max: p.size, MaxBytes: maxPageBytes}
}

// takeMessages converts messages until the page is full, because decompressed bodies can be far larger than stored ones.
func takeMessages[M interface{ SortKey() string }, E proto.Message](
	p page, found []M, more bool, convert func(M) E,
) (entries []E, next string) {
	bytes := 0
	for i, m := range found {
		e := convert(m)
		if bytes += proto.Size(e); i > 0 && bytes > maxPageBytes {
			break
		}
		entries = append(entries, e)
	}
	if more || len(entries) < len(found) {
		next = p.tokenAfter(found[len(entries)-1].SortKey())
	}
	return entries, next
}

// ReadMessageBody implements MessageService.
func (s messageService) ReadMessageBody(
	req *adminv1.ReadMessageBodyRequest, stream adminv1.MessageService_ReadMessageBodyServer,
) error {
	at := req.GetPosition()
	return serveStream(stream.Context(), s.Server, at.GetBroker(), func(ctx context.Context, c *admin.Cluster) error {
		switch {
		case at.GetTopic() == "":
			return errdefs.Invalid("position", "has no topic").WithRemedy("pass the message's position unchanged")
		case req.GetMessageId() == "":
			return errdefs.Invalid("message_id", "is empty")
		}
		inQueue := &client.Position{Topic: at.GetTopic(), QueueId: at.GetQueueId(), QueueOffset: at.GetQueueOffset()}
		m, err := c.MessageAt(ctx, at.GetBroker(), inQueue, at.GetLogOffset(), req.GetMessageId())
		if err != nil {
			return err
		}
		body, _ := m.Body()
		for piece := range slices.Chunk(body, bodyPiece) {
			if err := stream.Send(&adminv1.ReadMessageBodyResponse{Data: piece}); err != nil {
				return err
			}
		}
		return nil
	})
}
