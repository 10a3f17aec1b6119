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

func orderRequest() RequestType {
	return RequestType{
		Code: 101, Name: "GET_KV_CONFIG", handle: (*Server).getOrder,
		Right: onKey(), About: "`updateOrderConf -m get`, `updateTopic -o -b`: get an ordered topic's write queues",
	}
}

func routeRequests() []RequestType {
	updateCluster := Right{"Update on the cluster", func(r *Request) error {
		return r.Require(rights.Update, r.conn.s.core.Gate.Cluster)
	}}
	const ifChanged = "Update if it changes the topic"
	return []RequestType{
		{
			Code: 205, Name: "WIPE_WRITE_PERM_OF_BROKER", handle: (*Server).wipeWritePerm, Changes: true,
			Right: updateCluster, About: "`wipeWritePerm`: take a broker group out of the producers' routes",
		},
		{
			Code: 327, Name: "ADD_WRITE_PERM_OF_BROKER", handle: (*Server).addWritePerm, Changes: true,
			Right: updateCluster, About: "`addWritePerm`: put a broker group back into the producers' routes",
		},
		{
			Code: 25, Name: "UPDATE_BROKER_CONFIG", handle: (*Server).updateBrokerConfig, Changes: true,
			Right: updateCluster, Command: "topic update --perm",
			About: "`updateBrokerConfig`: set `brokerPermission`; other keys are refused",
		},
		{
			Code: 100, Name: "PUT_KV_CONFIG", handle: (*Server).putOrder, Changes: true,
			Right: onKey().And(ifChanged), Command: "topic update --order",
			About: "`updateTopic -o`, `updateOrderConf`: mark a topic as ordered; the value must list its write queues",
		},
		{
			Code: 102, Name: "DELETE_KV_CONFIG", handle: (*Server).deleteOrder, Changes: true,
			Right: onKey().And(ifChanged), Command: "topic update --order=false",
			About: "`deleteTopic`, `updateOrderConf -m delete`: mark a topic as not ordered",
		},
	}
}

func (s *Server) wipeWritePerm(ctx context.Context, r *Request) (Answer, error) {
	b := r.namedBroker()
	if r.Err != nil {
		return Answer{}, r.Err
	}
	n, err := b.Offered(ctx)
	if err == nil {
		err = b.Wipe(ctx)
	}
	return Answer{Fields: map[string]string{"wipeTopicCount": itoa(n)}}, err
}

// addWritePerm gives no topic a permission that its entry lacks.
func (s *Server) addWritePerm(ctx context.Context, r *Request) (Answer, error) {
	b := r.namedBroker()
	if r.Err != nil {
		return Answer{}, r.Err
	}
	if s.core.Retiring(ctx, b.Broker) {
		return Answer{}, Refuse(SystemError, "%s is being retired; first use `tandemctl retire %[1]s --undo`", b.Name)
	}
	n, err := b.Offered(ctx)
	if err == nil {
		err = b.Unwipe(ctx)
	}
	return Answer{Fields: map[string]string{"addTopicCount": itoa(n)}}, err
}

// namedBroker returns the broker group of the field brokerName, whatever the port.
func (r *Request) namedBroker() *Broker {
	name := r.Text("brokerName")
	b := r.conn.s.broker(name)
	if b == nil {
		r.Fail(Refuse(SystemError, "this proxy has no broker group %.64q; `clusterList` shows them", name))
		return nil
	}
	r.Audited = append(r.Audited, name)
	return b
}

// A name server keeps the write queues of an ordered topic in orderNamespace, as broker-a:4;broker-b:4, so that
// producers go on counting the queues of a broker that is down. Here routes do that for each topic that has `order`.
const orderNamespace = "ORDER_TOPIC_CONFIG"

func onKey() Right {
	return Right{"any right on the topic", func(r *Request) error { return r.RequireTopic(authz.See, r.Fields["key"]) }}
}

// orderedTopic returns the topic of a request about orderNamespace, as all broker groups have it.
func (s *Server) orderedTopic(ctx context.Context, r *Request) (route.Topic, error) {
	if namespace := r.Text("namespace"); namespace != orderNamespace {
		r.Fail(Refuse(NotSupported, "the proxy keeps no entries of the namespace %.64q; keep them in your "+
			"application's configuration, and mark ordered topics with `tandemctl topic update --order`", namespace))
	}
	name := r.Topic("key")
	if r.Err != nil {
		return route.Topic{}, r.Err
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

func (s *Server) getOrder(ctx context.Context, r *Request) (Answer, error) {
	t, err := s.orderedTopic(ctx, r)
	switch {
	case err != nil && !errors.Is(err, route.ErrNoTopic):
		return Answer{}, err
	case !t.Ordered():
		return Answer{Code: QueryNotFound, Remark: "there is no ordered topic of this name"}, nil
	}
	return Answer{Fields: map[string]string{"value": strings.Join(writeQueues(t), ";")}}, nil
}

func (s *Server) putOrder(ctx context.Context, r *Request) (Answer, error) {
	t, err := s.orderedTopic(ctx, r)
	if err != nil {
		return Answer{}, err
	}
	asked := slices.Sorted(strings.SplitSeq(strings.Trim(r.Fields["value"], "; "), ";"))
	if have := writeQueues(t); !slices.Equal(asked, have) {
		return Answer{}, Refuse(SystemError, "the route of an ordered topic lists its write queues, %s; "+
			"change them with `updateTopic`", strings.Join(have, ";"))
	}
	if t.Ordered() {
		return Answer{}, confirmOrder(ctx, t)
	}
	return Answer{}, r.setOrder(ctx, t, true)
}

func (s *Server) deleteOrder(ctx context.Context, r *Request) (Answer, error) {
	t, err := s.orderedTopic(ctx, r)
	switch {
	case errors.Is(err, route.ErrNoTopic): // `deleteTopic` has just removed it
		return Answer{}, nil
	case err != nil:
		return Answer{}, err
	case !t.Ordered():
		return Answer{}, confirmOrder(ctx, t)
	case t.Type == rocketmq.TypeFIFO || t.Type == rocketmq.TypeLite:
		return Answer{}, Refuse(SystemError, "the topic %s stays ordered, as its type is %s", t.Name, t.Type)
	}
	return Answer{}, r.setOrder(ctx, t, false)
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
func (r *Request) setOrder(ctx context.Context, t route.Topic, order bool) error {
	err := r.Caller.Check(rights.Update, rights.Topic(t.Name))
	for _, share := range t.Shares {
		if err == nil {
			e := &config.Topic{Name: t.Name, Order: order}
			_, err = share.Tables().Topics().Update(ctx, e, []string{"order"}, false, config.Condition{})
		}
	}
	return err
}
