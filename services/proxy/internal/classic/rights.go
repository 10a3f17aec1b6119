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

// Right is what a type of request needs. It is checked before any lookup, so a denial reveals no existing name.
type Right struct {
	Doc   string // describes the right in the manual
	Check func(*Request) error
}

// Sets of actions, of which one suffices.
const (
	SubOrGet    = rights.Sub | rights.Get
	subOrUpdate = rights.Sub | rights.Update
)

func describeActions(anyOf rights.Action) string {
	if anyOf == authz.See {
		return "any right"
	}
	return strings.Join(anyOf.Names(), " or ")
}

// Rights that name nothing in the request.
var (
	AnyAccount = Right{"an account", func(r *Request) error { return r.Caller.Authenticate() }}
	// A reply is not stored, so the topic that it names proves nothing.
	replyRight = Right{"Pub on the topic CLUSTER_REPLY_TOPIC", func(r *Request) error {
		return r.RequireRight(rights.Pub, rights.Topic(r.conn.server.opts.ClusterName+ReplyTopicSuffix))
	}}
)

// Rights on the names of particular requests.
var (
	routeRight = Right{"any right on the topic", (*Request).authorizeRoute}
	sendRight  = Right{"Pub on the topic; also Create if the send creates the topic", func(r *Request) error {
		return r.AuthorizeTopic(rights.Pub, r.Field(r.sendFieldNames().topic))
	}}
	pullRight = Right{
		"Sub on the group and on the topic; for TOOLS_CONSUMER, Sub or Get on the topic",
		func(r *Request) error {
			group, topic := r.Field("consumerGroup"), r.Field("topic")
			if r.pull != nil { // A parsed pull no longer has its header.
				group, topic = r.pull.group, r.pull.topic
			}
			if group == toolsGroup {
				return r.AuthorizeTopic(SubOrGet, topic)
			}
			return r.AuthorizeGroupAndTopic(rights.Sub, group, topic)
		},
	}
	lockRight = Right{"Sub on the group and on each topic", func(r *Request) error {
		var body lockRequest
		return r.DecodeAndAuthorize(&body, func() error {
			err := r.AuthorizeGroup(rights.Sub, body.ConsumerGroup)
			for i := 0; i < len(body.MQSet) && err == nil; i++ {
				err = r.AuthorizeTopic(rights.Sub, body.MQSet[i].Topic)
			}
			return err
		})
	}}
	assignmentRight = Right{"Sub on the group and on the topic", func(r *Request) error {
		var body assignmentRequest
		return r.DecodeAndAuthorize(&body, func() error {
			return r.AuthorizeGroupAndTopic(rights.Sub, body.ConsumerGroup, body.Topic)
		})
	}}
)

// OnCluster requires one of the actions on the cluster.
func OnCluster(anyOf rights.Action) Right {
	return Right{describeActions(anyOf) + " on the cluster", func(r *Request) error {
		return r.RequireRight(anyOf, r.conn.server.core.Gate.ClusterResource)
	}}
}

// OnTopic requires one of the actions on the topic in the field "topic".
func OnTopic(anyOf rights.Action) Right {
	return Right{describeActions(anyOf) + " on the topic", func(r *Request) error {
		return r.AuthorizeTopic(anyOf, r.Fields["topic"])
	}}
}

// OnGroup requires one of the actions on the consumer group in a field.
func OnGroup(anyOf rights.Action, field string) Right {
	return Right{describeActions(anyOf) + " on the group", func(r *Request) error {
		return r.AuthorizeGroup(anyOf, r.Fields[field])
	}}
}

// OnGroupAndTopic combines OnGroup and OnTopic. To read, the group of tools needs only Sub or Get on the topic.
func OnGroupAndTopic(anyOf rights.Action, groupField string) Right {
	return Right{describeActions(anyOf) + " on the group and on the topic", func(r *Request) error {
		group, topic := r.Fields[groupField], r.Fields["topic"]
		if group == toolsGroup && anyOf&rights.Sub != 0 {
			return r.AuthorizeTopic(anyOf|rights.Get, topic)
		}
		return r.AuthorizeGroupAndTopic(anyOf, group, topic)
	}}
}

// WithNote extends the description by a check that the handler itself makes.
func (r Right) WithNote(more string) Right { return Right{r.Doc + "; " + more, r.Check} }

// authorize checks the right of a request.
func (r *Request) authorize() error {
	if r.Caller.Caller == nil {
		return nil
	}
	err := r.requestType.Right.Check(r)
	r.accessDenied = err != nil && !errors.Is(err, rights.ErrNotLoaded)
	if r.accessDenied && errdefs.ClassOf(err) == errdefs.Unauthenticated { // codeOf would blame the proxy.
		return &refusalError{NoPermission, err.Error()}
	}
	return err
}

// stillAuthorized checks the right of a request again after a wait. It skips the mode audit, which would count twice.
func (r *Request) stillAuthorized() error {
	if !r.conn.server.core.Gate.EnforcesACLs() {
		return nil
	}
	return r.authorize()
}

// RequireRight checks that the caller may take one of the actions on a resource.
func (r *Request) RequireRight(anyOf rights.Action, on rights.Resource) error {
	if r.requestType.IsAdminChange {
		r.AuditedResources = append(r.AuditedResources, fmt.Sprintf("%.200s", on))
	}
	return r.Caller.Check(anyOf, on)
}

// AuthorizeTopic is RequireRight for a topic.
func (r *Request) AuthorizeTopic(anyOf rights.Action, name string) error {
	if err := r.RequireRight(access.RightForTopic(anyOf, name)); err != nil {
		return access.InvalidNameOrDenial(err, checkReadTopic(name))
	}
	return nil
}

