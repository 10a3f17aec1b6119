package rpc

import (
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/identity"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/replica"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/syncer"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/registry"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// TopicTable are the table of topics. A change that returns nil is saved and published.
type TopicTable interface {
	Snapshot(k entry.Kind) *table.Table
	PutTopic(ctx context.Context, t *entry.TopicConfig, c registry.Precondition) (table.Entry, error)
	SaveRemoteQueueData(ctx context.Context, name string, remote []entry.RemoteQueueData, displaced map[string]bool) error
}

// DeleteEntryFunc deletes a topic or a group.
type DeleteEntryFunc func(ctx context.Context, name string, c registry.Precondition) error

// TopicService implements TopicService.
type TopicService struct {
	configsyncv1.UnimplementedTopicServiceServer

	entryService[*topicConfig, *wireTopic]
	topics TopicTable
	// TableTrustLevel says how far the node's table can be trusted; nil: answers do not say it.
	TableTrustLevel func() configsyncv1.TableSource
	// OnDeleted is called after a topic is deleted, before the answer; may be nil.
	OnDeleted func(ctx context.Context, name string)
	// DeleteWithMessages deletes a topic with its messages. deleted says whether it has removed the entry.
	DeleteWithMessages func(ctx context.Context, name string, c registry.Precondition) (deleted bool, _ error)
	// FinishLiteDeletion is called before a topic of the type LITE may be created; may be nil.
	FinishLiteDeletion func(ctx context.Context, name string) error
	// Queues may be nil.
	Queues QueueGuard
}

// NewTopicService makes the service.
func NewTopicService(t TopicTable, remove DeleteEntryFunc, r NodeRole) *TopicService {
	s := &TopicService{topics: t, entryService: entryService[*topicConfig, *wireTopic]{
		requestFieldName: "topic", tableKind: entry.Topics, aclResource: rights.Topic, maskFields: topicFields,
		newConfig: entry.NewTopic, role: r, tableSnapshot: t.Snapshot, remove: remove, changeKind: replica.TopicChange,
	}}
	s.save = s.saveTopic
	return s
}

type (
	topicConfig = entry.TopicConfig
	wireTopic   = configsyncv1.Topic
)

// topicFields set a field of a config from a request, under the names of an update mask.
var topicFields = []maskField[*topicConfig, *wireTopic]{
	uncheckedField("read_queues", func(c *topicConfig, t *wireTopic) {
		*c = *c.WithoutInternalFields() // Otherwise the served number would stand for the wanted one.
		c.ReadQueues = t.GetReadQueues()
	}),
	uncheckedField("write_queues", func(c *topicConfig, t *wireTopic) { c.WriteQueues = t.GetWriteQueues() }),
	uncheckedField("perm", func(c *topicConfig, t *wireTopic) { c.Perm = entry.Perm(t.GetPerm()) }),
	{"filter_type", func(c *topicConfig, t *wireTopic) error {
		name, ok := filterTypes[t.GetFilterType()]
		if !ok {
			return errdefs.Invalid("filter_type", "%d is no filter type", t.GetFilterType()).WithRemedy("use SINGLE_TAG or MULTI_TAG")
		}
		c.FilterType = name
		return nil
	}},
	uncheckedField("sys_flag", func(c *topicConfig, t *wireTopic) { c.SysFlag = t.GetSysFlag() }),
	uncheckedField("order", func(c *topicConfig, t *wireTopic) { c.Order = t.GetOrder() }),
	{"attributes", func(c *topicConfig, t *wireTopic) error {
		return checkAndSetAttributes(&c.Attributes, t.GetAttributes(), allowedTopicAttributes(t.GetName()))
	}},
}

func (s *TopicService) finishDeletionIfLite(ctx context.Context, t *wireTopic) error {
	if s.FinishLiteDeletion == nil || rocketmq.TopicType(t.GetAttributes()) != rocketmq.TypeLite {
		return nil
	}
	return s.FinishLiteDeletion(ctx, t.GetName())
}

// CreateTopic implements TopicService.
func (s *TopicService) CreateTopic(ctx context.Context, req *configsyncv1.CreateTopicRequest) (*configsyncv1.CreateTopicResponse, error) {
	if err := s.finishDeletionIfLite(ctx, req.GetTopic()); err != nil {
		return nil, err
	}
	e, err := s.create(ctx, req.GetTopic(), req.GetIfTableVersion(), req.GetCreator())
	if err != nil {
		return nil, err
	}
	return &configsyncv1.CreateTopicResponse{Topic: topicToProto(e), TableVersion: s.tableVersion()}, nil
}

// UpdateTopic implements TopicService.
func (s *TopicService) UpdateTopic(ctx context.Context, req *configsyncv1.UpdateTopicRequest) (*configsyncv1.UpdateTopicResponse, error) {
	if err := s.finishDeletionIfLite(ctx, req.GetTopic()); err != nil {
		return nil, err
	}
	asked := preconditions(req.GetIfEtag(), req.GetIfTableVersion())
	asked.IgnoreOrder = req.GetForce()
	// This is how the tools of all releases reinstate a broker group, topic by topic, before they delete its retirement
	// marker.
	asked.IgnoreRetirement = asked.Etag != nil && !req.GetAllowMissing() &&
		slices.Equal(req.GetUpdateMask().GetPaths(), []string{"perm"})
	e, err := s.update(ctx, req.GetTopic(), req.GetUpdateMask().GetPaths(), req.GetAllowMissing(), asked)
	if err != nil {
		return nil, err
	}
	return &configsyncv1.UpdateTopicResponse{Topic: topicToProto(e), TableVersion: s.tableVersion()}, nil
}

// DeleteTopic implements TopicService.
func (s *TopicService) DeleteTopic(ctx context.Context, req *configsyncv1.DeleteTopicRequest) (*configsyncv1.DeleteTopicResponse, error) {
	name, asked := req.GetName(), preconditions(req.GetIfEtag(), req.GetIfTableVersion())
	err := s.Confirmer.SaveAndAwait(ctx, replica.TopicDeletion, func() (err error) {
		var deleted bool
		if req.GetDropBacklog() {
			deleted, err = s.DeleteWithMessages(ctx, name, asked)
		} else {
			err = s.delete(ctx, name, asked)
		}
		if (err == nil || deleted) && s.OnDeleted != nil {
			s.OnDeleted(ctx, name)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return &configsyncv1.DeleteTopicResponse{
		TableVersion: s.tableVersion(), BacklogDropped: req.GetDropBacklog(), // Version 0.9.0 reads BacklogDropped.
	}, nil
}

// GetTopic implements TopicService.
func (s *TopicService) GetTopic(
	ctx context.Context, req *configsyncv1.GetTopicRequest,
) (*configsyncv1.GetTopicResponse, error) {
	names := req.GetFurtherNames()
	if len(names) > maxFurtherNames {
		return nil, errdefs.Invalid("further_names", "has %d names, more than %d", len(names), maxFurtherNames)
	}
	resp, err := s.lookUp(ctx, req.GetName(), len(names) > 0)
	if err != nil || len(names) == 0 {
		return resp, err
	}
	visible := s.visibilityFilter(ctx)
	for i, bytes := 0, proto.Size(resp); i < len(names); i++ {
		further, err := s.lookUp(ctx, names[i], true)
		if err != nil || !visible(names[i]) {
			further = &configsyncv1.GetTopicResponse{}
		}
		if bytes += proto.Size(further); bytes > MaxPageBytes {
			break
		}
		resp.Further = append(resp.Further, further)
	}
	return resp, nil
}

// maxFurtherNames bounds GetTopicRequest.further_names.
const maxFurtherNames = 127

// lookUp answers for one name. In a shared call, a missing topic is no error.
func (s *TopicService) lookUp(ctx context.Context, name string, isShared bool) (*configsyncv1.GetTopicResponse, error) {
	var source configsyncv1.TableSource
	if s.TableTrustLevel != nil {
		source = s.TableTrustLevel() // before the table is read, which only gets newer
	}
	e, version, err := s.get(ctx, name)
	switch isMissing := errdefs.ClassOf(err) == errdefs.NotFound; {
	case isMissing && isShared:
		return &configsyncv1.GetTopicResponse{Source: source}, nil
	case isMissing && source != configsyncv1.TableSource_TABLE_SOURCE_MASTER:
		return nil, errdefs.As(err).With("source", source.String())
	case err != nil:
		return nil, err
	}
	return &configsyncv1.GetTopicResponse{Topic: topicToProto(e), TableVersion: version, Source: source}, nil
}

// ListTopics implements TopicService.
func (s *TopicService) ListTopics(ctx context.Context, req *configsyncv1.ListTopicsRequest) (*configsyncv1.ListTopicsResponse, error) {
	if err := s.role.CheckReadable(ctx); err != nil {
		return nil, err
	}
	t := s.tableSnapshot(entry.Topics)
	visible := s.visibilityFilter(ctx)
	wanted := func(name string) bool {
		return (!req.GetOnlyOrdered() || mattersToOrderedRoutes(t.Topic(name))) && visible(name)
	}
	topics, next, err := listPage(t, wanted, req, topicToProto)
	if err != nil {
		return nil, err
	}
	return &configsyncv1.ListTopicsResponse{Topics: topics, NextPageToken: next, TableVersion: syncer.VersionToProto(t.Version())}, nil
}

// mattersToOrderedRoutes is the rule of ListTopicsRequest.only_ordered. c may be nil.
func mattersToOrderedRoutes(c *entry.TopicConfig) bool {
	if c == nil {
		return false
	}
	kind := rocketmq.TopicType(c.Attributes)
	return c.Order || kind == rocketmq.TypeFIFO || kind == rocketmq.TypeLite || len(c.RemoteQueues()) > 0 ||
		c.Name == rocketmq.TopicWiped
}

// NoteElsewhere implements TopicService.
func (s *TopicService) NoteElsewhere(
	ctx context.Context, req *configsyncv1.NoteElsewhereRequest,
) (*configsyncv1.NoteElsewhereResponse, error) {
	if req.GetName() == "" || len(req.GetElsewhere())+len(req.GetDisplacedLiteTopics()) == 0 {
		return nil, errdefs.Invalid("name", "or elsewhere is empty")
	}
	var remote []entry.RemoteQueueData
	for _, e := range req.GetElsewhere() {
		if err := identity.CheckName("elsewhere.broker", e.GetBroker()); err != nil {
			return nil, err
		}
		read, write := e.GetReadQueues(), e.GetWriteQueues()
		if min(read, write, e.GetPerm()) < 0 || max(read, write) > entry.MaxQueues {
			return nil, errdefs.Invalid("elsewhere", "has a negative number, or more than %d queues", entry.MaxQueues)
		}
		remote = append(remote, entry.RemoteQueueData{
			Broker: e.GetBroker(), ReadQueues: read, WriteQueues: write, Perm: e.GetPerm(), Ordered: e.GetOrdered(),
		})
	}
	if err := s.role.BeginWrite(); err != nil {
		return nil, err
	}
	defer s.role.EndWrite()
	if err := s.topics.SaveRemoteQueueData(ctx, req.GetName(), remote, req.GetDisplacedLiteTopics()); err != nil {
		return nil, err
	}
	return &configsyncv1.NoteElsewhereResponse{}, nil
}
