package classic

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq/fastjson"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// This file has the requests of tools that change nothing. Tools ask each address of a route and add the answers up.

// maxTimed bounds the queues of an answer for which a message is read to give its time.
const maxTimed = 256

func (s *Server) clusterInfo(ctx context.Context, r *Request) (Answer, error) {
	brokers := object{}
	for _, b := range s.brokers {
		brokers[b.Name] = s.brokerData(ctx, r, b)
	}
	return JSONAnswer(object{
		"brokerAddrTable": brokers, "clusterAddrTable": object{s.o.ClusterName: slices.Sorted(maps.Keys(brokers))},
	})
}

// topicList leaves out the broker groups that do not answer, as a name server does, unless none does.
func (s *Server) topicList(ctx context.Context, r *Request) (Answer, error) {
	lists, errs := route.AskAll(s.ReachableBrokers(), func(b *Broker) (names []string, _ error) {
		err := b.Tables().Topics().List(ctx, "", func(t *config.Topic) error {
			if r.sees(rights.Topic(t.GetName())) {
				names = append(names, t.GetName())
			}
			return nil
		})
		return names, err
	})
	if err := cmp.Or(errs...); err != nil {
		return Answer{}, err
	}
	names := append([]string{}, slices.Concat(lists...)...)
	slices.Sort(names)
	return JSONAnswer(object{"topicList": slices.Compact(names)})
}

func (s *Server) ReachableBrokers() []*Broker {
	if led := slices.DeleteFunc(slices.Clone(s.brokers), (*Broker).Leaderless); len(led) > 0 {
		return led
	}
	return s.brokers
}

// topicTable shows the type MIXED as NORMAL. The Dashboard lists no MIXED topic, and all that clients create are such.
func (s *Server) topicTable(ctx context.Context, r *Request) (Answer, error) {
	a, err := r.export(ctx, configsyncv1.Kind_KIND_TOPICS, rights.Topic)
	a.Body = bytes.ReplaceAll(a.Body, []byte(`"message.type":"MIXED"`), []byte(`"message.type":"NORMAL"`))
	return a, err
}

func (s *Server) groupTable(ctx context.Context, r *Request) (Answer, error) {
	return r.export(ctx, configsyncv1.Kind_KIND_SUBSCRIPTION_GROUPS, rights.Group)
}

// export answers with a table as RocketMQ's file has it, which is also the form of this answer.
func (r *Request) export(ctx context.Context, kind config.Kind, resource func(string) rights.Resource) (Answer, error) {
	tables := r.Broker().Tables()
	if r.Err != nil {
		return Answer{}, r.Err
	}
	master, err := tables.FindMaster(ctx)
	if err != nil {
		return Answer{}, err
	}
	admin, err := tables.Admin(master)
	if err != nil {
		return Answer{}, err
	}
	files, err := admin.Export(ctx, kind)
	if err != nil || len(files) == 0 {
		return Answer{}, cmp.Or(err, Refuse(SystemError, "config sync has sent no table"))
	}
	if r.Caller.May(rights.Get, r.conn.s.core.Gate.Cluster) {
		return Answer{Body: files[0].Data}, nil
	}
	body, err := filterTable(files[0].Data, func(name string) bool { return r.sees(resource(name)) })
	return Answer{Body: body}, err
}

