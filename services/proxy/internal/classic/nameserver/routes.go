package nameserver

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/pkg/atomictime"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/services/proxy/internal/access"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/brokers"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// Bits of a topic's perm.
const (
	permInherit   = 1
	permWrite     = 2
	permReadWrite = 6
)

// QueryRoute lists the queues of a topic, also in a broker group that is down: clients divide queues and choose
// them for ordered messages by this list.
func (c *Conn) QueryRoute(ctx context.Context, r *requests.Request) (wire.Answer, error) {
	s, name := c.service, r.RequiredField("topic")
	if r.Err != nil {
		return wire.Answer{}, r.Err
	}
	if usesVIPChannel(r) && s.opts.OnVIPRouteQuery != nil {
		s.opts.OnVIPRouteQuery()
	}
	if r.FromGoClient() && c.goRouteHistory.withholdRoute(name, r.Opaque, s.isolationNow()) {
		return wire.Answer{}, c.awaitGoClientTimeout()
	}
	if fromJava5Client(r) && c.withholdJavaRoute(name, s.isolationNow()) {
		c.routeUnknownAt.Store(time.Now())
		return wire.Answer{}, errRouteWithheld
	}
	t, fallback, err := s.TopicForRoute(ctx, name)
	if err == nil {
		t, err = s.env.Core.CompleteOrderedRoute(ctx, t)
	} else {
		err = s.env.Core.ErrorForCreator(ctx, t, err)
	}
	switch template := name == rocketmq.TopicAutoCreate; {
	case template && routeFailedRecently(&c.routeUnknownAt):
		return wire.Answer{}, errTemplateWithheld
	case template && err != nil && routeFailedRecently(&c.routeRequestDeniedAt):
		fallback = topicWithQueues(1, permReadWrite|permInherit)
	case errors.Is(err, route.ErrNoTopic): // producers ask before each first send to a topic
		return wire.Answer{Code: wire.TopicNotExist, Remark: requests.RemarkOf(err)}, nil
	case err != nil:
		c.routeUnknownAt.Store(time.Now())
		return wire.Answer{}, err
	}
	var body wire.Route
	for _, b := range s.brokers {
		entry, perm := fallback, fallback.GetPerm()
		if data, there := t.QueuesAt(b.Broker); there {
			entry, perm = data.Config, routePermOf(t, data)
		} else if named := s.env.Brokers.ByName(name); named != nil && named != b && name != s.env.Core.ClusterName() {
			continue
		}
		if entry != nil {
			body.BrokerDatas = append(body.BrokerDatas, c.BrokerData(ctx, r, b))
			body.QueueDatas = append(body.QueueDatas, wire.QueueData{
				BrokerName: b.Name, Perm: perm, TopicSysFlag: entry.GetSysFlag(),
				ReadQueueNums: config.ServedQueues(entry), WriteQueueNums: entry.GetWriteQueues(),
			})
		}
	}
	return BrokerDataAnswer(r, &body)
}

// firstStandardJSONVersion is RocketMQ 4.9.4.
const firstStandardJSONVersion = 401

// BrokerDataAnswer is JSONAnswer for a body with results of BrokerData. Like a name server, it gives older clients the
// broker ids without quotes: the Lua client of APISIX looks for the master under the number 0.
func BrokerDataAnswer(r *requests.Request, body any) (wire.Answer, error) {
	a, err := wire.JSONAnswer(body)
	if r.Version < firstStandardJSONVersion && !strings.EqualFold(r.Field("acceptStandardJsonOnly"), "true") {
		a.Body = bytes.ReplaceAll(a.Body, []byte(`"brokerAddrs":{"0":`), []byte(`"brokerAddrs":{0:`))
	}
	return a, err
}

// usesVIPChannel reports whether the client, with its defaults, connects to the port two below a route's.
func usesVIPChannel(r *requests.Request) bool {
	return r.Language == frame.Java && wire.UsesVIPChannel(r.Version)
}

