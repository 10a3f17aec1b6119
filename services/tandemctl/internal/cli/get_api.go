package cli

import (
	"context"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/internal/adminapi"
)

// proxiedSearch makes one search through the admin API.
type proxiedSearch struct {
	*adminAPI

	broker string
	// FindMessages sets these.
	search   admin.Search
	warnings []*adminv1.Warning
}

// FindMessages implements messageFinder.
func (p *proxiedSearch) FindMessages(ctx context.Context, s admin.Search) (found []admin.Message, more bool, _ error) {
	p.search = s
	service := adminv1.NewMessageServiceClient(p)
	req := &adminv1.FindMessagesRequest{
		Broker: p.broker, Topic: s.Topic, MessageId: s.ID, Key: s.Key, QueueId: s.Queue, TagFilter: s.Tags,
		Since: grpcx.Timestamp(s.Since), Until: grpcx.Timestamp(s.Until),
	}
	var missing []*adminv1.Failure
	for more = true; more && len(found) < s.Max; more = req.GetPageToken() != "" {
		req.PageSize = int32(min(s.Max-len(found), largestPageSize))
		resp, err := service.FindMessages(ctx, req)
		if err != nil {
			return found, false, err
		}
		for _, m := range resp.GetMessages() {
			if err := completeBody(ctx, service, m); err != nil {
				return found, false, err
			}
			found = append(found, adminapi.MessageFrom(m))
		}
		p.warnings = resp.GetWarnings()
		missing, req.PageToken = addMissing(missing, resp.GetMissing()), resp.GetNextPageToken()
	}
	return found, more, p.missing(missing)
}

// MessageStates implements messageFinder. It searches again, because the outcomes need a further right and a leading
// config sync node, and the message is shown without them too.
func (p *proxiedSearch) MessageStates(ctx context.Context, m admin.Message) (states []admin.GroupState, _ error) {
	stored := timestamppb.New(time.UnixMilli(m.GetStoreTimestamp()))
	resp, err := mergedPages(ctx, p.adminAPI, adminv1.NewMessageServiceClient(p).FindMessages,
		&adminv1.FindMessagesRequest{
			Broker: m.Broker, Topic: p.search.Topic, MessageId: p.search.ID, Since: stored, Until: stored,
			IncludeOutcomes: true,
		})
	for _, found := range resp.GetMessages() {
		if found.GetPosition().GetLogOffset() == m.GetOffset() {
			for _, outcome := range found.GetOutcomes() {
				states = append(states, adminapi.GroupStateFrom(outcome))
			}
		}
	}
	return states, err
}

// checkTopic fails if a topic is known to have no message.
func (p *proxiedSearch) checkTopic(ctx context.Context, topic string) error {
	req := &adminv1.GetTopicSizeRequest{Broker: p.broker, Name: rocketmq.ParentOrSelf(topic)}
	size, err := adminv1.NewTopicServiceClient(p).GetTopicSize(ctx, req)
	if err == nil && size.GetMessages() == 0 && len(size.GetMissing()) == 0 {
		return emptyTopicError(req.GetName()).WithRemedy("`tandemctl topic list` shows the topics")
	}
	return nil
}

// completeBody reads the whole body of a message of which a response has only the beginning.
func completeBody(ctx context.Context, service adminv1.MessageServiceClient, m *adminv1.Message) error {
	if int64(len(m.GetBody())) >= m.GetBodySize() {
		return nil
	}
	m.Body = nil
	req := &adminv1.ReadMessageBodyRequest{Position: m.GetPosition(), MessageId: m.GetMessageId()}
	return eachResponse(ctx, service.ReadMessageBody, req, func(resp *adminv1.ReadMessageBodyResponse) error {
		m.Body = append(m.Body, resp.GetData()...)
		return nil
	})
}
