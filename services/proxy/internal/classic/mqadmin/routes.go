package mqadmin

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// This file has the requests by which tools change the producers' routes. RocketMQ's name servers carry them out.

func (h *Handlers) routeRequestTypes() []requests.Type {
	const ifChanged = "Update if it changes the topic"
	return []requests.Type{
		{
			Code: 205, Name: "WIPE_WRITE_PERM_OF_BROKER", Handler: h.wipeWritePerm, IsAdminChange: true,
			Right: updateCluster, About: "`wipeWritePerm`: take a broker group out of the producers' routes",
		},
		{
			Code: 327, Name: "ADD_WRITE_PERM_OF_BROKER", Handler: h.addWritePerm, IsAdminChange: true,
			Right: updateCluster, About: "`addWritePerm`: put a broker group back into the producers' routes",
		},
		{
			Code: 25, Name: "UPDATE_BROKER_CONFIG", Handler: h.updateBrokerConfig, IsAdminChange: true,
			Right: updateCluster, TandemctlCommand: "topic update --perm",
			About: "`updateBrokerConfig`: set `brokerPermission`; other keys are refused",
		},
		{
			Code: 100, Name: "PUT_KV_CONFIG", Handler: h.putOrderConfig, IsAdminChange: true,
			Right: rightOnTopicField("key").WithNote(ifChanged), TandemctlCommand: "topic update --order",
			About: "`updateTopic -o`, `updateOrderConf`: mark a topic as ordered; the value must list its write queues",
		},
		{
			Code: 102, Name: "DELETE_KV_CONFIG", Handler: h.deleteOrderConfig, IsAdminChange: true,
			Right: rightOnTopicField("key").WithNote(ifChanged), TandemctlCommand: "topic update --order=false",
			About: "`deleteTopic`, `updateOrderConf -m delete`: mark a topic as not ordered",
		},
	}
}

func (h *Handlers) wipeWritePerm(ctx context.Context, r *request) (answer, error) {
	b := h.brokerNamedInRequest(r)
	if r.Err != nil {
		return answer{}, r.Err
	}
	n, err := b.CountWritableTopics(ctx)
	if err == nil {
		err = b.WipeWritePerm(ctx)
	}
	return answer{Fields: map[string]string{"wipeTopicCount": itoa(n)}}, err
}

// addWritePerm undoes wipeWritePerm. It gives no topic a permission that the topic's settings lack.
func (h *Handlers) addWritePerm(ctx context.Context, r *request) (answer, error) {
	b := h.brokerNamedInRequest(r)
	if r.Err != nil {
		return answer{}, r.Err
	}
	if h.core.IsBrokerRetiring(ctx, b) {
		return answer{}, wire.Refuse(wire.SystemError,
			"%s is being retired; first use `tandemctl retire %[1]s --undo`", b.Name)
	}
	n, err := b.CountWritableTopics(ctx)
	if err == nil {
		err = b.AddWritePerm(ctx)
	}
	return answer{Fields: map[string]string{"addTopicCount": itoa(n)}}, err
}

// brokerNamedInRequest returns the broker group of the field brokerName, whatever the port.
func (h *Handlers) brokerNamedInRequest(r *request) *route.Broker {
	name := r.RequiredField("brokerName")
	b := h.core.Broker(name)
	if b == nil {
		r.RecordErr(wire.Refuse(wire.SystemError,
			"this proxy has no broker group %.64q; `clusterList` shows them", name))
		return nil
	}
	r.AuditedResources = append(r.AuditedResources, name)
	return b
}

// A name server keeps the write queues of an ordered topic in orderNamespace, as broker-a:4;broker-b:4, so that
// producers go on counting the queues of a broker that is down. Here routes do that for each topic that has `order`.
const orderNamespace = "ORDER_TOPIC_CONFIG"

// topicOfOrderConfig returns the topic of a request about orderNamespace, as all broker groups have it.
func (h *Handlers) topicOfOrderConfig(ctx context.Context, r *request) (route.Topic, error) {
	if namespace := r.RequiredField("namespace"); namespace != orderNamespace {
		r.RecordErr(wire.Refuse(wire.NotSupported,
			"the proxy keeps no entries of the namespace %.64q; keep them in your "+
				"application's configuration, and mark ordered topics with `tandemctl topic update --order`",
			namespace))
	}
	name := r.TopicField("key")
	if r.Err != nil {
		return route.Topic{}, r.Err
	}
	t, err := h.core.CurrentTopic(ctx, name)
	if err == nil {
		t, err = h.core.CompleteOrderedRoute(ctx, t)
	}
	if err == nil {
		err = t.IncompleteErr()
	}
	return t, err
}