// routePermOf returns a broker group's permission in a route. Retry topics stay writable, as consumers send to them.
// A topic without write queues attracts no producer, and tools show its permission from the route.
func routePermOf(t route.Topic, data route.QueueData) int32 {
	if t.ShowsWritable(data) || wire.IsRetryTopic(t.Name) || data.Config.GetWriteQueues() == 0 {
		return data.Perm()
	}
	return data.Perm() &^ permWrite
}

// A producer hides why it has got no route, and asks for TBW102's route in its place. After a denial it gets one, so
// that it sends and its application sees the denial. After an outage it gets none if the topic may exist and be
// ordered, as keys would go to other queues.
// routeFailureWindow is how long after the failure that holds for a connection.
const routeFailureWindow = 5 * time.Second

var errTemplateWithheld = errors.Join(wire.ErrNotLogged, errors.New("the route that was asked for before is not known"))

func (c *Conn) recordDeniedRoute() { c.routeRequestDeniedAt.Store(time.Now()) }

func routeFailedRecently(at *atomictime.Time) bool {
	return time.Since(at.Load()) < routeFailureWindow
}

// TopicForRoute returns a topic, and the settings that a route shows for the broker groups that lack it, if any.
func (s *Service) TopicForRoute(ctx context.Context, name string) (t route.Topic, fallback *config.Topic, err error) {
	switch {
	case name == rocketmq.TopicAutoCreate && s.opts.AutoCreateTopics:
		template := topicWithQueues(s.opts.DefaultQueueCount, permReadWrite|permInherit)
		return s.env.Core.AutoCreateTemplate(ctx, template), nil, nil
	case name == s.env.Core.ClusterName()+wire.ReplyTopicSuffix:
		return t, topicWithQueues(1, permReadWrite), nil
	}
	if err = requests.CheckReadTopic(name); err != nil {
		err = route.ErrNoTopic.WithMsg("%v", err)
	} else {
		t, err = s.env.Core.TopicForClassicRoute(ctx, name)
	}
	missing := errors.Is(err, route.ErrNoTopic)
	missingWhereKnown := t.IncompleteErr() != nil && slices.ContainsFunc(s.env.Core.Brokers(), t.IsMissingAt)
	switch {
	// A consumer asks for its retry topic before its first heartbeat creates that, and again only after 30 s.
	case wire.IsRetryTopic(name) && (err == nil || (missing || missingWhereKnown) && requests.CheckTopic(name) == nil):
		return t, topicWithQueues(1, permReadWrite), nil
	// RocketMQ has topics of these names, by which createTopic of the Java client finds the brokers.
	case missing && (name == s.env.Core.ClusterName() || s.env.Brokers.ByName(name) != nil):
		return t, topicWithQueues(1, permReadWrite), nil
	}
	return t, nil, err
}

func topicWithQueues(n, perm int32) *config.Topic {
	return &config.Topic{ReadQueues: n, WriteQueues: n, Perm: &perm}
}

// BrokerData returns a broker group's route entry, with one proxy as master and no slaves: the Go client gives up its
// heartbeats at the first address that fails, and the Java client waits there on the thread that also reads its routes.
func (c *Conn) BrokerData(ctx context.Context, r *requests.Request, b *brokers.Broker) wire.BrokerData {
	return wire.BrokerData{
		BrokerAddrs: wire.BrokerAddresses{Master: c.routeAddress(ctx, r, b)},
		BrokerName:  b.Name, Cluster: c.Env.Core.ClusterName(),
	}
}

// AuthorizeRoute lets any account ask for the names that clients and tools use by themselves.
func (c *Conn) AuthorizeRoute(r *requests.Request) error {
	s, name := c.service, r.Fields["topic"]
	if name == rocketmq.TopicAutoCreate || name == rocketmq.RetryPrefix+wire.ToolsGroup ||
		name == s.env.Core.ClusterName() || s.env.Brokers.ByName(name) != nil {
		return r.Caller.AuthenticateForRoutes(name)
	}
	err := r.Caller.CheckRoute(name)
	if errdefs.ClassOf(err) == errdefs.PermissionDenied {
		c.recordDeniedRoute()
	}
	return access.InvalidNameOrDenial(err, requests.CheckReadTopic(name))
}
