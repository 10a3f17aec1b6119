package mqadmin

import (
	"context"
	"slices"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/brokers"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
)

// This file answers mqadmin's commands about lite topics. A figure that Tandem does not measure is -1.

func (h *Handlers) liteRequestTypes() []requests.Type {
	const parentField = "parentTopic"
	onGroupAndParent := requests.Right{Doc: "any right on the group and on the topic", Check: func(r *request) error {
		return r.AuthorizeGroupAndTopic(authz.See, r.Fields["group"], r.Fields[parentField])
	}}
	return []requests.Type{
		{
			Code: 200074, Name: "GET_BROKER_LITE_INFO", Handler: h.brokerLiteInfo,
			Right: getCluster.WithNote(answerIsFiltered), About: "`getBrokerLiteInfo`",
		},
		{
			Code: 200075, Name: "GET_PARENT_TOPIC_INFO", Handler: h.parentTopicInfo,
			Right: requests.OnTopic(authz.See).WithNote(answerIsFiltered), About: "`getParentTopicInfo`",
		},
		{
			Code: 200076, Name: "GET_LITE_TOPIC_INFO", Handler: h.liteTopicInfo,
			Right: rightOnTopicField(parentField).WithNote(answerIsFiltered), About: "`getLiteTopicInfo`",
		},
		{
			Code: 200077, Name: "GET_LITE_CLIENT_INFO", Handler: h.liteClientInfo,
			Right: onGroupAndParent, About: "`getLiteClientInfo`",
		},
		{
			Code: 200078, Name: "GET_LITE_GROUP_INFO", Handler: h.liteGroupInfo,
			Right: requests.OnGroup(authz.See, "group").WithNote("any right on its parent topic"),
			About: "`getLiteGroupInfo`",
		},
	}
}

func fetchParentTopic(ctx context.Context, b *broker, name string) (*config.Topic, error) {
	t, err := b.ConfigClient().Topics().Get(ctx, name)
	switch kind := rocketmq.TopicType(t.GetAttributes()); {
	case errdefs.ClassOf(err) == errdefs.NotFound:
		return nil, wire.Refuse(wire.TopicNotExist, "the topic %s does not exist on %s", name, b.Name)
	case err == nil && kind != rocketmq.TypeLite:
		return nil, wire.Refuse(wire.InvalidParameter,
			"the topic %s has the type %s, so it has no lite topics", name, kind)
	}
	return t, err
}

// parentTopicOfGroup returns the topic that a lite group is bound to.
func parentTopicOfGroup(ctx context.Context, b *broker, group string) (string, error) {
	g, err := b.ConfigClient().Groups().Get(ctx, group)
	parent := rocketmq.LiteGroupOf(g.GetAttributes()).Parent
	switch {
	case errdefs.ClassOf(err) == errdefs.NotFound:
		return "", wire.Refuse(wire.GroupNotExist, "the group %s does not exist on %s", group, b.Name)
	case err == nil && parent == "":
		return "", wire.Refuse(wire.InvalidParameter, "the group %s is no lite group, as it lacks the attribute %s",
			group, rocketmq.AttributeLiteParent)
	}
	return parent, err
}

// liteGroupsByParent returns the lite groups that the caller may see, by parent topic.
func liteGroupsByParent(ctx context.Context, r *request, b *broker) (map[string][]string, error) {
	all := map[string][]string{}
	return all, b.ConfigClient().Groups().List(ctx, "", "", func(g *config.Group) error {
		parent := rocketmq.LiteGroupOf(g.GetAttributes()).Parent
		if parent != "" && maySee(r, rights.Group(g.GetName())) && maySee(r, rights.Topic(parent)) {
			all[parent] = append(all[parent], g.GetName())
		}
		return nil
	})
}

func fetchQueuePage(
	ctx context.Context, b *broker, req *storagev1.ListQueuesRequest,
) (*storagev1.ListQueuesResponse, error) {
	return brokers.LookUp(ctx, b, storagev1.MessageServiceClient.ListQueues, req)
}

