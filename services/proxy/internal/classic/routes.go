package classic

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// Bits of a topic's perm.
const (
	permInherit   = 1
	permReadWrite = 6
)

// replySuffix follows the cluster's name in the topic that replies are sent to.
const replySuffix = "_REPLY_TOPIC"

// route lists the queues of a topic, also those of a broker group that is down: clients divide queues and choose
// them for ordered messages by this list.
func (s *Server) route(ctx context.Context, r *request) (answer, error) {
	name := r.text("topic")
	if r.err != nil {
		return answer{}, r.err
	}
	t, fallback, err := s.routed(ctx, name)
	if err != nil && name == rocketmq.TopicAutoCreate && r.conn.followsDeniedRoute() {
		fallback, err = queuesOf(1, permReadWrite|permInherit), nil
	}
	if errors.Is(err, route.ErrNoTopic) { // producers ask before each first send to a topic
		return answer{code: topicNotExist, remark: remarkOf(err)}, nil
	}
	if err != nil {
		return answer{}, err
	}
	var brokers, queues []object
	for _, l := range s.links {
		entry := fallback
		if share, there := t.At(l.Broker); there {
			entry = share.Config
		} else if named := s.link(name); named != nil && named != l && name != s.o.ClusterName {
			continue
		}
		if entry != nil {
			brokers = append(brokers, s.brokerData(r.conn, l))
			queues = append(queues, object{
				"brokerName": l.Name, "perm": entry.GetPerm(), "topicSysFlag": entry.GetSysFlag(),
				"readQueueNums": entry.GetReadQueues(), "writeQueueNums": entry.GetWriteQueues(),
			})
		}
	}
	return jsonAnswer(object{"brokerDatas": brokers, "filterServerTable": object{}, "queueDatas": queues})
}

// A producer hides why it has got no route, and asks for that of TBW102 in its place. With that route it sends, and its
// application sees the denial. deniedRouteTime is how long after a denial a connection gets it.
const deniedRouteTime = 5 * time.Second

func (c *conn) noteDeniedRoute() { c.routeDenied.Store(time.Now().UnixNano()) }

func (c *conn) followsDeniedRoute() bool {
	return time.Since(time.Unix(0, c.routeDenied.Load())) < deniedRouteTime
}

// routed returns a topic, and the entry for the broker groups that lack it; nil: they have no queue of it.
func (s *Server) routed(ctx context.Context, name string) (t route.Topic, fallback *config.Topic, err error) {
	switch {
	case name == rocketmq.TopicAutoCreate && s.o.CreateTopics:
		return t, queuesOf(s.o.Queues, permReadWrite|permInherit), nil
	case name == s.o.ClusterName+replySuffix:
		return t, queuesOf(1, permReadWrite), nil
	}
	if err = checkReadTopic(name); err != nil {
		err = route.ErrNoTopic.WithMsg("%v", err)
	} else {
		t, err = s.core.Current(ctx, name)
	}
	missing := errors.Is(err, route.ErrNoTopic)
	switch {
	// A consumer asks for its retry topic before its first heartbeat creates that, and again only after 30 s.
	case isRetry(name) && (err == nil || missing && checkTopic(name) == nil):
		return t, queuesOf(1, permReadWrite), nil
	// RocketMQ has topics of these names, by which createTopic of the Java client finds the brokers.
	case missing && (name == s.o.ClusterName || s.link(name) != nil):
		return t, queuesOf(1, permReadWrite), nil
	}
	return t, nil, err
}

func isRetry(topic string) bool { return strings.HasPrefix(topic, rocketmq.RetryPrefix) }

func queuesOf(n, perm int32) *config.Topic {
	return &config.Topic{ReadQueues: n, WriteQueues: n, Perm: &perm}
}

// brokerData names the proxy as the master, so a change of the real one is nothing that clients must learn.
func (s *Server) brokerData(c *conn, l *link) object {
	return object{"brokerAddrs": object{"0": c.address(l)}, "brokerName": l.Name, "cluster": s.o.ClusterName}
}

// share returns what a broker group has of a topic. It refuses only by the current table, not by the cache.
func (s *Server) share(
	ctx context.Context, l *link, topic string, fits func(route.Share) bool,
) (route.Topic, route.Share, error) {
	t, err := s.core.Topic(ctx, topic)
	share, there := t.At(l.Broker)
	if err == nil && (!there || !fits(share)) {
		t, err = s.core.Current(ctx, topic)
		share, there = t.At(l.Broker)
	}
	if err == nil && !there {
		err = t.Incomplete()
	}
	if err == nil && !there {
		err = route.ErrNoTopic.With("topic", topic).With("broker", l.Name).
			WithRemedy("create it there: `tandemctl topic create %s`", topic)
	}
	return t, share, err
}