// AuthorizeGroup is RequireRight for a consumer group.
func (r *Request) AuthorizeGroup(anyOf rights.Action, name string) error {
	if err := r.RequireRight(anyOf, rights.Group(name)); err != nil {
		return access.InvalidNameOrDenial(err, core.CheckGroup(name))
	}
	return nil
}

// AuthorizeGroupAndTopic is RequireRight for a consumer group and a topic.
func (r *Request) AuthorizeGroupAndTopic(anyOf rights.Action, group, topic string) error {
	if err := r.AuthorizeGroup(anyOf, group); err != nil {
		return err
	}
	return r.AuthorizeTopic(anyOf, topic)
}

// authorizeLightQueues checks Pub on each light queue that the messages enter. The storage sees only the proxy.
func (r *Request) authorizeLightQueues(messages []node.Message) error {
	if r.Caller.Unrestricted() {
		return nil
	}
	for _, m := range messages {
		for name := range strings.SplitSeq(m.Property(record.PropertyInnerMultiDispatch), ",") {
			if name == "" {
				continue
			}
			if err := r.Caller.Check(rights.Pub, rights.Topic(name)); err != nil {
				return err
			}
		}
	}
	return nil
}

// DecodeAndAuthorize decodes a JSON body, and then calls check. The body of an unknown caller is not decoded.
func (r *Request) DecodeAndAuthorize(into any, check func() error) error {
	if r.Caller.IsRevoked() {
		return r.Caller.Authenticate()
	}
	r.DecodeBody(into)
	if r.Err != nil {
		return r.Err
	}
	return check()
}

// AuthorizeMessage checks the right to get a stored message, and does not reveal its topic.
func (r *Request) AuthorizeMessage(anyOf rights.Action, m rights.Message, offset int64) error {
	return r.Caller.CheckRead(anyOf, m, "the topic of the message at offset "+itoa(offset))
}

// authorizePulledMessages checks the messages of a read. A rule on Topic:* or Group:* covers the topics of dropped
// transactions, retries and dead letters, and must not show the messages of a topic that another rule denies.
func (r *Request) authorizePulledMessages(topic string, resp *storagev1.GetResponse) (denial error) {
	dropped, anyOf := topic == rocketmq.TopicTransactionCheckMax, rights.Sub
	if r.pull.group == toolsGroup {
		anyOf = SubOrGet
	}
	if !dropped && anyOf == rights.Sub && !rights.IsCopy(topic) || r.Caller.Unrestricted() {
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
			denial = r.AuthorizeMessage(anyOf, rights.MessageOf(topic, property), v.PhysicalOffset)
		}
	})
	return cmp.Or(err, denial)
}

// authorizeStoredTopic is AuthorizeTopic for the topic of a stored message, which a denial does not reveal.
func (r *Request) authorizeStoredTopic(anyOf rights.Action, topic string, offset int64) error {
	anyOf, on := access.RightForTopic(anyOf, topic)
	return r.Caller.CheckFound(anyOf, on, "the topic of the message at offset "+itoa(offset))
}

// authorizeRoute lets any account ask for the names that clients and tools use by themselves.
func (r *Request) authorizeRoute() error {
	s, name := r.conn.server, r.Fields["topic"]
	if name == rocketmq.TopicAutoCreate || name == rocketmq.RetryPrefix+toolsGroup || name == s.opts.ClusterName ||
		s.brokerByName(name) != nil {
		return r.Caller.Authenticate()
	}
	err := r.Caller.CheckMaySeeRoute(name)
	if errdefs.ClassOf(err) == errdefs.PermissionDenied {
		r.conn.recordDeniedRoute()
	}
	return access.InvalidNameOrDenial(err, checkReadTopic(name))
}

// audit writes a request that changes something to the audit log.
func (r *Request) audit(err error) { r.Caller.AuditCall(strings.Join(r.AuditedResources, " "), err) }

// AllowsAdminChanges reports whether tools may change something. Where rights are enforced, they alone decide.
func (s *Server) AllowsAdminChanges() bool {
	return s.opts.AllowAdminChanges || s.core.Gate.EnforcesACLs()
}

// permittedSubscriptions drops a consumer's denied topics. ok is false for a denied group, which fails no other group.
func (r *Request) permittedSubscriptions(c consumerData) (_ consumerData, ok bool) {
	if c.GroupName == toolsGroup && r.Caller.Caller != nil { // tools are not members, and need no right on their group
		return c, r.Caller.Strict().May(rights.Sub, rights.Group(toolsGroup))
	}
	if r.Caller.Check(rights.Sub, rights.Group(c.GroupName)) != nil {
		return c, false
	}
	all := c.Subscriptions
	c.Subscriptions = nil
	for _, sub := range all {
		if r.Caller.Check(access.RightForTopic(rights.Sub, sub.Topic)) == nil {
			c.Subscriptions = append(c.Subscriptions, sub)
		}
	}
	return c, true
}

// watchRights applies each change of the ACLs to the open connections, until ctx ends.
func (s *Server) watchRights(ctx context.Context) {
	for changed := s.core.Gate.Changed(); ; {
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
		changed = s.core.Gate.Changed()
		for _, c := range s.connections() {
			s.dropDeniedMembers(c)
			c.wakePulls()
		}
	}
}

// dropDeniedMembers ends the memberships that a connection may no longer have, so that others get their queues.
func (s *Server) dropDeniedMembers(c *conn) {
	if !s.core.Gate.EnforcesACLs() {
		return
	}
	for name, m := range s.groups.membersOnConn(c) {
		if !m.caller.May(rights.Sub, rights.Group(name)) {
			s.groups.leave(c, name)
		}
	}
	if c.caller().IsRevoked() {
		s.forgetProducer(c)
		s.clients.remove(c)
	}
}