// liteExpiryMinutes returns the expiry of a parent's lite topics as RocketMQ has it: -1 means never.
func liteExpiryMinutes(t *config.Topic) int64 {
	if d := rocketmq.LiteExpiration(t.GetAttributes()); d > 0 {
		return int64(d / time.Minute)
	}
	return -1
}

func (h *Handlers) brokerLiteInfo(ctx context.Context, r *request) (answer, error) {
	b := r.Broker()
	if r.Err != nil {
		return answer{}, r.Err
	}
	expiries := map[string]int64{}
	err := b.ConfigClient().Topics().List(ctx, "", "", func(t *config.Topic) error {
		if rocketmq.TopicType(t.GetAttributes()) == rocketmq.TypeLite && maySee(r, rights.Topic(t.GetName())) {
			expiries[t.GetName()] = liteExpiryMinutes(t)
		}
		return nil
	})
	if err != nil {
		return answer{}, err
	}
	count, limit := int64(0), int64(-1)
	for parent := range expiries {
		resp, err := fetchQueuePage(ctx, b, &storagev1.ListQueuesRequest{LiteParent: parent, PageSize: 1})
		if err != nil {
			return answer{}, err
		}
		count, limit = count+resp.GetLiteCount(), resp.GetLiteLimit()
	}
	groups, err := liteGroupsByParent(ctx, r, b)
	if err != nil {
		return answer{}, err
	}
	return wire.JSONAnswer(object{
		"storeType": "default", "maxLmqNum": limit, "currentLmqNum": count, "topicMeta": expiries, "groupMeta": groups,
		"liteSubscriptionCount": -1, "orderInfoCount": -1, "cqTableSize": -1, "offsetTableSize": -1, "eventMapSize": -1,
	})
}

func (h *Handlers) parentTopicInfo(ctx context.Context, r *request) (answer, error) {
	b, parent := r.Broker(), r.TopicField("topic")
	if r.Err != nil {
		return answer{}, r.Err
	}
	t, err := fetchParentTopic(ctx, b, parent)
	if err != nil {
		return answer{}, err
	}
	resp, err := fetchQueuePage(ctx, b, &storagev1.ListQueuesRequest{LiteParent: parent, PageSize: 1})
	if err != nil {
		return answer{}, err
	}
	groups, err := liteGroupsByParent(ctx, r, b)
	if err != nil {
		return answer{}, err
	}
	return wire.JSONAnswer(object{
		"topic": parent, "ttl": liteExpiryMinutes(t), "groups": append([]string{}, groups[parent]...), "lmqNum": -1,
		"liteTopicCount": resp.GetLiteCount(),
	})
}

// liteTopicInfo says that a lite topic is sharded to the broker group if it has messages there.
func (h *Handlers) liteTopicInfo(ctx context.Context, r *request) (answer, error) {
	b, parent, name := r.Broker(), r.TopicField("parentTopic"), r.Fields["liteTopic"]
	if r.RecordErr(rocketmq.CheckLiteTopic(name)); r.Err != nil {
		return answer{}, r.Err
	}
	if _, err := fetchParentTopic(ctx, b, parent); err != nil {
		return answer{}, err
	}
	resp, err := fetchQueuePage(ctx, b, &storagev1.ListQueuesRequest{Topic: rocketmq.LiteQueue(parent, name)})
	if err != nil {
		return answer{}, err
	}
	var q *storagev1.Queue
	if len(resp.GetQueues()) > 0 {
		q = resp.GetQueues()[0]
	}
	groups, err := liteGroupsByParent(ctx, r, b)
	if err != nil {
		return answer{}, err
	}
	subscribers := []object{}
	for _, group := range groups[parent] {
		d, err := b.Coordinator.DescribeSubscribers(ctx, group, name)
		if err != nil {
			return answer{}, err
		}
		for _, m := range d.GetMembers() {
			subscribers = append(subscribers, object{"clientId": m.GetClientId(), "group": group})
		}
	}
	return wire.JSONAnswer(object{
		"parentTopic": parent, "liteTopic": name, "subscriber": subscribers, "shardingToBroker": q != nil,
		"topicOffset": object{
			"minOffset": q.GetMinQueueOffset(), "maxOffset": q.GetMaxQueueOffset(),
			"lastUpdateTimestamp": q.GetLastStoreTimestamp(),
		},
	})
}

