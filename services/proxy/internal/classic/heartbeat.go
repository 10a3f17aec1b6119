package classic

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/services/proxy/internal/access"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// Values of consumeFromWhere.
const (
	fromFirst = "CONSUME_FROM_FIRST_OFFSET"
	fromLast  = "CONSUME_FROM_LAST_OFFSET"
	fromTime  = "CONSUME_FROM_TIMESTAMP"
)

// activeConsumer is the consumeType of a client whose application pulls.
const activeConsumer = "CONSUME_ACTIVELY"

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

type subscriptionData struct {
	Topic, SubString, ExpressionType string
	SubVersion                       json.Number
}

// jsonList is a JSON array. It may be written as {} if it is empty, because Lua has one type for arrays and objects.
type jsonList[T any] []T

// UnmarshalJSON implements json.Unmarshaler.
func (l *jsonList[T]) UnmarshalJSON(text []byte) error {
	if inner, isObject := bytes.CutPrefix(text, []byte("{")); isObject && string(bytes.TrimSpace(inner)) == "}" {
		return nil
	}
	return json.Unmarshal(text, (*[]T)(l))
}

// javaEnum is the name of a Java enum value, or its ordinal as some clients write it.
type javaEnum string

// UnmarshalJSON implements json.Unmarshaler.
func (e *javaEnum) UnmarshalJSON(text []byte) error {
	*e = javaEnum(strings.ToUpper(strings.Trim(string(text), `"`)))
	return nil
}

// member is a consumer as its last heartbeat describes it. It is never changed.
type member struct {
	*configsyncv1.Puller
	subscriptions map[string]*subscription
	caller        access.Caller
}

// parseHeartbeat returns a heartbeat, and its consumers by group.
func (r *Request) parseHeartbeat() (data heartbeatData, members map[string]*member) {
	r.DecodeBody(&data)
	r.RecordErr(CheckClientID(data.ClientID))
	members = map[string]*member{}
	for _, c := range data.Consumers {
		if r.Err != nil || core.CheckGroup(c.GroupName) != nil { // Only that group's pulls fail for its illegal name.
			continue
		}
		if c, ok := r.permittedSubscriptions(c); ok {
			members[c.GroupName] = r.newMember(data.ClientID, c)
		}
	}
	return data, members
}

func (r *Request) newMember(id string, c consumerData) *member {
	m := &member{caller: r.Caller, subscriptions: map[string]*subscription{}, Puller: &configsyncv1.Puller{
		ClientId: id, Address: r.conn.remoteAddrText, Language: r.Language.String(), Version: r.Version,
		Broadcasting: c.MessageModel == "BROADCASTING" || c.MessageModel == "0",
		ConsumeType:  "CONSUME_PASSIVELY", ConsumeFrom: fromLast,
	}}
	if c.ConsumeType == activeConsumer || c.ConsumeType == "0" {
		m.ConsumeType = activeConsumer
	}
	switch c.ConsumeFromWhere {
	case fromFirst, "4":
		m.ConsumeFrom = fromFirst
	case fromTime, "5":
		m.ConsumeFrom = fromTime
	}
	slices.SortFunc(c.Subscriptions, func(a, b subscriptionData) int { return cmp.Compare(a.Topic, b.Topic) })
	for _, data := range c.Subscriptions {
		if checkReadTopic(data.Topic) != nil {
			continue
		}
		sub := newSubscription(data.SubString, data.ExpressionType)
		sub.version, _ = data.SubVersion.Int64() // 0 where there is none
		m.subscriptions[data.Topic] = sub
		if len(m.GetSubscriptions()) < maxReportedSubscriptions {
			m.Subscriptions = append(m.Subscriptions, &configsyncv1.PullerSubscription{
				Topic: data.Topic, Expression: fmt.Sprintf("%.256s", data.SubString), Sql: sub.isSQL,
			})
		}
	}
	return m
}

// memorySize estimates what a member holds, with its parsed filters, in bytes.
func (m *member) memorySize() (n int) {
	if m == nil {
		return 0
	}
	for topic, sub := range m.subscriptions {
		n += 256 + len(topic) + sub.memorySize()
	}
	return n + 512 + len(m.GetClientId())
}

// heartbeat replaces the groups of a connection. It is answered from memory: a late answer makes clients connect anew.
func (s *Server) heartbeat(_ context.Context, r *Request) (Answer, error) {
	data, members := r.parseHeartbeat()
	if r.Err != nil {
		return Answer{}, r.Err
	}
	c := r.conn
	joined, left, err := s.groups.applyHeartbeat(c, r.Opaque, members)
	if err != nil {
		return Answer{}, err
	}
	s.registerClient(r, data.ClientID)
	defer s.dropDeniedMembers(c) // The rights may have changed since they were checked.
	c.mu.Lock()
	c.producerState.language, c.producerState.version = r.Language.String(), r.Version
	c.mu.Unlock()
	// Groups are only added: a heartbeat that was made before a producer started can come after its first send.
	s.changeProducerGroups(c, func(groups []string) []string {
		for _, p := range data.Producers {
			if IsProducerGroup(p.GroupName) {
				groups = append(groups, p.GroupName)
			}
		}
		return groups
	})
	for _, group := range left {
		r.leaveAtOtherProxies(data.ClientID, group)
	}
	if len(joined) > 0 && c.tryChargeMemory(requestCost) {
		c.runInBackground(requestCost, func() { s.createGroups(c, joined) })
	}
	return Answer{}, nil
}

// createGroups creates consumer groups and their retry topics, because tools find groups by those topics.
func (s *Server) createGroups(c *conn, groups []string) {
	ctx, cancel := requestContext()
	defer cancel()
	route.DoAll(s.brokers, func(b *Broker) error {
		for _, name := range groups {
			if !b.LacksConfigLeader() && name != toolsGroup && ctx.Err() == nil {
				_, _, err := s.ensureRetryTopic(ctx, b, name)
				s.logFailure("CreateGroup", c, err) // A later pull or retry creates what is missing.
			}
		}
		return nil
	})
}

// unregisterClient takes a client out of a group.
func (s *Server) unregisterClient(ctx context.Context, r *Request) (Answer, error) {
	id := r.RequiredField("clientID")
	if r.Err != nil {
		return Answer{}, r.Err
	}
	if group := r.Fields["producerGroup"]; group != "" {
		s.leaveProducerGroup(r.conn, group)
		if IsProducerGroup(group) {
			r.conn.announceDepartureAsync(&configsyncv1.ClientNote{
				ClientId: r.Caller.AccountScopedID(id), LeftProducerGroup: group,
			})
		}
	}
	if group := r.Fields["consumerGroup"]; group != "" {
		s.commitConnOffsets(ctx, r.conn, group)
		s.groups.leave(r.conn, group)
		r.leaveAtOtherProxies(id, group)
	}
	return Answer{}, nil
}

// forgetClient takes the client of a closed connection out of its groups.
func (s *Server) forgetClient(c *conn) {
	s.forgetProducer(c)
	ctx, cancel := requestContext()
	defer cancel()
	s.commitConnOffsets(ctx, c, "")
	s.groups.removeConn(c)
}

// checkSubscription refuses a filter that cannot be used, which keeps its consumer from starting.
func (s *Server) checkSubscription(_ context.Context, r *Request) (Answer, error) {
	var body struct{ SubscriptionData subscriptionData }
	r.DecodeBody(&body)
	if r.Err != nil {
		return Answer{}, r.Err
	}
	_, err := newSubscription(body.SubscriptionData.SubString, body.SubscriptionData.ExpressionType).selector()
	return Answer{}, err
}
