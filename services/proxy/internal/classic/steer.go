package classic

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// This file has the requests by which tools steer producers. RocketMQ's name servers carry them out.

func orderRequest() kind {
	return kind{
		code: 101, name: "GET_KV_CONFIG", handle: (*Server).getOrder,
		right: onKey(), about: "`updateOrderConf -m get`, `updateTopic -o -b`: get an ordered topic's write queues",
	}
}

func routeRequests() []kind {
	updateCluster := right{"Update on the cluster", func(r *request) error {
		return r.need(rights.Update, r.conn.s.core.Gate.Cluster)
	}}
	const ifChanged = "Update if it changes the topic"
	return []kind{
		{
			code: 205, name: "WIPE_WRITE_PERM_OF_BROKER", handle: (*Server).wipeWritePerm, changes: true,
			right: updateCluster, about: "`wipeWritePerm`: take a broker group out of the producers' routes",
		},
		{
			code: 327, name: "ADD_WRITE_PERM_OF_BROKER", handle: (*Server).addWritePerm, changes: true,
			right: updateCluster, about: "`addWritePerm`: put a broker group back into the producers' routes",
		},
		{
			code: 25, name: "UPDATE_BROKER_CONFIG", handle: (*Server).updateBrokerConfig, changes: true,
			right: updateCluster, instead: "topic update --perm",
			about: "`updateBrokerConfig`: set `brokerPermission`; other keys are refused",
		},
		{
			code: 100, name: "PUT_KV_CONFIG", handle: (*Server).putOrder, changes: true,
			right: onKey().and(ifChanged), instead: "topic update --order",
			about: "`updateTopic -o`, `updateOrderConf`: mark a topic as ordered; the value must list its write queues",
		},
		{
			code: 102, name: "DELETE_KV_CONFIG", handle: (*Server).deleteOrder, changes: true,
			right: onKey().and(ifChanged), instead: "topic update --order=false",
			about: "`deleteTopic`, `updateOrderConf -m delete`: mark a topic as not ordered",
		},
	}
}

func (s *Server) wipeWritePerm(ctx context.Context, r *request) (answer, error) {
	b := r.namedBroker()
	if r.err != nil {
		return answer{}, r.err
	}
	n, err := b.Offered(ctx)
	if err == nil {
		err = b.Wipe(ctx)
	}
	return answer{fields: map[string]string{"wipeTopicCount": itoa(n)}}, err
}

// addWritePerm gives no topic a permission that its entry lacks.
func (s *Server) addWritePerm(ctx context.Context, r *request) (answer, error) {
	b := r.namedBroker()
	if r.err != nil {
		return answer{}, r.err
	}
	if s.core.Retiring(ctx, b.Broker) {
		return answer{}, refuse(systemError, "%s is being retired; first use `tandemctl retire %[1]s --undo`", b.Name)
	}
	n, err := b.Offered(ctx)
	if err == nil {
		err = b.Unwipe(ctx)
	}
	return answer{fields: map[string]string{"addTopicCount": itoa(n)}}, err
}

// namedBroker returns the broker group of the field brokerName, whatever the port.
func (r *request) namedBroker() *broker {
	name := r.text("brokerName")
	b := r.conn.s.broker(name)
	if b == nil {
		r.fail(refuse(systemError, "this proxy has no broker group %.64q; `clusterList` shows them", name))
		return nil
	}
	r.changed = append(r.changed, name)
	return b
}

// A name server keeps the write queues of an ordered topic in orderNamespace, as broker-a:4;broker-b:4, so that
// producers go on counting the queues of a broker that is down. Here routes do that for each topic that has `order`.
const orderNamespace = "ORDER_TOPIC_CONFIG"

func onKey() right {
	return right{"any right on the topic", func(r *request) error { return r.needTopic(authz.See, r.Fields["key"]) }}
}

