package classic

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/internal/datapath/node"
	"github.com/tandemlog/tandem/services/proxy/internal/access"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
)

// right is what a kind of request needs. It is checked before anything is looked up, so a refusal shows no name to exist.
type right struct {
	text  string // for the page
	check func(*request) error
}

// Sets of actions, of which one suffices.
const (
	subOrGet       = rights.Sub | rights.Get
	subOrUpdate    = rights.Sub | rights.Update
	createOrUpdate = rights.Create | rights.Update
)

func actionWords(anyOf rights.Action) string {
	if anyOf == authz.See {
		return "any right"
	}
	return strings.Join(anyOf.Names(), " or ")
}

// Rights that name nothing in the request.
var (
	anAccount = right{"an account", func(r *request) error { return r.who.Authenticate() }}
	// aSuper holds in mode audit too.
	aSuper     = right{"Super", func(r *request) error { return r.who.Strict().CheckSuper() }}
	getCluster = right{"Get on the cluster", func(r *request) error {
		return r.need(rights.Get, r.conn.s.core.Gate.Cluster)
	}}
	// A reply is not stored, so the topic that it names proves nothing.
	aReplier = right{"Pub on the topic CLUSTER_REPLY_TOPIC", func(r *request) error {
		return r.need(rights.Pub, rights.Topic(r.conn.s.o.ClusterName+replySuffix))
	}}
)

// Rights on the names of particular requests.
var (
	aRouter = right{"any right on the topic", (*request).checkRoute}
	aSender = right{"Pub on the topic; also Create if the send creates the topic", func(r *request) error {
		return r.needTopic(rights.Pub, r.Field(r.sendNames().topic))
	}}
	aPuller = right{"Sub on the group and on the topic; for TOOLS_CONSUMER, Sub or Get on the topic", func(r *request) error {
		group, topic := r.Field("consumerGroup"), r.Field("topic")
		if r.pull != nil { // it has given up its header
			group, topic = r.pull.group, r.pull.topic
		}
		if group == toolsGroup {
			return r.needTopic(subOrGet, topic)
		}
		return r.needBoth(rights.Sub, group, topic)
	}}
	aLocker = right{"Sub on the group and on each topic", func(r *request) error {
		var body lockRequest
		return r.needBody(&body, func() error {
			err := r.needGroup(rights.Sub, body.ConsumerGroup)
			for i := 0; i < len(body.MQSet) && err == nil; i++ {
				err = r.needTopic(rights.Sub, body.MQSet[i].Topic)
			}
			return err
		})
	}}
	anAssignee = right{"Sub on the group and on the topic", func(r *request) error {
		var body assignmentRequest
		return r.needBody(&body, func() error { return r.needBoth(rights.Sub, body.ConsumerGroup, body.Topic) })
	}}
	aGroupMaker = right{"Create on a new group, or Update on an existing group", func(r *request) error {
		var body groupData
		return r.needBody(&body, func() error { return r.needGroup(createOrUpdate, body.GroupName) })
	}}
)

func onTopic(anyOf rights.Action) right {
	return right{actionWords(anyOf) + " on the topic", func(r *request) error { return r.needTopic(anyOf, r.Fields["topic"]) }}
}

func onGroup(anyOf rights.Action, field string) right {
	return right{actionWords(anyOf) + " on the group", func(r *request) error { return r.needGroup(anyOf, r.Fields[field]) }}
}

func onBoth(anyOf rights.Action, groupField string) right {
	return right{actionWords(anyOf) + " on the group and on the topic", func(r *request) error {
		group, topic := r.Fields[groupField], r.Fields["topic"]
		if group == toolsGroup && anyOf&rights.Sub != 0 {
			return r.needTopic(anyOf|rights.Get, topic)
		}
		return r.needBoth(anyOf, group, topic)
	}}
}

// and adds the words for what the handler checks when it knows more.
func (r right) and(more string) right { return right{r.text + "; " + more, r.check} }

// Request describes a kind of request.
type Request struct {
	Code        int32
	Name, Right string
	Supported   bool
}

// Requests lists the requests that have a name here.
func Requests() (all []Request) {
	for _, k := range table() {
		all = append(all, Request{k.code, k.name, k.right.text, k.handle != nil})
	}
	return all
}

// byCode fails if a kind declares no right.
func byCode(kinds []kind) (map[int32]*kind, error) {
	found := map[int32]*kind{}
	for _, k := range kinds {
		if k.right.check == nil {
			return nil, authz.ErrNoRight.With("request", k.name).WithRemedy("give it one in the table of requests")
		}
		found[k.code] = &k
	}
	return found, nil
}

// authorize checks the right of a request.
func (r *request) authorize() error {
	if r.who.Caller == nil {
		return nil
	}
	err := r.kind.right.check(r)
	r.denied = err != nil && !errors.Is(err, rights.ErrNotLoaded)
	if r.denied && errdefs.ClassOf(err) == errdefs.Unauthenticated { // from a broker, it would be about the proxy's key
		return &refusalError{noPermission, err.Error()}
	}
	return err
}

// stillAuthorized is authorize for a request that has waited. Mode audit counts a request once.
func (r *request) stillAuthorized() error {
	if !r.conn.s.core.Gate.Enforces() {
		return nil
	}
	return r.authorize()
}

func (r *request) need(anyOf rights.Action, on rights.Resource) error {
	if r.kind.changes {
		r.changed = append(r.changed, fmt.Sprintf("%.200s", on))
	}
	return r.who.Check(anyOf, on)
}