// filterTable keeps the version of a table, and the entries that are shown. All else that the file has names others.
func filterTable(file []byte, shown func(name string) bool) ([]byte, error) {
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

// shares returns what the broker groups of a request have of its topic, at least one.
func (s *Server) shares(ctx context.Context, r *Request, topic string) (map[*Broker]route.Share, error) {
	brokers := r.Brokers()
	if r.Err != nil {
		return nil, r.Err
	}
	t, err := s.core.Current(ctx, topic)
	shares := map[*Broker]route.Share{}
	for _, b := range brokers {
		if share, there := t.At(b.Broker); there {
			shares[b] = share
		}
	}
	if err == nil && len(shares) == 0 {
		err = route.ErrNoTopic.With("topic", topic)
	}
	return shares, err
}

func (s *Server) topicConfig(ctx context.Context, r *Request) (Answer, error) {
	shares, err := s.shares(ctx, r, r.Text("topic"))
	if err != nil {
		return Answer{}, err
	}
	t := shares[s.brokers[slices.IndexFunc(s.brokers, func(b *Broker) bool { return shares[b].Config != nil })]].Config
	attributes := map[string]string{}
	maps.Copy(attributes, t.GetAttributes())
	return JSONAnswer(object{
		"topicName": t.GetName(), "readQueueNums": t.GetReadQueues(), "writeQueueNums": t.GetWriteQueues(),
		"perm": t.GetPerm(), "topicSysFlag": t.GetSysFlag(), "order": t.GetOrder(), "attributes": attributes,
		"topicFilterType": strings.TrimPrefix(t.GetFilterType().String(), filterTypePrefix),
	})
}

// OffsetTable is a map of Java's whose keys are queues. RocketMQ writes these keys as objects, which is no JSON.
type OffsetTable struct{ text []byte }

func (m *OffsetTable) Add(q MessageQueue, value any) {
	key, _ := json.Marshal(q)      // strings and a number
	text, _ := json.Marshal(value) // numbers
	if m.text != nil {
		m.text = append(m.text, ',')
	}
	m.text = fmt.Appendf(m.text, "%s:%s", key, text)
}

// Answer has the map as offsetTable, after other members of the object.
func (m *OffsetTable) Answer(before string) Answer {
	return Answer{Body: fmt.Appendf(nil, `{%s"offsetTable":{%s}}`, before, m.text)}
}

func (s *Server) topicStats(ctx context.Context, r *Request) (Answer, error) {
	topic := r.Text("topic")
	shares, err := s.shares(ctx, r, topic)
	if err != nil {
		return Answer{}, err
	}
	var table OffsetTable
	for b, share := range shares {
		ends, err := b.queues(ctx, topic)
		for id := range max(share.Config.GetReadQueues(), share.Config.GetWriteQueues()) {
			var last int64
			if err == nil && id < maxTimed {
				last, err = b.StoreTime(ctx, queue{topic, id}, ends[id].max-1)
			}
			table.Add(MessageQueue{b.Name, id, topic},
				object{"minOffset": ends[id].min, "maxOffset": ends[id].max, "lastUpdateTimestamp": last})
		}
		if err != nil {
			return Answer{}, err
		}
	}
	tps, err := meanRate(ctx, slices.Collect(maps.Keys(shares)), storedMessages, topic, "")
	return table.Answer(fmt.Sprintf(`"topicPutTps":%.2f,`, tps)), err
}

// queues returns the bounds of a topic's queues, by id.
func (b *Broker) queues(ctx context.Context, topic string) (map[int32]bounds, error) {
	all := map[int32]bounds{}
	for req := (&storagev1.ListQueuesRequest{Topic: topic}); ; {
		resp, err := b.listQueues(ctx, req)
		for _, q := range resp.GetQueues() {
			all[q.GetQueueId()] = bounds{client.Oldest(q), q.GetMaxQueueOffset()}
		}
		req.PageToken = resp.GetNextPageToken()
		if req.GetPageToken() == "" {
			return all, err
		}
	}
}

func (s *Server) groupsOfTopic(ctx context.Context, r *Request) (Answer, error) {
	topic, names := r.Text("topic"), []string{}
	if r.Err != nil {
		return Answer{}, r.Err
	}
	for _, b := range s.ReachableBrokers() { // tools ask only one address
		err := b.Tables().Offsets().Lag(ctx, "", topic, func(lag *config.Lag) error {
			if lag.GetTopic() == topic && r.sees(rights.Group(lag.GetGroup())) {
				names = append(names, lag.GetGroup())
			}
			return nil
		})
		if err != nil {
			return Answer{}, err
		}
	}
	slices.Sort(names)
	return JSONAnswer(object{"groupList": slices.Compact(names)})
}
