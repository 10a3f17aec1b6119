package classic

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// Bits of a topic's perm.
const (
	permInherit   = 1
	permWrite     = 2
	permReadWrite = 6
)

// ReplyTopicSuffix follows the cluster's name in the topic that replies are sent to.
const ReplyTopicSuffix = "_REPLY_TOPIC"

// queryRoute lists the queues of a topic, also in a broker group that is down: clients divide queues and choose
// them for ordered messages by this list.
func (s *Server) queryRoute(ctx context.Context, r *Request) (Answer, error) {
	name := r.RequiredField("topic")
	if r.Err != nil {
		return Answer{}, r.Err
	}
	if r.usesVIPChannel() && s.opts.OnVIPRouteQuery != nil {
		s.opts.OnVIPRouteQuery()
	}
	if r.fromGoClient() && r.conn.goRouteHistory.withholdRoute(name, r.Opaque, s.isolationNow()) {
		return Answer{}, r.conn.awaitGoClientTimeout()
	}
	if r.fromJava5Client() && r.conn.withholdJavaRoute(name, s.isolationNow()) {
		r.conn.routeUnknownAt.Store(time.Now().UnixNano())
		return Answer{}, errRouteWithheld
	}
	t, fallback, err := s.topicForRoute(ctx, name)
	if err == nil {
		t, err = s.core.CompleteOrderedRoute(ctx, t)
	}
	switch template := name == rocketmq.TopicAutoCreate; {
	case template && routeFailedRecently(&r.conn.routeUnknownAt):
		return Answer{}, errTemplateWithheld
	case template && err != nil && routeFailedRecently(&r.conn.routeRequestDeniedAt):
		fallback = topicWithQueues(1, permReadWrite|permInherit)
	case errors.Is(err, route.ErrNoTopic): // producers ask before each first send to a topic
		return Answer{Code: TopicNotExist, Remark: remarkOf(err)}, nil
	case err != nil:
		r.conn.routeUnknownAt.Store(time.Now().UnixNano())
		return Answer{}, err
	}
	var brokers, queues []object
	for _, b := range s.brokers {
		entry, perm := fallback, fallback.GetPerm()
		if data, there := t.QueuesAt(b.Broker); there {
			entry, perm = data.Config, routePermOf(t, data)
		} else if named := s.brokerByName(name); named != nil && named != b && name != s.opts.ClusterName {
			continue
		}
		if entry != nil {
			brokers = append(brokers, r.BrokerData(ctx, b))
			queues = append(queues, object{
				"brokerName": b.Name, "perm": perm, "topicSysFlag": entry.GetSysFlag(),
				"readQueueNums": entry.GetReadQueues(), "writeQueueNums": entry.GetWriteQueues(),
			})
		}
	}
	return r.BrokerDataAnswer(object{"brokerDatas": brokers, "filterServerTable": object{}, "queueDatas": queues})
}

// firstStandardJSONVersion is RocketMQ 4.9.4.
const firstStandardJSONVersion = 401

// BrokerDataAnswer is JSONAnswer for a body with results of BrokerData. Like a name server, it gives older clients the
// broker ids without quotes: the Lua client of APISIX looks for the master under the number 0.
func (r *Request) BrokerDataAnswer(body map[string]any) (Answer, error) {
	a, err := JSONAnswer(body)
	if r.Version < firstStandardJSONVersion && !strings.EqualFold(r.Field("acceptStandardJsonOnly"), "true") {
		a.Body = bytes.ReplaceAll(a.Body, []byte(`"brokerAddrs":{"0":`), []byte(`"brokerAddrs":{0:`))
	}
	return a, err
}

// usesVIPChannel reports whether the client, with its defaults, connects to the port two below a route's.
func (r *Request) usesVIPChannel() bool {
	return r.Language == frame.Java && firstVIPVersion <= r.Version && r.Version < firstNonVIPVersion
}

// routePermOf returns a broker group's permission in a route. Retry topics stay writable, as consumers send to them.
// A topic without write queues attracts no producer, and tools show its permission from the route.
func routePermOf(t route.Topic, data route.QueueData) int32 {
	if t.ShowsWritable(data) || isRetryTopic(t.Name) || data.Config.GetWriteQueues() == 0 {
		return data.Perm()
	}
	return data.Perm() &^ permWrite
}

