package adminapi

import (
	"context"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/config"
)

type topicService struct {
	adminv1.UnimplementedTopicServiceServer
	*Server
}

func clusterTopic(rows []admin.In[*config.Topic]) *adminv1.ClusterTopic {
	name, brokers := byBroker(rows)
	return &adminv1.ClusterTopic{Name: name, Brokers: brokers, Etag: admin.EtagOf(rows)}
}

// CreateTopic implements TopicService.
func (s topicService) CreateTopic(
	ctx context.Context, req *adminv1.CreateTopicRequest,
) (*adminv1.CreateTopicResponse, error) {
	type response = adminv1.CreateTopicResponse
	return serve(ctx, s.Server, req.GetBroker(), func(ctx context.Context, c *admin.Cluster) (*response, error) {
		o := admin.ChangeOptions{DryRun: req.GetValidateOnly(), Force: req.GetForce()}
		done, err := c.TopicTable().Add(ctx, req.GetTopic(), o)
		_, after := beforeAndAfter(done)
		return &response{Topic: clusterTopic(after), Warnings: settingsWarnings(done.Warnings)}, err
	})
}

// GetTopic implements TopicService.
func (s topicService) GetTopic(
	ctx context.Context, req *adminv1.GetTopicRequest,
) (*adminv1.GetTopicResponse, error) {
	type response = adminv1.GetTopicResponse
	return serve(ctx, s.Server, req.GetBroker(), func(ctx context.Context, c *admin.Cluster) (*response, error) {
		rows, missing, err := getEntry(ctx, c.TopicTable(), req.GetName())
		return &response{Topic: clusterTopic(rows), Missing: missing}, err
	})
}

// ListTopics implements TopicService.
func (s topicService) ListTopics(
	ctx context.Context, req *adminv1.ListTopicsRequest,
) (*adminv1.ListTopicsResponse, error) {
	type response = adminv1.ListTopicsResponse
	return serve(ctx, s.Server, req.GetBroker(), func(ctx context.Context, c *admin.Cluster) (*response, error) {
		entries, next, missing, err := listEntries(ctx, c.TopicTable(), req, req.GetPrefix(), clusterTopic)
		return &response{Topics: entries, NextPageToken: next, Missing: missing}, err
	})
}

// UpdateTopic implements TopicService.
func (s topicService) UpdateTopic(
	ctx context.Context, req *adminv1.UpdateTopicRequest,
) (*adminv1.UpdateTopicResponse, error) {
	type response = adminv1.UpdateTopicResponse
	return serve(ctx, s.Server, req.GetBroker(), func(ctx context.Context, c *admin.Cluster) (*response, error) {
		o := changeOptions(req)
		o.ReplaceAttributes, o.Force = req.GetReplaceAttributes(), req.GetForce()
		done, err := c.TopicTable().Patch(ctx, req.GetTopic(), req.GetUpdateMask().GetPaths(), o)
		before, after := beforeAndAfter(done)
		warned := append(staleEtag(req.GetTopic(), o.Etag, before, after), settingsWarnings(done.Warnings)...)
		return &response{Topic: clusterTopic(after), Previous: clusterTopic(before), Warnings: warned}, err
	})
}

// DeleteTopic implements TopicService.
func (s topicService) DeleteTopic(
	ctx context.Context, req *adminv1.DeleteTopicRequest,
) (*adminv1.DeleteTopicResponse, error) {
	type response = adminv1.DeleteTopicResponse
	return serve(ctx, s.Server, req.GetBroker(), func(ctx context.Context, c *admin.Cluster) (*response, error) {
		brokers, err := deleteEntry(ctx, c.TopicTable(), req.GetName(), req, false)
		if err == nil && len(brokers) == 0 {
			return &response{Warnings: warning(warnNoTopic, "name", "%s", absence(c, "topic", req.GetName()))}, nil
		}
		out := &response{Brokers: brokers}
		if req.GetValidateOnly() && len(brokers) > 0 {
			out.Warnings = unreadWarnings(ctx, "name", req.GetName(), c.UnreadInTopic)
		}
		return out, err
	})
}

// GetTopicSize implements TopicService.
func (s topicService) GetTopicSize(
	ctx context.Context, req *adminv1.GetTopicSizeRequest,
) (*adminv1.GetTopicSizeResponse, error) {
	type response = adminv1.GetTopicSizeResponse
	return serve(ctx, s.Server, req.GetBroker(), func(ctx context.Context, c *admin.Cluster) (*response, error) {
		size, err := c.TopicSize(ctx, req.GetName())
		out := &response{Messages: size.Messages, LiteTopics: size.LiteTopics}
		if err == nil {
			out.Warnings = unknownTopic(ctx, c, "name", req.GetName())
		}
		out.Missing, err = missingOf(err)
		return out, err
	})
}