// orderedTopic returns the topic of a request about orderNamespace, as all broker groups have it.
func (s *Server) orderedTopic(ctx context.Context, r *request) (route.Topic, error) {
	if namespace := r.text("namespace"); namespace != orderNamespace {
		r.fail(refuse(notSupported, "the proxy keeps no entries of the namespace %.64q; keep them in your "+
			"application's configuration, and mark ordered topics with `tandemctl topic update --order`", namespace))
	}
	name := r.topic("key")
	if r.err != nil {
		return route.Topic{}, r.err
	}
	t, err := s.core.Current(ctx, name)
	if err == nil {
		t, err = s.core.ForRoute(ctx, t)
	}
	if err == nil {
		err = t.Incomplete()
	}
	return t, err
}

// writeQueues returns the items of a topic's entry in orderNamespace, sorted.
func writeQueues(t route.Topic) (items []string) {
	for _, share := range t.Shares {
		items = append(items, share.Name+":"+itoa(share.Config.GetWriteQueues()))
	}
	slices.Sort(items)
	return items
}

func (s *Server) getOrder(ctx context.Context, r *request) (answer, error) {
	t, err := s.orderedTopic(ctx, r)
	switch {
	case err != nil && !errors.Is(err, route.ErrNoTopic):
		return answer{}, err
	case !t.Ordered():
		return answer{code: queryNotFound, remark: "there is no ordered topic of this name"}, nil
	}
	return answer{fields: map[string]string{"value": strings.Join(writeQueues(t), ";")}}, nil
}

func (s *Server) putOrder(ctx context.Context, r *request) (answer, error) {
	t, err := s.orderedTopic(ctx, r)
	if err != nil {
		return answer{}, err
	}
	asked := slices.Sorted(strings.SplitSeq(strings.Trim(r.Fields["value"], "; "), ";"))
	if have := writeQueues(t); !slices.Equal(asked, have) {
		return answer{}, refuse(systemError, "the route of an ordered topic lists its write queues, %s; "+
			"change them with `updateTopic`", strings.Join(have, ";"))
	}
	if t.Ordered() {
		return answer{}, confirmOrder(ctx, t)
	}
	return answer{}, r.setOrder(ctx, t, true)
}

func (s *Server) deleteOrder(ctx context.Context, r *request) (answer, error) {
	t, err := s.orderedTopic(ctx, r)
	switch {
	case errors.Is(err, route.ErrNoTopic): // `deleteTopic` has just removed it
		return answer{}, nil
	case err != nil:
		return answer{}, err
	case !t.Ordered():
		return answer{}, confirmOrder(ctx, t)
	case t.Type == rocketmq.TypeFIFO || t.Type == rocketmq.TypeLite:
		return answer{}, refuse(systemError, "the topic %s stays ordered, as its type is %s", t.Name, t.Type)
	}
	return answer{}, r.setOrder(ctx, t, false)
}

// confirmOrder serves a request that finds `order` as it wants it, and so may repeat an unconfirmed change. It sends
// each master an update that changes nothing, and fails only if that is not confirmed either.
func confirmOrder(ctx context.Context, t route.Topic) error {
	for _, share := range t.Shares {
		unchanged := config.Condition{Etag: share.Config.GetEtag()}
		if _, err := share.Tables().FindMaster(ctx); err != nil || unchanged.Etag == 0 {
			continue
		}
		_, err := share.Tables().Topics().Update(ctx, share.Config, []string{"order"}, false, unchanged)
		if errors.Is(err, config.ErrChangeNotConfirmed) {
			return err
		}
	}
	return nil
}

// setOrder sets `order` of a topic in all broker groups that have it.
func (r *request) setOrder(ctx context.Context, t route.Topic, order bool) error {
	err := r.who.Check(rights.Update, rights.Topic(t.Name))
	for _, share := range t.Shares {
		if err == nil {
			e := &config.Topic{Name: t.Name, Order: order}
			_, err = share.Tables().Topics().Update(ctx, e, []string{"order"}, false, config.Condition{})
		}
	}
	return err
}
