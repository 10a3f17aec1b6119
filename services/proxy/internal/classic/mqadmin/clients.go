package mqadmin

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
)

// This file has the requests about consumers and producers, and the requests that are forwarded to a consumer.

// unknownVersion is shown by tools as HIGHER_VERSION.
const unknownVersion = math.MaxInt16

func connectionJSON(id, address, language string, version int32) object {
	return object{"clientId": id, "clientAddr": address, "language": language, "version": version}
}

// subscriptionJSON includes the tags, by which tools tell a consumed message from one that was filtered out.
func subscriptionJSON(topic, expression string, sql bool) object {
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

// describeGroup returns the members of a group at the first coordinator that has any. Each has all classic members, and
// the gRPC members that read a topic of its broker group.
func (h *Handlers) describeGroup(ctx context.Context, group string) (d *configsyncv1.DescribeGroupResponse, err error) {
	for _, b := range h.env.Brokers.Reachable() {
		if d, err = b.Coordinator.Describe(ctx, group); err != nil || len(d.GetMembers()) > 0 {
			break
		}
	}
	return d, err
}

// consumerConnections lists the classic members of a consumer group, or its gRPC members if it has no classic ones.
func (h *Handlers) consumerConnections(ctx context.Context, r *request) (answer, error) {
	group := r.GroupField("consumerGroup")
	if r.Err != nil {
		return answer{}, r.Err
	}
	described, err := h.describeGroup(ctx, group)
	sees := func(topic string) bool { return r.Caller.SeesIn(group, topic) }
	switch {
	case err != nil:
		return answer{}, err
	case len(described.GetPullers()) > 0:
		return wire.JSONAnswer(classicConsumersJSON(described.GetPullers(), sees))
	case len(described.GetMembers()) > 0:
		return wire.JSONAnswer(grpcConsumersJSON(described.GetMembers(), sees))
	}
	return answer{Code: wire.ConsumerNotOnline, Remark: fmt.Sprintf("the consumer group[%s] not online", group)}, nil
}

func classicConsumersJSON(consumers []*configsyncv1.Puller, sees func(topic string) bool) object {
	connections, subscriptions, model := []object{}, object{}, "CLUSTERING"
	for _, p := range consumers {
		connections = append(connections, connectionJSON(p.GetClientId(), p.GetAddress(), p.GetLanguage(), p.GetVersion()))
		for _, sub := range p.GetSubscriptions() {
			if sees(sub.GetTopic()) {
				subscriptions[sub.GetTopic()] = subscriptionJSON(sub.GetTopic(), sub.GetExpression(), sub.GetSql())
			}
		}
	}
	if consumers[0].GetBroadcasting() {
		model = "BROADCASTING"
	}
	return object{
		"connectionSet": connections, "subscriptionTable": subscriptions, "messageModel": model,
		"consumeType": consumers[0].GetConsumeType(), "consumeFromWhere": consumers[0].GetConsumeFrom(),
	}
}

func grpcConsumersJSON(members []*configsyncv1.GroupMember, sees func(topic string) bool) object {
	connections, subscriptions := []object{}, object{}
	for _, m := range members {
		connections = append(connections, connectionJSON(m.GetClientId(), m.GetAddress(), "OTHER", unknownVersion))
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

// forwardToConsumer forwards a request to the consumer that it names, and returns that consumer's answer.
func (h *Handlers) forwardToConsumer(
	ctx context.Context, r *request, fields map[string]string, body []byte,
) (answer, error) {
	id, group := r.RequiredField("clientId"), r.GroupField("consumerGroup")
	r.RecordErr(wire.CheckClientID(id))
	if r.Err != nil {
		return answer{}, r.Err
	}
	fields["clientId"], fields["consumerGroup"] = id, group
	question := &frame.Command{Code: r.Code, Fields: fields}
	if !h.clients.HasClient(id, question) && h.isGRPCMember(ctx, group, id) { // else the tool would wait for nothing
		return answer{}, wire.Refuse(wire.SystemError,
			"%.255q is a gRPC client; only classic clients answer this request", id)
	}
	return h.clients.AskClient(ctx, id, question, body)
}

func (h *Handlers) isGRPCMember(ctx context.Context, group, id string) bool {
	described, err := h.describeGroup(ctx, group)
	member := func(m *configsyncv1.GroupMember) bool { return m.GetClientId() == id }
	isClassic := func(p *configsyncv1.Puller) bool { return p.GetClientId() == id }
	return err == nil && slices.ContainsFunc(described.GetMembers(), member) &&
		!slices.ContainsFunc(described.GetPullers(), isClassic)
}

// authorizeGroupTopics refuses a caller that may not see all topics of a group's classic members.
func (h *Handlers) authorizeGroupTopics(ctx context.Context, r *request) error {
	group := r.GroupField("consumerGroup")
	if r.Err != nil || r.Caller.MayWatch() {
		return r.Err
	}
	described, err := h.describeGroup(ctx, group)
	for _, p := range described.GetPullers() {
		for _, sub := range p.GetSubscriptions() {
			if topic := rights.Topic(sub.GetTopic()); !maySee(r, topic) {
				return r.Caller.CheckFound(rights.Get, topic, "a topic of the group")
			}
		}
	}
	return err
}

func (h *Handlers) consumerRunningInfo(ctx context.Context, r *request) (answer, error) {
	if err := h.authorizeGroupTopics(ctx, r); err != nil { // The client's answer names its topics, and is not filtered.
		return answer{}, err
	}
	// A stack dump stops the application's threads for a moment, so it counts as a change.
	stacks := r.Fields["jstackEnable"] == "true" && h.options.AllowsAdminChanges() &&
		r.Caller.May(rights.Update, rights.Group(r.Fields["consumerGroup"]))
	return h.forwardToConsumer(ctx, r, map[string]string{"jstackEnable": strconv.FormatBool(stacks)}, nil)
}

// consumeDirectly has one member consume a stored message now. No offset changes.
func (h *Handlers) consumeDirectly(ctx context.Context, r *request) (answer, error) {
	b, body, err := h.recordAtOffset(ctx, r, logOffsetOfMessageID(r, "msgId"))
	if err != nil {
		return answer{}, err
	}
	return h.forwardToConsumer(ctx, r, map[string]string{"msgId": r.Fields["msgId"], "brokerName": b.Name}, body)
}

func (h *Handlers) producerConnections(ctx context.Context, r *request) (answer, error) {
	group := r.Fields["producerGroup"]
	if !wire.IsProducerGroup(group) {
		return answer{}, wire.Refuse(wire.SystemError, "%.255q is not the name of a producer group", group)
	}
	found, err := h.clients.Producers(ctx, r, group)
	if err != nil || len(found) == 0 {
		return answer{}, cmp.Or(err,
			wire.Refuse(wire.SystemError, "the producer group[%s] not exist, or has sent no heartbeat yet", group))
	}
	return wire.JSONAnswer(object{"connectionSet": found})
}

func (h *Handlers) allProducers(ctx context.Context, r *request) (answer, error) {
	found, err := h.clients.Producers(ctx, r, "")
	if err != nil {
		return answer{}, err
	}
	groups := map[string][]object{}
	for _, p := range found {
		groups[p.Group] = append(groups[p.Group],
			object{"clientId": p.ClientID, "remoteIP": p.Address, "language": p.Language, "version": p.Version})
	}
	return wire.JSONAnswer(object{"data": groups})
}
