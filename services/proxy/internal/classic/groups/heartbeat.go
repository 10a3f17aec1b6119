package groups

import (
	"cmp"
	"context"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/services/proxy/internal/access"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/brokers"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// Values of consumeFromWhere.
const (
	FromFirst = "CONSUME_FROM_FIRST_OFFSET"
	FromLast  = "CONSUME_FROM_LAST_OFFSET"
	fromTime  = "CONSUME_FROM_TIMESTAMP"
)

// ActiveConsumer is the consumeType of a client whose application pulls.
const ActiveConsumer = "CONSUME_ACTIVELY"

// maxReportedSubscriptions bounds the subscriptions of a member that the coordinator gets.
const maxReportedSubscriptions = 32

// heartbeatData is the body of a heartbeat.
type heartbeatData struct {
	ClientID  string                               `json:"clientID"`
	Producers jsonList[struct{ GroupName string }] `json:"producerDataSet"`
	Consumers jsonList[consumerData]               `json:"consumerDataSet"`
}

type consumerData struct {
	GroupName                                   string
	ConsumeType, MessageModel, ConsumeFromWhere javaEnum
	Subscriptions                               jsonList[subscriptionData] `json:"subscriptionDataSet"`
}

// subscriptionData has the usual spelling of its fields, which is found much sooner than another one.
type subscriptionData struct {
	Topic          string      `json:"topic"`
	SubString      string      `json:"subString"`
	ExpressionType string      `json:"expressionType"`
	SubVersion     json.Number `json:"subVersion"`
}

// jsonList is a JSON array. It may be written as {} if it is empty, because Lua has one type for arrays and objects.
type jsonList[T any] []T

// UnmarshalJSONFrom implements jsonv2.UnmarshalerFrom, with which a list is scanned only once.
func (l *jsonList[T]) UnmarshalJSONFrom(in *jsontext.Decoder) error {
	if in.PeekKind() == '{' {
		return jsonv2.UnmarshalDecode(in, new(struct{}), jsonv2.RejectUnknownMembers(true))
	}
	return jsonv2.UnmarshalDecode(in, (*[]T)(l))
}

// javaEnum is the name of a Java enum value, or its ordinal as some clients write it.
type javaEnum string

// UnmarshalJSON implements json.Unmarshaler.
func (e *javaEnum) UnmarshalJSON(text []byte) error {
	*e = javaEnum(strings.ToUpper(strings.Trim(string(text), `"`)))
	return nil
}

// Member is a consumer as its last heartbeat describes it. It is never changed.
type Member struct {
	*configsyncv1.Puller
	subscriptions map[string]*wire.Subscription
	caller        access.Caller
}

// parseHeartbeat returns a heartbeat, and its consumers by group.
func parseHeartbeat(r *requests.Request) (data heartbeatData, members map[string]*Member) {
	r.DecodeBody(&data)
	r.RecordErr(wire.CheckClientID(data.ClientID))
	members = map[string]*Member{}
	for _, c := range data.Consumers {
		if r.Err != nil || core.CheckGroup(c.GroupName) != nil { // Only that group's pulls fail for its illegal name.
			continue
		}
		if c, ok := permittedSubscriptions(r, c); ok {
			members[c.GroupName] = newMember(r, data.ClientID, c)
		}
	}
	return data, members
}

func newMember(r *requests.Request, id string, c consumerData) *Member {
	subscriptions := make(map[string]*wire.Subscription, len(c.Subscriptions))
	m := &Member{caller: r.Caller, subscriptions: subscriptions, Puller: &configsyncv1.Puller{
		ClientId: id, Address: r.Conn.RemoteAddrText, Language: r.Language.String(), Version: r.Version,
		Broadcasting: c.MessageModel == "BROADCASTING" || c.MessageModel == "0",
		ConsumeType:  "CONSUME_PASSIVELY", ConsumeFrom: FromLast,
	}}
	if c.ConsumeType == ActiveConsumer || c.ConsumeType == "0" {
		m.ConsumeType = ActiveConsumer
	}
	switch c.ConsumeFromWhere {
	case FromFirst, "4":
		m.ConsumeFrom = FromFirst
	case fromTime, "5":
		m.ConsumeFrom = fromTime
	}
	slices.SortFunc(c.Subscriptions, func(a, b subscriptionData) int { return cmp.Compare(a.Topic, b.Topic) })
	for _, data := range c.Subscriptions {
		if requests.CheckReadTopic(data.Topic) != nil {
			continue
		}
		sub := wire.NewSubscription(data.SubString, data.ExpressionType)
		sub.Version, _ = data.SubVersion.Int64() // 0 where there is none
		m.subscriptions[data.Topic] = sub
		if len(m.GetSubscriptions()) < maxReportedSubscriptions {
			m.Subscriptions = append(m.Subscriptions, &configsyncv1.PullerSubscription{
				Topic: data.Topic, Expression: fmt.Sprintf("%.256s", data.SubString), Sql: sub.IsSQL,
			})
		}
	}
	return m
}

// pullsLike reports whether both members exist, and their pulls are treated alike. Only a pull with an SQL filter waits
// for the version of its subscription.
func (m *Member) pullsLike(other *Member) bool {
	isSameFilter := func(a, b *wire.Subscription) bool {
		return a.Expression == b.Expression && a.IsSQL == b.IsSQL && (!a.IsSQL || a.Version == b.Version)
	}
	return m != nil && other != nil && proto.Equal(m.Puller, other.Puller) &&
		maps.EqualFunc(m.subscriptions, other.subscriptions, isSameFilter)
}

// memorySize estimates what a member holds, with its parsed filters, in bytes.
func (m *Member) memorySize() (n int) {
	if m == nil {
		return 0
	}
	for topic, sub := range m.subscriptions {
		n += 256 + len(topic) + sub.MemorySize()
	}
	return n + 512 + len(m.GetClientId())
}

// Heartbeat replaces the groups of a connection. It is answered from memory: a late answer makes clients connect anew.
func (c *Conn) Heartbeat(_ context.Context, r *requests.Request) (wire.Answer, error) {
	data, members := parseHeartbeat(r)
	if r.Err != nil {
		return wire.Answer{}, r.Err
	}
	joined, left, err := c.service.applyHeartbeat(c, r.Opaque, members)
	if err != nil {
		return wire.Answer{}, err
	}
	c.client.Register(r.Caller, data.ClientID)
	defer c.DropDeniedMembers() // The rights may have changed since they were checked.
	c.client.SetLibrary(r.Language.String(), r.Version)
	var producers []string
	for _, p := range data.Producers {
		if wire.IsProducerGroup(p.GroupName) {
			producers = append(producers, p.GroupName)
		}
	}
	// Groups are only added: a heartbeat that was made before a producer started can come after its first send.
	c.client.JoinProducerGroups(producers...)
	for _, group := range left {
		c.leaveAtOtherProxies(r.Caller, data.ClientID, group)
	}
	if len(joined) > 0 {
		who := r.Caller
		c.TryRunInBackground(func() { c.createGroups(who, joined, members) })
	}
	return wire.Answer{}, nil
}

// createGroups creates consumer groups and their retry topics, because tools find groups by those topics.
func (c *Conn) createGroups(who access.Caller, groups []string, members map[string]*Member) {
	ctx, cancel := requests.NewContext()
	defer cancel()
	ctx = access.WithClient(ctx, who, c.ClientAddr)
	route.DoAll(c.service.brokers, func(b *brokers.Broker) error {
		for _, name := range groups {
			if !b.LacksConfigLeader() && name != wire.ToolsGroup && ctx.Err() == nil {
				_, _, err := b.EnsureRetryTopic(ctx, name, slices.Collect(maps.Keys(members[name].subscriptions))...)
				c.LogFailure("CreateGroup", err) // A later pull or retry creates what is missing.
			}
		}
		return nil
	})
}

// UnregisterClient takes a client out of a group.
func (c *Conn) UnregisterClient(ctx context.Context, r *requests.Request) (wire.Answer, error) {
	id := r.RequiredField("clientID")
	if r.Err != nil {
		return wire.Answer{}, r.Err
	}
	if group := r.Fields["producerGroup"]; group != "" {
		c.client.LeaveProducerGroup(group)
		if wire.IsProducerGroup(group) {
			c.client.AnnounceDeparture(&configsyncv1.ClientNote{
				ClientId: r.Caller.AccountScopedID(id), LeftProducerGroup: group,
			})
		}
	}
	if group := r.Fields["consumerGroup"]; group != "" {
		c.pulls.CommitOffsets(ctx, group)
		c.service.leave(c, group)
		c.leaveAtOtherProxies(r.Caller, id, group)
	}
	return wire.Answer{}, nil
}

// CheckSubscription refuses a filter that cannot be used, which keeps its consumer from starting.
func CheckSubscription(_ context.Context, r *requests.Request) (wire.Answer, error) {
	var body struct{ SubscriptionData subscriptionData }
	r.DecodeBody(&body)
	if r.Err != nil {
		return wire.Answer{}, r.Err
	}
	_, err := wire.NewSubscription(body.SubscriptionData.SubString, body.SubscriptionData.ExpressionType).Selector()
	return wire.Answer{}, err
}

// IsPlainPullConsumer reports whether the member is Java's plain pull consumer, whose subscriptions have no version.
func (m *Member) IsPlainPullConsumer(topic string) bool {
	return m != nil && m.GetConsumeType() == ActiveConsumer &&
		m.subscriptions[topic] != nil && m.subscriptions[topic].Version == 0
}

// permittedSubscriptions drops a consumer's denied topics. ok is false for a denied group, which fails no other group.
func permittedSubscriptions(r *requests.Request, c consumerData) (_ consumerData, ok bool) {
	// Tools are not members, and need no right on their group.
	if c.GroupName == wire.ToolsGroup && r.Caller.Caller != nil {
		return c, r.Caller.Strict().May(rights.Sub, rights.Group(wire.ToolsGroup))
	}
	if r.Caller.Check(rights.Sub, rights.Group(c.GroupName)) != nil {
		return c, false
	}
	all := c.Subscriptions
	c.Subscriptions = all[:0]
	for _, sub := range all {
		if r.Caller.Check(access.RightForTopic(rights.Sub, sub.Topic)) == nil {
			c.Subscriptions = append(c.Subscriptions, sub)
		}
	}
	return c, true
}

// LeaveAll saves the offsets of a closed connection, and takes it out of its consumer groups.
func (c *Conn) LeaveAll() {
	ctx, cancel := requests.NewContext()
	defer cancel()
	c.pulls.CommitOffsets(ctx, "")
	c.service.removeConn(c)
}

// DropDeniedMembers ends the memberships that the connection may no longer have, so that others get their queues.
func (c *Conn) DropDeniedMembers() {
	if !c.Env.Core.Gate.EnforcesACLs() {
		return
	}
	for name, m := range c.Members() {
		if !m.caller.May(rights.Sub, rights.Group(name)) {
			c.service.leave(c, name)
		}
	}
	c.client.ForgetIfRevoked()
}