// orderConfigItems returns the items of a topic's entry in orderNamespace, sorted.
func orderConfigItems(t route.Topic) (items []string) {
	for _, data := range t.QueueDatas {
		items = append(items, data.Name+":"+itoa(data.Config.GetWriteQueues()))
	}
	slices.Sort(items)
	return items
}

func (h *Handlers) getOrderConfig(ctx context.Context, r *request) (answer, error) {
	t, err := h.topicOfOrderConfig(ctx, r)
	switch {
	case err != nil && !errors.Is(err, route.ErrNoTopic):
		return answer{}, err
	case !t.Ordered():
		return answer{Code: wire.QueryNotFound, Remark: "there is no ordered topic of this name"}, nil
	}
	return answer{Fields: map[string]string{"value": strings.Join(orderConfigItems(t), ";")}}, nil
}

// listOrderConfigs answers with all entries of a namespace. Only orderNamespace has any.
func (h *Handlers) listOrderConfigs(ctx context.Context, r *request) (answer, error) {
	namespace, items := r.RequiredField("namespace"), map[string][]string{}
	if r.Err != nil {
		return answer{}, r.Err
	}
	if namespace != orderNamespace {
		return answer{Code: wire.QueryNotFound, Remark: "the proxy keeps no entries of this namespace"}, nil
	}
	for _, b := range h.env.Brokers.Reachable() {
		err := b.ConfigClient().Topics().List(ctx, "", "", func(t *config.Topic) error {
			if config.Ordered(t) && maySee(r, rights.Topic(t.GetName())) {
				items[t.GetName()] = append(items[t.GetName()], b.Name+":"+itoa(t.GetWriteQueues()))
			}
			return nil
		})
		if err != nil {
			return answer{}, err
		}
	}
	table := object{}
	for topic, list := range items {
		table[topic] = strings.Join(slices.Sorted(slices.Values(list)), ";")
	}
	return wire.JSONAnswer(object{"table": table})
}

func (h *Handlers) putOrderConfig(ctx context.Context, r *request) (answer, error) {
	t, err := h.topicOfOrderConfig(ctx, r)
	if err != nil {
		return answer{}, err
	}
	asked := slices.Sorted(strings.SplitSeq(strings.Trim(r.Fields["value"], "; "), ";"))
	if have := orderConfigItems(t); !slices.Equal(asked, have) {
		return answer{}, wire.Refuse(wire.SystemError, "the route of an ordered topic lists its write queues, %s; "+
			"change them with `updateTopic`", strings.Join(have, ";"))
	}
	if t.Ordered() {
		return answer{}, awaitOrderFlagReplicated(ctx, t)
	}
	return answer{}, setOrderFlag(ctx, r, t, true)
}

func (h *Handlers) deleteOrderConfig(ctx context.Context, r *request) (answer, error) {
	t, err := h.topicOfOrderConfig(ctx, r)
	switch {
	case errors.Is(err, route.ErrNoTopic): // `deleteTopic` has just removed it
		return answer{}, nil
	case err != nil:
		return answer{}, err
	case !t.Ordered():
		return answer{}, awaitOrderFlagReplicated(ctx, t)
	case t.Type == rocketmq.TypeFIFO || t.Type == rocketmq.TypeLite:
		return answer{}, wire.Refuse(wire.SystemError, "the topic %s stays ordered, as its type is %s", t.Name, t.Type)
	}
	return answer{}, setOrderFlag(ctx, r, t, false)
}

// awaitOrderFlagReplicated handles a request that finds `order` as it wants it, and so may repeat an unconfirmed
// change. It sends each master an update that changes nothing, and fails only if that is not confirmed either.
func awaitOrderFlagReplicated(ctx context.Context, t route.Topic) error {
	for _, data := range t.QueueDatas {
		unchanged := config.Condition{Etag: data.Config.GetEtag()}
		if _, err := data.ConfigClient().FindMaster(ctx); err != nil || unchanged.Etag == 0 {
			continue
		}
		_, err := data.ConfigClient().Topics().Update(ctx, data.Config, []string{"order"}, false, unchanged)
		if errors.Is(err, config.ErrChangeNotConfirmed) {
			return err
		}
	}
	return nil
}

// setOrderFlag sets `order` of a topic in all broker groups that have it.
func setOrderFlag(ctx context.Context, r *request, t route.Topic, order bool) error {
	err := r.Caller.Check(rights.Update, rights.Topic(t.Name))
	for _, data := range t.QueueDatas {
		if err == nil {
			e := &config.Topic{Name: t.Name, Order: order}
			_, err = data.ConfigClient().Topics().Update(ctx, e, []string{"order"}, false, config.Condition{})
		}
	}
	return err
}