// A producer hides why it has got no route, and asks for TBW102's route in its place. After a denial it gets one, so
// that it sends and its application sees the denial. After an outage it gets none: the topic may exist and be ordered,
// and keys would go to other queues. routeFailureWindow is how long after the failure that holds for a connection.
const routeFailureWindow = 5 * time.Second

var errTemplateWithheld = errors.Join(errNotLogged, errors.New("the route that was asked for before is not known"))

func (c *conn) recordDeniedRoute() { c.routeRequestDeniedAt.Store(time.Now().UnixNano()) }

func routeFailedRecently(at *atomic.Int64) bool {
	return time.Since(time.Unix(0, at.Load())) < routeFailureWindow
}

// topicForRoute returns a topic, and the settings that a route shows for the broker groups that lack it, if any.
func (s *Server) topicForRoute(ctx context.Context, name string) (t route.Topic, fallback *config.Topic, err error) {
	switch {
	case name == rocketmq.TopicAutoCreate && s.opts.AutoCreateTopics:
		template := topicWithQueues(s.opts.DefaultQueueCount, permReadWrite|permInherit)
		return s.core.AutoCreateTemplate(ctx, template), nil, nil
	case name == s.opts.ClusterName+ReplyTopicSuffix:
		return t, topicWithQueues(1, permReadWrite), nil
	}
	if err = checkReadTopic(name); err != nil {
		err = route.ErrNoTopic.WithMsg("%v", err)
	} else {
		t, err = s.core.TopicForClassicRoute(ctx, name)
	}
	missing := errors.Is(err, route.ErrNoTopic)
	missingWhereKnown := t.IncompleteErr() != nil && slices.ContainsFunc(s.core.Brokers(), t.IsMissingAt)
	switch {
	// A consumer asks for its retry topic before its first heartbeat creates that, and again only after 30 s.
	case isRetryTopic(name) && (err == nil || (missing || missingWhereKnown) && checkTopic(name) == nil):
		return t, topicWithQueues(1, permReadWrite), nil
	// RocketMQ has topics of these names, by which createTopic of the Java client finds the brokers.
	case missing && (name == s.opts.ClusterName || s.brokerByName(name) != nil):
		return t, topicWithQueues(1, permReadWrite), nil
	}
	return t, nil, err
}

func isRetryTopic(topic string) bool { return strings.HasPrefix(topic, rocketmq.RetryPrefix) }

func topicWithQueues(n, perm int32) *config.Topic {
	return &config.Topic{ReadQueues: n, WriteQueues: n, Perm: &perm}
}

// BrokerData returns a broker group's route entry, with one proxy as master and no slaves: the Go client gives up its
// heartbeats at the first address that fails, and the Java client waits there on the thread that also reads its routes.
func (r *Request) BrokerData(ctx context.Context, b *Broker) map[string]any {
	return object{
		"brokerAddrs": object{"0": r.routeAddress(ctx, b)}, "brokerName": b.Name, "cluster": b.server.opts.ClusterName,
		"enableActingMaster": false, // the Rust client demands the field
	}
}

// AnyQueuesFit lets QueueData accept whatever queues the cache has.
func AnyQueuesFit(route.Topic, route.QueueData) bool { return true }

// QueueData returns a topic and its queues in the broker group. If the cached queues do not fit, it fetches them.
func (b *Broker) QueueData(
	ctx context.Context, topic string, fits func(route.Topic, route.QueueData) bool,
) (route.Topic, route.QueueData, error) {
	t, err := b.server.core.TopicAt(ctx, b.Broker, topic)
	data, there := t.QueuesAt(b.Broker)
	if err == nil && (!there || !fits(t, data)) {
		t, err = b.server.core.CurrentTopic(ctx, topic)
		data, there = t.QueuesAt(b.Broker)
	}
	if err == nil && !there {
		err = t.IncompleteErr()
	}
	if err == nil && !there {
		err = route.ErrNoTopic.With("topic", topic).With("broker", b.Name).
			WithRemedy("create it there: `tandemctl topic create %s`", topic)
	}
	return t, data, err
}
