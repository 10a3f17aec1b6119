package mqadmin

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq/fastjson"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/nameserver"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// This file has the requests that describe the cluster and its topics. Tools add up the answers of a route's addresses.

func (h *Handlers) clusterInfo(ctx context.Context, r *request) (answer, error) {
	name, err := h.core.AskClusterName(ctx)
	if err != nil {
		return answer{}, err
	}
	brokers := object{}
	for _, b := range h.brokers {
		brokers[b.Name] = h.options.BrokerData(ctx, r, b)
	}
	return nameserver.BrokerDataAnswer(r, object{
		"brokerAddrTable": brokers, "clusterAddrTable": object{name: slices.Sorted(maps.Keys(brokers))},
	})
}

// topicList leaves out the broker groups that do not answer, as a name server does, unless none does.
func (h *Handlers) topicList(ctx context.Context, r *request) (answer, error) {
	lists, errs := route.AskAll(h.env.Brokers.Reachable(), func(b *broker) ([]string, error) {
		return h.topicNames[b.Index].get(ctx, b.ConfigClient().Topics().Version, func() (names []string, _ error) {
			err := b.ConfigClient().Topics().List(ctx, "", "", func(t *config.Topic) error {
				names = append(names, t.GetName())
				return nil
			})
			return names, err
		})
	})
	if err := cmp.Or(errs...); err != nil {
		return answer{}, err
	}
	names := append([]string{}, slices.Concat(lists...)...)
	names = slices.DeleteFunc(names, func(name string) bool { return !r.Caller.MaySeeRoute(name) })
	slices.Sort(names)
	return wire.JSONAnswer(object{"topicList": slices.Compact(names)})
}

func (h *Handlers) topicsOfCluster(ctx context.Context, r *request) (answer, error) {
	cluster := r.RequiredField("cluster")
	name, err := h.core.AskClusterName(ctx)
	if err = cmp.Or(r.Err, err); err != nil {
		return answer{}, err
	}
	if cluster != name {
		return wire.JSONAnswer(object{"topicList": []string{}})
	}
	return h.topicList(ctx, r)
}

// topicTable shows the type MIXED, which auto-created topics have, as NORMAL. The Dashboard lists no MIXED topic.
func (h *Handlers) topicTable(ctx context.Context, r *request) (answer, error) {
	b := r.Broker()
	if r.Err != nil {
		return answer{}, r.Err
	}
	file, err := h.topicTables[b.Index].get(ctx, b.ConfigClient().Topics().Version, func() ([]byte, error) {
		file, err := exportTable(ctx, b, configsyncv1.Kind_KIND_TOPICS)
		return bytes.ReplaceAll(file, []byte(`"message.type":"MIXED"`), []byte(`"message.type":"NORMAL"`)), err
	})
	if err != nil {
		return answer{}, err
	}
	return h.visibleTable(r, file, rights.Topic)
}

func (h *Handlers) groupTable(ctx context.Context, r *request) (answer, error) {
	b := r.Broker()
	if r.Err != nil {
		return answer{}, r.Err
	}
	file, err := exportTable(ctx, b, configsyncv1.Kind_KIND_SUBSCRIPTION_GROUPS)
	if err != nil {
		return answer{}, err
	}
	return h.visibleTable(r, file, rights.Group)
}

// exportTable returns the topic or group table in the format of RocketMQ's config file, without its indentation.
func exportTable(ctx context.Context, b *broker, kind config.Kind) ([]byte, error) {
	master, err := b.ConfigClient().FindMaster(ctx)
	if err != nil {
		return nil, err
	}
	admin, err := b.ConfigClient().Admin(master)
	if err != nil {
		return nil, err
	}
	files, err := admin.Export(ctx, kind)
	if err != nil || len(files) == 0 {
		return nil, cmp.Or(err, wire.Refuse(wire.SystemError, "config sync has sent no table"))
	}
	// Within a string of JSON, these characters are escaped.
	return slices.DeleteFunc(files[0].Data, func(c byte) bool { return c == '\n' || c == '\t' }), nil
}

// visibleTable answers with the part of a table's file that the caller may see.
func (h *Handlers) visibleTable(r *request, file []byte, resource func(string) rights.Resource) (answer, error) {
	if r.Caller.May(rights.Get, h.core.Gate.ClusterResource()) {
		return answer{Body: file}, nil
	}
	body, err := keepVisibleEntries(file, func(name string) bool { return maySee(r, resource(name)) })
	return answer{Body: body}, err
}

// keepVisibleEntries keeps a table's version and the shown entries. The file's other parts would reveal hidden names.
func keepVisibleEntries(file []byte, shown func(name string) bool) ([]byte, error) {
	in, out := fastjson.NewReader(file), fastjson.NewWriter(nil, false)
	pass := func(key string) error {
		raw, err := in.Raw()
		out.Key(key)
		out.Raw(raw)
		return err
	}
	out.Begin()
	err := in.Object(func(key []byte) error {
		switch part := string(key); part {
		case "dataVersion":
			return pass(part)
		case "topicConfigTable", "subscriptionGroupTable":
			out.Key(part)
			out.Begin()
			defer out.End()
			return in.Object(func(name []byte) error {
				if shown(string(name)) {
					return pass(string(name))
				}
				return in.Skip()
			})
		}
		return in.Skip()
	})
	out.End()
	return out.Bytes(), err
}

