package adminapi

import (
	"context"

	"google.golang.org/protobuf/types/known/durationpb"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/config"
)

type consumerGroupService struct {
	adminv1.UnimplementedConsumerGroupServiceServer
	*Server
}

func clusterGroup(rows []admin.In[*config.Group]) *adminv1.ClusterConsumerGroup {
	name, brokers := byBroker(rows)
	return &adminv1.ClusterConsumerGroup{Name: name, Brokers: brokers, Etag: admin.EtagOf(rows)}
}

// CreateConsumerGroup implements ConsumerGroupService.
func (s consumerGroupService) CreateConsumerGroup(
	ctx context.Context, req *adminv1.CreateConsumerGroupRequest,
) (*adminv1.CreateConsumerGroupResponse, error) {
	type response = adminv1.CreateConsumerGroupResponse
	return serve(ctx, s.Server, req.GetBroker(), func(ctx context.Context, c *admin.Cluster) (*response, error) {
		o := admin.ChangeOptions{DryRun: req.GetValidateOnly()}
		done, err := c.GroupTable().Add(ctx, req.GetGroup(), o)
		_, after := beforeAndAfter(done)
		return &response{Group: clusterGroup(after), Warnings: settingsWarnings(done.Warnings)}, err
	})
}

// GetConsumerGroup implements ConsumerGroupService.
func (s consumerGroupService) GetConsumerGroup(
	ctx context.Context, req *adminv1.GetConsumerGroupRequest,
) (*adminv1.GetConsumerGroupResponse, error) {
	type response = adminv1.GetConsumerGroupResponse
	return serve(ctx, s.Server, req.GetBroker(), func(ctx context.Context, c *admin.Cluster) (*response, error) {
		rows, missing, err := getEntry(ctx, c.GroupTable(), req.GetName())
		return &response{Group: clusterGroup(rows), Missing: missing}, err
	})
}

// ListConsumerGroups implements ConsumerGroupService.
func (s consumerGroupService) ListConsumerGroups(
	ctx context.Context, req *adminv1.ListConsumerGroupsRequest,
) (*adminv1.ListConsumerGroupsResponse, error) {
	type response = adminv1.ListConsumerGroupsResponse
	return serve(ctx, s.Server, req.GetBroker(), func(ctx context.Context, c *admin.Cluster) (*response, error) {
		if req.GetIdleFor() != nil {
			return listIdleGroups(ctx, c, req)
		}
		entries, next, missing, err := listEntries(ctx, c.GroupTable(), req, req.GetPrefix(), clusterGroup)
		return &response{Groups: entries, NextPageToken: next, Missing: missing}, err
	})
}

func listIdleGroups(
	ctx context.Context, c *admin.Cluster, req *adminv1.ListConsumerGroupsRequest,
) (*adminv1.ListConsumerGroupsResponse, error) {
	p, err := pageOf(req)
	if err != nil {
		return nil, err
	}
	f := admin.IdleFilter{For: req.GetIdleFor().AsDuration(), Prefix: req.GetPrefix()}
	out := &adminv1.ListConsumerGroupsResponse{}
	for after, more := validText(p.after), true; more && len(out.GetGroups()) <= p.size; more = after != "" {
		var found []admin.IdleGroup
		if found, after, err = c.IdleGroups(ctx, f, after); err != nil {
			return nil, err
		}
		for _, g := range found {
			out.Groups = append(out.Groups, &adminv1.ClusterConsumerGroup{Name: g.Name, Idle: durationpb.New(g.Idle)})
		}
	}
	out.Groups, out.NextPageToken = take(p, out.GetGroups(), (*adminv1.ClusterConsumerGroup).GetName)
	return out, nil
}

// UpdateConsumerGroup implements ConsumerGroupService.
func (s consumerGroupService) UpdateConsumerGroup(
	ctx context.Context, req *adminv1.UpdateConsumerGroupRequest,
) (*adminv1.UpdateConsumerGroupResponse, error) {
	type response = adminv1.UpdateConsumerGroupResponse
	return serve(ctx, s.Server, req.GetBroker(), func(ctx context.Context, c *admin.Cluster) (*response, error) {
		o := changeOptions(req)
		o.ReplaceAttributes = req.GetReplaceAttributes()
		done, err := c.GroupTable().Patch(ctx, req.GetGroup(), req.GetUpdateMask().GetPaths(), o)
		before, after := beforeAndAfter(done)
		warned := append(staleEtag(req.GetGroup(), o.Etag, before, after), settingsWarnings(done.Warnings)...)
		return &response{Group: clusterGroup(after), Previous: clusterGroup(before), Warnings: warned}, err
	})
}

// DeleteConsumerGroup implements ConsumerGroupService.
func (s consumerGroupService) DeleteConsumerGroup(
	ctx context.Context, req *adminv1.DeleteConsumerGroupRequest,
) (*adminv1.DeleteConsumerGroupResponse, error) {
	type response = adminv1.DeleteConsumerGroupResponse
	return serve(ctx, s.Server, req.GetBroker(), func(ctx context.Context, c *admin.Cluster) (*response, error) {
		brokers, err := deleteEntry(ctx, c.GroupTable(), req.GetName(), req, req.GetRemoveOffsets())
		if err == nil && len(brokers) == 0 {
			return &response{Warnings: warning(warnNoGroup, "name", "%s", absence(c, "consumer group", req.GetName()))}, nil
		}
		out := &response{Brokers: brokers}
		if req.GetValidateOnly() && len(brokers) > 0 {
			out.Warnings = unreadWarnings(ctx, "name", req.GetName(), c.UnreadOfGroup)
		}
		return out, err
	})
}

// DeleteIdleConsumerGroups implements ConsumerGroupService.
func (s consumerGroupService) DeleteIdleConsumerGroups(
	ctx context.Context, req *adminv1.DeleteIdleConsumerGroupsRequest,
) (*adminv1.DeleteIdleConsumerGroupsResponse, error) {
	type response = adminv1.DeleteIdleConsumerGroupsResponse
	return serve(ctx, s.Server, req.GetBroker(), func(ctx context.Context, c *admin.Cluster) (*response, error) {
		idle := admin.IdleFilter{For: req.GetIdleFor().AsDuration(), Prefix: req.GetPrefix()}
		deleted, more, err := c.DeleteIdleGroups(ctx, idle,
			admin.ChangeOptions{DryRun: req.GetValidateOnly(), RemoveOffsets: req.GetRemoveOffsets()})
		out := &response{Deleted: deleted, More: more}
		if req.GetValidateOnly() && deleted > 0 {
			out.Warnings = unreadWarnings(ctx, "idle_for", idle, c.UnreadOfIdleGroups)
		}
		return out, err
	})
}
