package cli

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"google.golang.org/protobuf/types/known/fieldmaskpb"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/services/internal/adminapi"
)

// entryAPI calls the service of topics or of consumer groups. With an *admin.PartialError, each method also returns
// the result of the broker groups that have answered.
type entryAPI[E admin.Entry] interface {
	get(ctx context.Context, name string) ([]admin.In[E], error)
	list(ctx context.Context, prefix string) (rows []admin.In[E], _ error)
	create(ctx context.Context, e E, o admin.ChangeOptions) (changedEntry[E], error)
	update(ctx context.Context, e E, mask []string, o admin.ChangeOptions) (changedEntry[E], error)
	remove(ctx context.Context, name string, o admin.ChangeOptions) (deletedEntry, error)
}

// deletedEntry is the answer to the deletion of a topic or a consumer group.
type deletedEntry interface {
	GetBrokers() []string
	GetWarnings() []*adminv1.Warning
}

// changedEntry is an entry in the broker groups that have taken a change.
type changedEntry[E admin.Entry] struct {
	rows     []admin.In[E]
	before   map[string]E
	warnings []*adminv1.SettingsWarning
}

func entryRows[E admin.Entry](byBroker map[string]E) (rows []admin.In[E]) {
	for _, broker := range slices.Sorted(maps.Keys(byBroker)) {
		rows = append(rows, admin.In[E]{Broker: broker, Value: byBroker[broker]})
	}
	return rows
}

type topicAPI struct {
	api    *adminAPI
	client adminv1.TopicServiceClient
	broker string
}

func topicsOf(api *adminAPI, broker string) entryAPI[*config.Topic] {
	return topicAPI{api, adminv1.NewTopicServiceClient(api), broker}
}

func (s topicAPI) get(ctx context.Context, name string) ([]admin.In[*config.Topic], error) {
	resp, err := adminapi.Achieved(s.client.GetTopic(ctx,
		&adminv1.GetTopicRequest{Name: name, Broker: s.broker}))
	return entryRows(resp.GetTopic().GetBrokers()), cmp.Or(err, s.api.missing(resp.GetMissing()))
}

func (s topicAPI) list(ctx context.Context, prefix string) (rows []admin.In[*config.Topic], _ error) {
	resp, err := adminapi.Achieved(mergedPages(ctx, s.api, s.client.ListTopics,
		&adminv1.ListTopicsRequest{Prefix: prefix, Broker: s.broker}))
	for _, e := range resp.GetTopics() {
		rows = append(rows, entryRows(e.GetBrokers())...)
	}
	return rows, err
}

func (s topicAPI) create(
	ctx context.Context, e *config.Topic, o admin.ChangeOptions,
) (changedEntry[*config.Topic], error) {
	resp, err := adminapi.Achieved(s.client.CreateTopic(ctx,
		&adminv1.CreateTopicRequest{Topic: e, Broker: s.broker, Force: o.Force}))
	return changedEntry[*config.Topic]{entryRows(resp.GetTopic().GetBrokers()), nil, resp.GetWarnings()}, err
}

func (s topicAPI) update(
	ctx context.Context, e *config.Topic, mask []string, o admin.ChangeOptions,
) (changedEntry[*config.Topic], error) {
	resp, err := adminapi.Achieved(s.client.UpdateTopic(ctx, &adminv1.UpdateTopicRequest{
		Topic: e, UpdateMask: &fieldmaskpb.FieldMask{Paths: mask}, ReplaceAttributes: o.ReplaceAttributes,
		AllowMissing: o.Create, IfEtag: o.Etag, Broker: s.broker, Force: o.Force,
	}))
	rows := entryRows(resp.GetTopic().GetBrokers())
	return changedEntry[*config.Topic]{rows, resp.GetPrevious().GetBrokers(), resp.GetWarnings()}, err
}

func (s topicAPI) remove(ctx context.Context, name string, o admin.ChangeOptions) (deletedEntry, error) {
	return adminapi.Achieved(s.client.DeleteTopic(ctx,
		&adminv1.DeleteTopicRequest{Name: name, IfEtag: o.Etag, Broker: s.broker, ValidateOnly: o.DryRun}))
}

type groupAPI struct {
	api    *adminAPI
	client adminv1.ConsumerGroupServiceClient
	broker string
}

func groupsOf(api *adminAPI, broker string) entryAPI[*config.Group] {
	return groupAPI{api, adminv1.NewConsumerGroupServiceClient(api), broker}
}

func (s groupAPI) get(ctx context.Context, name string) ([]admin.In[*config.Group], error) {
	resp, err := adminapi.Achieved(s.client.GetConsumerGroup(ctx,
		&adminv1.GetConsumerGroupRequest{Name: name, Broker: s.broker}))
	return entryRows(resp.GetGroup().GetBrokers()), cmp.Or(err, s.api.missing(resp.GetMissing()))
}

func (s groupAPI) list(ctx context.Context, prefix string) (rows []admin.In[*config.Group], _ error) {
	resp, err := adminapi.Achieved(mergedPages(ctx, s.api, s.client.ListConsumerGroups,
		&adminv1.ListConsumerGroupsRequest{Prefix: prefix, Broker: s.broker}))
	for _, e := range resp.GetGroups() {
		rows = append(rows, entryRows(e.GetBrokers())...)
	}
	return rows, err
}

func (s groupAPI) create(
	ctx context.Context, e *config.Group, _ admin.ChangeOptions,
) (changedEntry[*config.Group], error) {
	resp, err := adminapi.Achieved(s.client.CreateConsumerGroup(ctx,
		&adminv1.CreateConsumerGroupRequest{Group: e, Broker: s.broker}))
	return changedEntry[*config.Group]{entryRows(resp.GetGroup().GetBrokers()), nil, resp.GetWarnings()}, err
}

func (s groupAPI) update(
	ctx context.Context, e *config.Group, mask []string, o admin.ChangeOptions,
) (changedEntry[*config.Group], error) {
	resp, err := adminapi.Achieved(s.client.UpdateConsumerGroup(ctx, &adminv1.UpdateConsumerGroupRequest{
		Group: e, UpdateMask: &fieldmaskpb.FieldMask{Paths: mask}, ReplaceAttributes: o.ReplaceAttributes,
		AllowMissing: o.Create, IfEtag: o.Etag, Broker: s.broker,
	}))
	rows := entryRows(resp.GetGroup().GetBrokers())
	return changedEntry[*config.Group]{rows, resp.GetPrevious().GetBrokers(), resp.GetWarnings()}, err
}

func (s groupAPI) remove(ctx context.Context, name string, o admin.ChangeOptions) (deletedEntry, error) {
	return adminapi.Achieved(s.client.DeleteConsumerGroup(ctx, &adminv1.DeleteConsumerGroupRequest{
		Name: name, IfEtag: o.Etag, Broker: s.broker, ValidateOnly: o.DryRun, RemoveOffsets: o.RemoveOffsets,
	}))
}
