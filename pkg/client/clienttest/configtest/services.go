package configtest

import (
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// entry is a topic or a subscription group.
type entry interface {
	proto.Message
	GetName() string
	GetEtag() uint64
}

// write copies the masked fields of e onto the stored entry, or a fresh one. Without a mask, it copies all set fields.
func write[E entry](
	table map[string]E, e E, create, update bool, ifEtag uint64, mask []string, fresh func(name string) E,
) (E, error) {
	have, ok := table[e.GetName()]
	var none E
	switch {
	case e.GetName() == "":
		return none, errNoName.WithField("name")
	case ok && !update:
		return none, errExists
	case !ok && !create:
		return none, errNotFound
	case ifEtag != 0 && have.GetEtag() != ifEtag:
		return none, errPrecondition
	}
	next := fresh(e.GetName())
	if ok {
		next = proto.CloneOf(have)
	}
	from, to := e.ProtoReflect(), next.ProtoReflect()
	fields := from.Descriptor().Fields()
	for _, path := range mask {
		if path != "*" && fields.ByTextName(path) == nil {
			return none, errdefs.Invalid("update_mask", "%q is no field that can be set", path)
		}
	}
	for i := range fields.Len() {
		f := fields.Get(i)
		if slices.Contains(mask, string(f.Name())) || slices.Contains(mask, "*") || len(mask) == 0 && from.Has(f) {
			to.Clear(f)
			if from.Has(f) {
				to.Set(f, from.Get(f))
			}
		}
	}
	to.Clear(fields.ByName("etag"))
	to.Set(fields.ByName("etag"), protoreflect.ValueOfUint64(etag(next)))
	table[e.GetName()] = next
	return next, nil
}

func list[E any](table map[string]E, prefix, token string, size int32) (es []E, next string) {
	names := slices.Sorted(maps.Keys(table))
	names = slices.DeleteFunc(names, func(n string) bool { return !strings.HasPrefix(n, prefix) })
	cut, next := page(names, token, size)
	for _, n := range cut {
		es = append(es, table[n])
	}
	return es, next
}

func remove[E entry](table map[string]E, name string, ifEtag uint64) error {
	have, ok := table[name]
	switch {
	case !ok:
		return errNotFound
	case ifEtag != 0 && have.GetEtag() != ifEtag:
		return errPrecondition
	}
	delete(table, name)
	return nil
}

func defaultTopic(name string) *configsyncv1.Topic {
	return &configsyncv1.Topic{
		Name: name, ReadQueues: 16, WriteQueues: 16, Perm: new(int32(6)),
		FilterType: configsyncv1.TopicFilterType_TOPIC_FILTER_TYPE_SINGLE_TAG,
	}
}

func defaultGroup(name string) *configsyncv1.SubscriptionGroup {
	return &configsyncv1.SubscriptionGroup{
		Name: name, ConsumeEnable: new(true), ConsumeFromMinEnable: new(true), ConsumeBroadcastEnable: new(true),
		NotifyConsumerIdsChangedEnable: new(true), RetryQueues: new(int32(1)), RetryMaxTimes: new(int32(16)),
		WhichBrokerWhenConsumeSlowly: new(int64(1)), ConsumeTimeoutMinutes: new(int32(15)),
		RetryPolicyJson: `{"type":"CUSTOMIZED"}`,
	}
}

// changing calls f under the lock where the node leads.
func changing[R any](n *Node, f func(g *Group) (R, error)) (R, error) {
	n.group.mu.Lock()
	defer n.group.mu.Unlock()
	if err := n.leads(); err != nil {
		var none R
		return none, err
	}
	return f(n.group)
}

// changingIf is changing for a request that may demand a version of the table. The fake's tables have no versions, so
// it refuses only a negative one, with which a dry run asks.
func changingIf[R any](n *Node, version *configsyncv1.DataVersion, f func(g *Group) (R, error)) (none R, _ error) {
	if version.GetCounter() < 0 {
		return none, errPrecondition.WithField("version")
	}
	return changing(n, f)
}

// CreateTopic implements TopicService.
func (n *Node) CreateTopic(_ context.Context, req *configsyncv1.CreateTopicRequest) (*configsyncv1.CreateTopicResponse, error) {
	return changingIf(n, req.GetIfTableVersion(), func(g *Group) (*configsyncv1.CreateTopicResponse, error) {
		t, err := write(g.topics, req.GetTopic(), true, false, 0, nil, defaultTopic)
		return &configsyncv1.CreateTopicResponse{Topic: t}, err
	})
}

// UpdateTopic implements TopicService.
func (n *Node) UpdateTopic(_ context.Context, req *configsyncv1.UpdateTopicRequest) (*configsyncv1.UpdateTopicResponse, error) {
	return changingIf(n, req.GetIfTableVersion(), func(g *Group) (*configsyncv1.UpdateTopicResponse, error) {
		t, err := write(g.topics, req.GetTopic(), req.GetAllowMissing(), true, req.GetIfEtag(), req.GetUpdateMask().GetPaths(), defaultTopic)
		return &configsyncv1.UpdateTopicResponse{Topic: t}, err
	})
}

// DeleteTopic implements TopicService.
func (n *Node) DeleteTopic(_ context.Context, req *configsyncv1.DeleteTopicRequest) (*configsyncv1.DeleteTopicResponse, error) {
	return changing(n, func(g *Group) (*configsyncv1.DeleteTopicResponse, error) {
		err := remove(g.topics, req.GetName(), req.GetIfEtag())
		if err == nil && req.GetDropBacklog() {
			g.dropBacklog(req.GetName())
		}
		return &configsyncv1.DeleteTopicResponse{BacklogDropped: req.GetDropBacklog()}, err
	})
}

// GetTopic implements TopicService.
func (n *Node) GetTopic(_ context.Context, req *configsyncv1.GetTopicRequest) (*configsyncv1.GetTopicResponse, error) {
	n.group.mu.Lock()
	defer n.group.mu.Unlock()
	t, ok := n.group.topics[req.GetName()]
	if !ok {
		return nil, errNotFound.With("topic", req.GetName())
	}
	return &configsyncv1.GetTopicResponse{Topic: t}, nil
}

// ListTopics implements TopicService.
func (n *Node) ListTopics(_ context.Context, req *configsyncv1.ListTopicsRequest) (*configsyncv1.ListTopicsResponse, error) {
	n.group.mu.Lock()
	defer n.group.mu.Unlock()
	ts, next := list(n.group.topics, req.GetPrefix(), req.GetPageToken(), req.GetPageSize())
	return &configsyncv1.ListTopicsResponse{Topics: ts, NextPageToken: next}, nil
}

// CreateSubscriptionGroup implements SubscriptionGroupService.
func (n *Node) CreateSubscriptionGroup(_ context.Context, req *configsyncv1.CreateSubscriptionGroupRequest) (*configsyncv1.CreateSubscriptionGroupResponse, error) {
	return changingIf(n, req.GetIfTableVersion(), func(g *Group) (*configsyncv1.CreateSubscriptionGroupResponse, error) {
		s, err := write(g.groups, req.GetGroup(), true, false, 0, nil, defaultGroup)
		return &configsyncv1.CreateSubscriptionGroupResponse{Group: s}, err
	})
}

// UpdateSubscriptionGroup implements SubscriptionGroupService.
func (n *Node) UpdateSubscriptionGroup(_ context.Context, req *configsyncv1.UpdateSubscriptionGroupRequest) (*configsyncv1.UpdateSubscriptionGroupResponse, error) {
	return changingIf(n, req.GetIfTableVersion(), func(g *Group) (*configsyncv1.UpdateSubscriptionGroupResponse, error) {
		s, err := write(g.groups, req.GetGroup(), req.GetAllowMissing(), true, req.GetIfEtag(), req.GetUpdateMask().GetPaths(), defaultGroup)
		return &configsyncv1.UpdateSubscriptionGroupResponse{Group: s}, err
	})
}

// DeleteSubscriptionGroup implements SubscriptionGroupService.
func (n *Node) DeleteSubscriptionGroup(_ context.Context, req *configsyncv1.DeleteSubscriptionGroupRequest) (*configsyncv1.DeleteSubscriptionGroupResponse, error) {
	return changing(n, func(g *Group) (*configsyncv1.DeleteSubscriptionGroupResponse, error) {
		return &configsyncv1.DeleteSubscriptionGroupResponse{}, remove(g.groups, req.GetName(), req.GetIfEtag())
	})
}

// GetSubscriptionGroup implements SubscriptionGroupService.
func (n *Node) GetSubscriptionGroup(_ context.Context, req *configsyncv1.GetSubscriptionGroupRequest) (*configsyncv1.GetSubscriptionGroupResponse, error) {
	n.group.mu.Lock()
	defer n.group.mu.Unlock()
	s, ok := n.group.groups[req.GetName()]
	if !ok {
		return nil, errNotFound.With("group", req.GetName())
	}
	return &configsyncv1.GetSubscriptionGroupResponse{Group: s}, nil
}

// ListSubscriptionGroups implements SubscriptionGroupService.
func (n *Node) ListSubscriptionGroups(_ context.Context, req *configsyncv1.ListSubscriptionGroupsRequest) (*configsyncv1.ListSubscriptionGroupsResponse, error) {
	n.group.mu.Lock()
	defer n.group.mu.Unlock()
	ss, next := list(n.group.groups, req.GetPrefix(), req.GetPageToken(), req.GetPageSize())
	return &configsyncv1.ListSubscriptionGroupsResponse{Groups: ss, NextPageToken: next}, nil
}

// Describe implements DiscoveryService with what the status says.
func (n *Node) Describe(ctx context.Context, _ *clusterv1.DescribeRequest) (*clusterv1.DescribeResponse, error) {
	st, err := n.Status(ctx, nil)
	return &clusterv1.DescribeResponse{Kind: clusterv1.NodeKind_NODE_KIND_CONFIG_SYNC, Node: &clusterv1.Node{
		Cluster: st.GetCluster(), BrokerName: st.GetBrokerName(), NodeId: st.GetNodeId(),
		Beside: st.GetStorageAddress(), Master: st.GetOpen(),
	}}, err
}

// Status implements ConfigAdminService.
func (n *Node) Status(context.Context, *configsyncv1.StatusRequest) (*configsyncv1.StatusResponse, error) {
	g := n.group
	g.mu.Lock()
	defer g.mu.Unlock()
	leads := g.leader == n.number
	st := &configsyncv1.StatusResponse{
		Cluster: "DefaultCluster", BrokerName: "broker-a", NodeId: int64(n.number), Master: leads, Open: leads, Epoch: g.epoch,
		Address: n.Addr(), Version: "test",
	}
	state := configsyncv1.SyncState_SYNC_STATE_LEADING
	if !leads {
		st.Reason, st.Remedy, state = "SLAVE", "ask the master", configsyncv1.SyncState_SYNC_STATE_IN_SYNC
	}
	if g.leader >= 0 {
		st.MasterAddress = g.Nodes[g.leader].Addr()
	}
	for k := configsyncv1.Kind_KIND_TOPICS; k <= configsyncv1.Kind_KIND_SUBSCRIPTION_GROUPS; k++ {
		entries := len(g.topics)
		switch k { //nolint:exhaustive // topics are the default
		case configsyncv1.Kind_KIND_CONSUMER_OFFSETS:
			entries = len(g.offsets)
		case configsyncv1.Kind_KIND_DELAY_OFFSETS:
			entries = len(g.delays)
		case configsyncv1.Kind_KIND_SUBSCRIPTION_GROUPS:
			entries = len(g.groups)
		}
		st.Kinds = append(st.Kinds, &configsyncv1.KindStatus{Kind: k, State: state, Version: &configsyncv1.TableVersion{
			Kind: k, Entries: int64(entries), Sum: 0xabc, DataVersion: &configsyncv1.DataVersion{StateVersion: g.epoch, Counter: 7},
		}})
	}
	if g.status != nil {
		g.status(n, st)
	}
	return st, nil
}

// Export implements ConfigAdminService: topics alone have content, one JSON object each.
func (n *Node) Export(req *configsyncv1.ExportRequest, stream grpc.ServerStreamingServer[configsyncv1.ExportResponse]) error {
	names := map[configsyncv1.Kind]string{1: "topics.json", 2: "consumerOffset.json", 3: "delayOffset.json", 4: "subscriptionGroup.json"}
	for _, k := range slices.Sorted(maps.Keys(names)) {
		if len(req.GetKinds()) > 0 && !slices.Contains(req.GetKinds(), k) {
			continue
		}
		data := []byte("{")
		n.group.mu.Lock()
		for _, name := range slices.Sorted(maps.Keys(n.group.topics)) {
			if k == configsyncv1.Kind_KIND_TOPICS {
				b, err := protojson.Marshal(&configsyncv1.Topic{Name: name})
				if err != nil {
					n.group.mu.Unlock()
					return err
				}
				data = append(data, `"`+name+`":`+string(b)...)
			}
		}
		n.group.mu.Unlock()
		for piece := range slices.Chunk(append(data, "}\n"...), 8) {
			if err := stream.Send(&configsyncv1.ExportResponse{Kind: k, FileName: names[k], Data: piece}); err != nil {
				return err
			}
		}
	}
	return nil
}

// Import implements ConfigAdminService: each kind counts one added entry, and the size of its file as unchanged ones.
func (n *Node) Import(stream grpc.ClientStreamingServer[configsyncv1.ImportRequest, configsyncv1.ImportResponse]) error {
	n.group.mu.Lock()
	err := n.leads()
	n.group.mu.Unlock()
	if err != nil {
		return err
	}
	sizes := map[configsyncv1.Kind]int64{}
	for {
		req, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		sizes[req.GetKind()] += int64(len(req.GetData()))
	}
	resp := &configsyncv1.ImportResponse{}
	for _, k := range slices.Sorted(maps.Keys(sizes)) {
		resp.Results = append(resp.Results, &configsyncv1.ImportResult{Kind: k, Added: 1, Unchanged: sizes[k]})
	}
	return stream.SendAndClose(resp)
}

// Diff implements ConfigAdminService: what SetDiff says.
func (n *Node) Diff(req *configsyncv1.DiffRequest, stream grpc.ServerStreamingServer[configsyncv1.DiffResponse]) error {
	n.group.mu.Lock()
	ds := n.group.diff
	n.group.mu.Unlock()
	resp := &configsyncv1.DiffResponse{}
	for k := configsyncv1.Kind_KIND_TOPICS; k <= configsyncv1.Kind_KIND_SUBSCRIPTION_GROUPS; k++ {
		if len(req.GetKinds()) > 0 && !slices.Contains(req.GetKinds(), k) {
			continue
		}
		sum := &configsyncv1.DiffSummary{Kind: k, Same: 3}
		for _, d := range ds {
			if d.GetKind() == k {
				sum.Different++
				resp.Differences = append(resp.Differences, d)
			}
		}
		resp.Summaries = append(resp.Summaries, sum)
	}
	return stream.Send(resp)
}