func (r *request) needTopic(anyOf rights.Action, name string) error {
	if err := r.need(access.OfTopic(anyOf, name)); err != nil {
		return access.OrInvalid(err, checkReadTopic(name))
	}
	return nil
}

func (r *request) needGroup(anyOf rights.Action, name string) error {
	if err := r.need(anyOf, rights.Group(name)); err != nil {
		return access.OrInvalid(err, core.CheckGroup(name))
	}
	return nil
}

func (r *request) needBoth(anyOf rights.Action, group, topic string) error {
	if err := r.needGroup(anyOf, group); err != nil {
		return err
	}
	return r.needTopic(anyOf, topic)
}

// needLightQueues checks Pub on each light queue that the messages enter. The storage does not, as a node calls it.
func (r *request) needLightQueues(messages []node.Message) error {
	if r.who.Unrestricted() {
		return nil
	}
	for _, m := range messages {
		for name := range strings.SplitSeq(m.Property(record.PropertyInnerMultiDispatch), ",") {
			if name == "" {
				continue
			}
			if err := r.who.Check(rights.Pub, rights.Topic(name)); err != nil {
				return err
			}
		}
	}
	return nil
}

// needBody checks the names in a body, which only a known caller has read.
func (r *request) needBody(into any, check func() error) error {
	if r.who.Gone() {
		return r.who.Authenticate()
	}
	r.decode(into)
	if r.err != nil {
		return r.err
	}
	return check()
}

// needMessage checks the right to get a stored message, and does not reveal its topic.
func (r *request) needMessage(anyOf rights.Action, m rights.Message, offset int64) error {
	return r.who.CheckRead(anyOf, m, "the topic of the message at offset "+itoa(offset))
}

// checkPulled checks the messages of a read. A rule on Topic:* or Group:* covers the topics of dropped transactions,
// retries and dead letters, and must not show the messages of a topic that another rule denies.
func (r *request) checkPulled(topic string, resp *storagev1.GetResponse) (denial error) {
	dropped, anyOf := topic == rocketmq.TopicTransactionCheckMax, rights.Sub
	if r.pull.group == toolsGroup {
		anyOf = subOrGet
	}
	if !dropped && anyOf == rights.Sub && !rights.IsCopy(topic) || r.who.Unrestricted() {
		return nil
	}
	err := eachRecord(resp, func(_ []byte, v *record.View) {
		property := func(name string) string {
			value, _ := v.Property(name)
			return string(value)
		}
		if dropped {
			topic = property("REAL_TOPIC")
		}
		if denial == nil {
			denial = r.needMessage(anyOf, rights.MessageOf(topic, property), v.PhysicalOffset)
		}
	})
	return cmp.Or(err, denial)
}

// needFound is needTopic for the topic of a stored message, which a denial does not reveal.
func (r *request) needFound(anyOf rights.Action, topic string, offset int64) error {
	anyOf, on := access.OfTopic(anyOf, topic)
	return r.who.CheckFound(anyOf, on, "the topic of the message at offset "+itoa(offset))
}

// checkRoute lets any account ask for the names that clients and tools use by themselves.
func (r *request) checkRoute() error {
	s, name := r.conn.s, r.Fields["topic"]
	if name == rocketmq.TopicAutoCreate || name == rocketmq.RetryPrefix+toolsGroup || name == s.o.ClusterName ||
		s.broker(name) != nil {
		return r.who.Authenticate()
	}
	err := r.who.CheckRoute(name)
	if errdefs.ClassOf(err) == errdefs.PermissionDenied {
		r.conn.noteDeniedRoute()
	}
	return access.OrInvalid(err, checkReadTopic(name))
}

// sees reports whether a list shows a name to the caller.
func (r *request) sees(on rights.Resource) bool { return r.who.May(authz.See, on) }

// audit writes a request that changes something to the audit log.
func (r *request) audit(err error) { r.who.AuditCall(strings.Join(r.changed, " "), err) }

// mayChange reports whether requests that change something are served. Where rights are enforced, they alone decide.
func (s *Server) mayChange() bool { return s.o.AllowAdmin || s.core.Gate.Enforces() }

// permitted returns the part of a heartbeat that the caller may register. One denied group must not end the others.
func (r *request) permitted(c consumerData) (_ consumerData, ok bool) {
	if c.GroupName == toolsGroup && r.who.Caller != nil { // tools are no members, and need no right on their group
		return c, r.who.Strict().May(rights.Sub, rights.Group(toolsGroup))
	}
	if r.who.Check(rights.Sub, rights.Group(c.GroupName)) != nil {
		return c, false
	}
	all := c.Subscriptions
	c.Subscriptions = nil
	for _, sub := range all {
		if r.who.Check(access.OfTopic(rights.Sub, sub.Topic)) == nil {
			c.Subscriptions = append(c.Subscriptions, sub)
		}
	}
	return c, true
}

// followRights takes from the connections what a change has taken from their accounts, until ctx ends.
func (s *Server) followRights(ctx context.Context) {
	for changed := s.core.Gate.Changed(); ; {
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
		changed = s.core.Gate.Changed()
		for _, c := range s.connections() {
			s.review(c)
			c.wake()
		}
	}
}

// review ends the memberships that a connection may no longer have, so that others get their queues.
func (s *Server) review(c *conn) {
	if !s.core.Gate.Enforces() {
		return
	}
	for name, m := range s.groups.membersAt(c) {
		if !m.who.May(rights.Sub, rights.Group(name)) {
			s.groups.leave(c, name)
		}
	}
	if c.caller().Gone() {
		s.forgetProducer(c)
		s.clients.remove(c)
	}
}
