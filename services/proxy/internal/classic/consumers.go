package classic

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
)

// This file has what tools ask about the members of a group, and of them.

// unknownVersion is shown by tools as HIGHER_VERSION.
const unknownVersion = math.MaxInt16

func connection(id, address, language string, version int32) object {
	return object{"clientId": id, "clientAddr": address, "language": language, "version": version}
}

// shownSubscription has the tags too: by them tools tell a message that was consumed from one that was filtered.
func shownSubscription(topic, expression string, sql bool) object {
	kind, tags := "SQL92", []string{}
	if !sql {
		kind = "TAG"
		for tag := range strings.SplitSeq(expression, "||") {
			if tag = strings.TrimSpace(tag); tag != "" && tag != "*" {
				tags = append(tags, tag)
			}
		}
	}
	return object{"topic": topic, "subString": expression, "expressionType": kind, "tagsSet": tags}
}

// describe returns the members of a group at the first coordinator that has any. Each has all classic members, and the
// gRPC members that read a topic of its broker group.
func (s *Server) describe(ctx context.Context, group string) (d *configsyncv1.DescribeGroupResponse, err error) {
	for _, b := range s.ReachableBrokers() {
		if d, err = b.Coordinator.Describe(ctx, group); err != nil || len(d.GetMembers()) > 0 {
			break
		}
	}
	return d, err
}

// consumerConnections lists the classic members of a group, and without any its gRPC members.
func (s *Server) consumerConnections(ctx context.Context, r *Request) (Answer, error) {
	group := r.Group("consumerGroup")
	if r.Err != nil {
		return Answer{}, r.Err
	}
	described, err := s.describe(ctx, group)
	sees := func(topic string) bool { return r.Caller.SeesIn(group, topic) }
	switch {
	case err != nil:
		return Answer{}, err
	case len(described.GetPullers()) > 0:
		return JSONAnswer(shownPullers(described.GetPullers(), sees))
	case len(described.GetMembers()) > 0:
		return JSONAnswer(shownMembers(described.GetMembers(), sees))
	}
	return Answer{Code: ConsumerNotOnline, Remark: fmt.Sprintf("the consumer group[%s] not online", group)}, nil
}

func shownPullers(pullers []*configsyncv1.Puller, sees func(topic string) bool) object {
	connections, subscriptions, model := []object{}, object{}, "CLUSTERING"
	for _, p := range pullers {
		connections = append(connections, connection(p.GetClientId(), p.GetAddress(), p.GetLanguage(), p.GetVersion()))
		for _, sub := range p.GetSubscriptions() {
			if sees(sub.GetTopic()) {
				subscriptions[sub.GetTopic()] = shownSubscription(sub.GetTopic(), sub.GetExpression(), sub.GetSql())
			}
		}
	}
	if pullers[0].GetBroadcasting() {
		model = "BROADCASTING"
	}
	return object{
		"connectionSet": connections, "subscriptionTable": subscriptions, "messageModel": model,
		"consumeType": pullers[0].GetConsumeType(), "consumeFromWhere": pullers[0].GetConsumeFrom(),
	}
}

func shownMembers(members []*configsyncv1.GroupMember, sees func(topic string) bool) object {
	connections, subscriptions := []object{}, object{}
	for _, m := range members {
		connections = append(connections, connection(m.GetClientId(), m.GetAddress(), "OTHER", unknownVersion))
		for _, sub := range m.GetSubscriptions() {
			if sees(sub.GetTopic()) {
				subscriptions[sub.GetTopic()] = object{"topic": sub.GetTopic(), "subString": sub.GetFilter()}
			}
		}
	}
	return object{
		"connectionSet": connections, "subscriptionTable": subscriptions, "messageModel": "CLUSTERING",
		"consumeType": "CONSUME_POP",
	}
}

// askMember passes a request on to the client and group that it names, and its answer back.
func (s *Server) askMember(ctx context.Context, r *Request, fields map[string]string, body []byte) (Answer, error) {
	id, group := r.Text("clientId"), r.Group("consumerGroup")
	r.Fail(CheckClientID(id))
	if r.Err != nil {
		return Answer{}, r.Err
	}
	fields["clientId"], fields["consumerGroup"] = id, group
	question := &frame.Command{Code: r.Code, Fields: fields}
	if s.recipient(id, question) == nil && s.isGRPCMember(ctx, group, id) { // else the tool would wait for nothing
		return Answer{}, Refuse(SystemError, "%.255q is a gRPC client; only classic clients answer this request", id)
	}
	a, err := s.ask(ctx, id, parcel{question, body})
	if err != nil {
		return Answer{}, err
	}
	return Answer{Code: Code(a.Code), Remark: a.Remark, Body: a.body}, nil
}

func (s *Server) isGRPCMember(ctx context.Context, group, id string) bool {
	described, err := s.describe(ctx, group)
	member := func(m *configsyncv1.GroupMember) bool { return m.GetClientId() == id }
	puller := func(p *configsyncv1.Puller) bool { return p.GetClientId() == id }
	return err == nil && slices.ContainsFunc(described.GetMembers(), member) &&
		!slices.ContainsFunc(described.GetPullers(), puller)
}

// checkSeesTopics refuses a caller that may not see all topics of a group's classic members.
func (s *Server) checkSeesTopics(ctx context.Context, r *Request) error {
	group := r.Group("consumerGroup")
	if r.Err != nil || r.Caller.MayWatch() {
		return r.Err
	}
	described, err := s.describe(ctx, group)
	for _, p := range described.GetPullers() {
		for _, sub := range p.GetSubscriptions() {
			if topic := rights.Topic(sub.GetTopic()); !r.sees(topic) {
				return r.Caller.CheckFound(rights.Get, topic, "a topic of the group")
			}
		}
	}
	return err
}

func (s *Server) runningInfo(ctx context.Context, r *Request) (Answer, error) {
	if err := s.checkSeesTopics(ctx, r); err != nil { // the member's answer names them, in a form of its own
		return Answer{}, err
	}
	// It stops the application's threads for a moment.
	stacks := r.Fields["jstackEnable"] == "true" && s.AllowsChanges() &&
		r.Caller.May(rights.Update, rights.Group(r.Fields["consumerGroup"]))
	return s.askMember(ctx, r, map[string]string{"jstackEnable": strconv.FormatBool(stacks)}, nil)
}

// consumeDirectly has one member consume a stored message now. No offset changes.
func (s *Server) consumeDirectly(ctx context.Context, r *Request) (Answer, error) {
	b, body, err := s.recordAt(ctx, r, r.offsetOfID("msgId"))
	if err != nil {
		return Answer{}, err
	}
	return s.askMember(ctx, r, map[string]string{"msgId": r.Fields["msgId"], "brokerName": b.Name}, body)
}