// queueDataByBroker returns a topic's queue data in the request's broker groups. It fails if none has the topic.
func (h *Handlers) queueDataByBroker(
	ctx context.Context, r *request, topic string, find func(context.Context, string) (route.Topic, error),
) (map[*broker]route.QueueData, error) {
	brokers := r.TargetBrokers()
	if r.Err != nil {
		return nil, r.Err
	}
	t, err := find(ctx, topic)
	byBroker := map[*broker]route.QueueData{}
	for _, b := range brokers {
		if data, there := t.QueuesAt(b.Broker); there {
			byBroker[b] = data
		}
	}
	if err == nil && len(byBroker) == 0 {
		err = route.ErrNoTopic.With("topic", topic)
	}
	return byBroker, err
}

func (h *Handlers) topicConfig(ctx context.Context, r *request) (answer, error) {
	byBroker, err := h.queueDataByBroker(ctx, r, r.RequiredField("topic"), h.core.CurrentTopic)
	if err != nil {
		return answer{}, err
	}
	t := byBroker[h.brokers[slices.IndexFunc(h.brokers, func(b *broker) bool { return byBroker[b].Config != nil })]].Config
	attributes := map[string]string{}
	maps.Copy(attributes, t.GetAttributes())
	return wire.JSONAnswer(object{
		"topicName": t.GetName(), "readQueueNums": t.GetReadQueues(), "writeQueueNums": t.GetWriteQueues(),
		"perm": t.GetPerm(), "topicSysFlag": t.GetSysFlag(), "order": t.GetOrder(), "attributes": attributes,
		"topicFilterType": strings.TrimPrefix(t.GetFilterType().String(), filterTypePrefix),
	})
}

// topicStats takes the topic from the cache, as tools have just asked for its route.
func (h *Handlers) topicStats(ctx context.Context, r *request) (answer, error) {
	topic := r.RequiredField("topic")
	byBroker, err := h.queueDataByBroker(ctx, r, topic, h.core.Topic)
	if errors.Is(err, route.ErrNoTopic) { // It may just have come to this broker group.
		byBroker, err = h.queueDataByBroker(ctx, r, topic, h.core.CurrentTopic)
	}
	if err != nil {
		return answer{}, err
	}
	var table wire.OffsetTable
	meanRate := 0.0 // Tools ask once for each broker group, and add up.
	for b, data := range byBroker {
		queues, stored, err := fetchQueues(ctx, b, &storagev1.ListQueuesRequest{Topic: topic, WithActivity: true})
		if err != nil {
			return answer{}, err
		}
		meanRate += perSecond(stored, (*storagev1.TrafficCount).GetMessages) / float64(len(byBroker))
		for id := range max(config.ServedQueues(data.Config), data.Config.GetWriteQueues()) {
			table.AddObject(b.MessageQueue(topic, id), // The value is RocketMQ's TopicOffset.
				wire.NamedNumber{Name: "lastUpdateTimestamp", Value: queues[id].lastStoreTime},
				wire.NamedNumber{Name: "maxOffset", Value: queues[id].max},
				wire.NamedNumber{Name: "minOffset", Value: queues[id].min})
		}
	}
	return table.Answer(fmt.Sprintf(`"topicPutTps":%.2f,`, meanRate)), nil
}

// offsetRange are the first and the next offset of a queue, with the store time of its last message if that is known.
type offsetRange struct{ min, max, lastStoreTime int64 }

func fetchQueueBounds(ctx context.Context, b *broker, topic string) (map[int32]offsetRange, error) {
	all, _, err := fetchQueues(ctx, b, &storagev1.ListQueuesRequest{Topic: topic})
	return all, err
}

// fetchQueues returns all pages of a topic's queues, and its sends of the last minute if the request asks for them.
func fetchQueues(
	ctx context.Context, b *broker, req *storagev1.ListQueuesRequest,
) (map[int32]offsetRange, *storagev1.TrafficWindow, error) {
	all := map[int32]offsetRange{}
	for {
		resp, err := fetchQueuePage(ctx, b, req)
		for _, q := range resp.GetQueues() {
			all[q.GetQueueId()] = offsetRange{client.Oldest(q), q.GetMaxQueueOffset(), q.GetLastStoreTimestamp()}
		}
		if resp.GetNextPageToken() == "" {
			return all, resp.GetStoredInLastMinute(), err
		}
		req = proto.CloneOf(req)
		req.PageToken = resp.GetNextPageToken()
	}
}

func (h *Handlers) groupsOfTopic(ctx context.Context, r *request) (answer, error) {
	topic, names := r.RequiredField("topic"), []string{}
	if r.Err != nil {
		return answer{}, r.Err
	}
	for _, b := range h.env.Brokers.Reachable() { // tools ask only one address
		ofTopic := &config.LagRequest{TopicPrefix: topic}
		err := b.ConfigClient().Offsets().ListLag(ctx, ofTopic, func(lag *config.Lag) error {
			if lag.GetTopic() == topic && maySee(r, rights.Group(lag.GetGroup())) {
				names = append(names, lag.GetGroup())
			}
			return nil
		})
		if err != nil {
			return answer{}, err
		}
	}
	slices.Sort(names)
	return wire.JSONAnswer(object{"groupList": slices.Compact(names)})
}