func (h *Handlers) liteClientInfo(ctx context.Context, r *request) (answer, error) {
	const defaultCount = 1000
	b, parent, group, id := r.Broker(), r.TopicField("parentTopic"), r.GroupField("group"), r.RequiredField("clientId")
	most := max(r.IntFieldOr("maxCount", defaultCount), 0)
	if r.Err != nil {
		return answer{}, r.Err
	}
	bound, err := parentTopicOfGroup(ctx, b, group)
	if err != nil {
		return answer{}, err
	}
	if bound != parent {
		return answer{}, wire.Refuse(wire.InvalidParameter, "the group %s is not bound to the topic %s", group, parent)
	}
	d, err := b.Coordinator.DescribeMember(ctx, group, id)
	if err != nil {
		return answer{}, err
	}
	info := object{
		"parentTopic": parent, "group": group, "clientId": id, "liteTopicCount": -1, "lastAccessTime": -1,
		"lastConsumeTime": -1,
	}
	isMeant := func(m *configsyncv1.GroupMember) bool { return m.GetClientId() == id }
	if i := slices.IndexFunc(d.GetMembers(), isMeant); i >= 0 {
		m := d.GetMembers()[i]
		info["liteTopicCount"] = m.GetLiteTopicCount()
		info["liteTopicSet"] = m.GetLiteTopics()[:min(int64(len(m.GetLiteTopics())), most)]
		info["lastAccessTime"] = time.Now().Add(-m.GetSilence().AsDuration()).UnixMilli()
	}
	return wire.JSONAnswer(info)
}

func (h *Handlers) liteGroupInfo(ctx context.Context, r *request) (answer, error) {
	b, group, name, most := r.Broker(), r.GroupField("group"), r.Fields["liteTopic"], max(r.IntFieldOr("topK", 0), 0)
	if r.Err != nil {
		return answer{}, r.Err
	}
	parent, err := parentTopicOfGroup(ctx, b, group)
	if err != nil {
		return answer{}, err
	}
	if err := r.AuthorizeTopic(authz.See, parent); err != nil {
		return answer{}, err
	}
	var row *config.Lag
	req := &config.LagRequest{Group: group, TopicPrefix: parent, LiteTopic: name}
	if err := b.ConfigClient().Offsets().ListLag(ctx, req, func(l *config.Lag) error {
		if l.GetLite() != nil {
			row = l
		}
		return nil
	}); err != nil {
		return answer{}, err
	}
	info := object{
		"group": group, "parentTopic": parent, "liteTopic": name, "totalLagCount": row.GetLag(),
		"earliestUnconsumedTimestamp": -1,
	}
	if delayed := row.GetLite().GetMostDelayed(); len(delayed) > 0 {
		info["earliestUnconsumedTimestamp"] = oldestUnconsumedTime(delayed[0])
	}
	if name == "" {
		info["lagCountTopK"] = liteLagsJSON(row.GetLite().GetLargest(), most)
		info["lagTimestampTopK"] = liteLagsJSON(row.GetLite().GetMostDelayed(), most)
	} else if row.GetLite().GetTopics() > 0 {
		info["liteTopicOffsetWrapper"] = object{
			"brokerOffset": row.GetMaxOffset(), "consumerOffset": row.GetMaxOffset() - row.GetLag(),
		}
	}
	return wire.JSONAnswer(info)
}

func oldestUnconsumedTime(t *configsyncv1.LiteTopicLag) int64 {
	if t.GetOldestStored() == nil {
		return -1
	}
	return t.GetOldestStored().AsTime().UnixMilli()
}

func liteLagsJSON(topics []*configsyncv1.LiteTopicLag, most int64) []object {
	all := []object{}
	for _, t := range topics[:min(int64(len(topics)), most)] {
		all = append(all, object{
			"liteTopic": t.GetName(), "lagCount": t.GetLag(), "earliestUnconsumedTimestamp": oldestUnconsumedTime(t),
		})
	}
	return all
}
