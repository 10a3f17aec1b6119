package adminapi

import (
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

// This file converts the description of a consumer group to its messages, and back for tandemctl's output.

const findingCodePrefix = "CODE_"

var memberProtocols = map[configsyncv1.MemberProtocol]string{
	configsyncv1.MemberProtocol_MEMBER_PROTOCOL_GO:      "Go",
	configsyncv1.MemberProtocol_MEMBER_PROTOCOL_GRPC:    "gRPC",
	configsyncv1.MemberProtocol_MEMBER_PROTOCOL_CLASSIC: "classic",
}

var unfinishedStates = map[configsyncv1.MessageState]admin.State{
	configsyncv1.MessageState_MESSAGE_STATE_WAITING:   admin.StateWaiting,
	configsyncv1.MessageState_MESSAGE_STATE_HELD:      admin.StateHeld,
	configsyncv1.MessageState_MESSAGE_STATE_POSTPONED: admin.StatePostponed,
	configsyncv1.MessageState_MESSAGE_STATE_DUE:       admin.StateDue,
	configsyncv1.MessageState_MESSAGE_STATE_MOVING:    admin.StateMoving,
	configsyncv1.MessageState_MESSAGE_STATE_FINISHED:  admin.StateFinished,
}

// keyWith returns the key that has a value, or zero.
func keyWith[K, V comparable](m map[K]V, value V) (none K) {
	for k, v := range m {
		if v == value {
			return k
		}
	}
	return none
}

// converted never returns nil, because an empty list is [] in tandemctl's JSON.
func converted[From, To any](all []From, convert func(From) To) []To {
	out := make([]To, len(all))
	for i, v := range all {
		out[i] = convert(v)
	}
	return out
}

func localTime(t *timestamppb.Timestamp) time.Time {
	if t == nil {
		return time.Time{}
	}
	return time.Unix(t.GetSeconds(), int64(t.GetNanos()))
}

func groupSummaryOf(d *admin.GroupDescription) *adminv1.GroupSummary {
	return &adminv1.GroupSummary{
		Group: d.Group, ReadTime: grpcx.Timestamp(d.At), MemberCount: int32(d.MemberCount), Lag: d.Lag,
		WaitingRetries: d.WaitingRetries, OldestStoreTime: grpcx.Timestamp(d.Oldest), Filtered: d.Filtered,
		Removed: d.Removed, DeadLetters: d.DeadLetters, Resent: d.Resent, Lite: liteLagOf(d.Lite),
		ArchivedDeadLetters: d.ArchivedDeadLetters,
	}
}

// GroupDescriptionFrom converts the merged pages of DescribeConsumerGroup back. The findings lack their subjects.
func GroupDescriptionFrom(resp *adminv1.DescribeConsumerGroupResponse) *admin.GroupDescription {
	s := resp.GetSummary()
	return &admin.GroupDescription{
		Group: s.GetGroup(), At: localTime(s.GetReadTime()), MemberCount: int(s.GetMemberCount()), Lag: s.GetLag(),
		WaitingRetries: s.GetWaitingRetries(), Oldest: localTime(s.GetOldestStoreTime()), Filtered: s.GetFiltered(),
		Removed: s.GetRemoved(), DeadLetters: s.GetDeadLetters(), Resent: s.GetResent(), Lite: LiteLagFrom(s.GetLite()),
		Members: converted(resp.GetMembers(), groupMemberFrom), Queues: converted(resp.GetQueues(), groupQueueFrom),
		Findings: converted(resp.GetFindings(), groupFindingFrom), ArchivedDeadLetters: s.GetArchivedDeadLetters(),
	}
}

func groupFindingOf(f admin.Finding) *adminv1.GroupFinding {
	s := f.Subject
	out := &adminv1.GroupFinding{
		Code:   adminv1.GroupFinding_Code(adminv1.GroupFinding_Code_value[findingCodePrefix+f.Code]),
		Notice: f.Notice, Text: validText(f.Text), Remedy: validText(f.Remedy),
		Broker: s.Broker, Topic: s.Topic, LiteTopic: s.LiteTopic, MessageId: s.MessageID, ClientId: s.ClientID,
	}
	if s.HasQueue {
		out.QueueId = new(s.QueueID)
	}
	return out
}

func groupFindingFrom(f *adminv1.GroupFinding) admin.Finding {
	code := strings.TrimPrefix(f.GetCode().String(), findingCodePrefix)
	return admin.Finding{Code: code, Notice: f.GetNotice(), Text: f.GetText(), Remedy: f.GetRemedy()}
}

func groupMemberOf(m admin.GroupMember) *adminv1.GroupMember {
	return &adminv1.GroupMember{
		ClientId: m.ClientID, Protocol: keyWith(memberProtocols, m.Protocol), Address: m.Address,
		LastCallTime: grpcx.Timestamp(m.LastCall), InFlight: int32(m.Holds), LiteTopicCount: int32(m.LiteTopics),
		Subscriptions: converted(m.Subscriptions, func(s admin.Subscription) *adminv1.GroupMember_Subscription {
			return &adminv1.GroupMember_Subscription{Topic: s.Topic, Filter: s.Filter}
		}),
	}
}

func groupMemberFrom(m *adminv1.GroupMember) admin.GroupMember {
	return admin.GroupMember{
		ClientID: m.GetClientId(), Protocol: memberProtocols[m.GetProtocol()], Address: m.GetAddress(),
		LastCall: localTime(m.GetLastCallTime()), Holds: int(m.GetInFlight()), LiteTopics: int(m.GetLiteTopicCount()),
		Subscriptions: converted(m.GetSubscriptions(), func(s *adminv1.GroupMember_Subscription) admin.Subscription {
			return admin.Subscription{Topic: s.GetTopic(), Filter: s.GetFilter()}
		}),
	}
}

func groupQueueOf(q admin.GroupQueue) *adminv1.GroupQueue {
	return &adminv1.GroupQueue{
		Broker: q.Broker, Topic: q.Topic, QueueId: q.QueueID, LiteTopic: q.LiteTopic, Subscribers: q.Subscribers,
		Lag: q.Lag, InFlight: q.InFlight, WaitingRetries: q.WaitingRetries, Ordered: q.Ordered, Hidden: q.Hidden,
		Oldest: unfinishedOf(q.Oldest), MostFailed: unfinishedOf(q.MostFailed), StallTime: grpcx.Timestamp(q.Stalled),
	}
}

func groupQueueFrom(q *adminv1.GroupQueue) admin.GroupQueue {
	return admin.GroupQueue{
		Broker: q.GetBroker(), Topic: q.GetTopic(), QueueID: q.GetQueueId(), LiteTopic: q.GetLiteTopic(),
		Subscribers: q.GetSubscribers(), Lag: q.GetLag(), InFlight: q.GetInFlight(), Ordered: q.GetOrdered(),
		WaitingRetries: q.GetWaitingRetries(), Hidden: q.GetHidden(), Oldest: unfinishedFrom(q.GetOldest()),
		MostFailed: unfinishedFrom(q.GetMostFailed()), Stalled: localTime(q.GetStallTime()),
	}
}

func unfinishedOf(u *admin.Unfinished) *adminv1.UnfinishedMessage {
	if u == nil {
		return nil
	}
	return &adminv1.UnfinishedMessage{
		MessageId: u.ID, QueueOffset: u.QueueOffset, StoreTime: grpcx.Timestamp(u.Stored),
		State: keyWith(unfinishedStates, u.State), Attempts: u.Attempts, Failures: u.Failures,
		MaxAttempts: u.MaxAttempts, Holder: u.Holder, NextDeliveryTime: grpcx.Timestamp(u.Next), Renewed: u.Renewed,
	}
}

func unfinishedFrom(u *adminv1.UnfinishedMessage) *admin.Unfinished {
	if u == nil {
		return nil
	}
	return &admin.Unfinished{
		ID: u.GetMessageId(), QueueOffset: u.GetQueueOffset(), Stored: localTime(u.GetStoreTime()),
		Progress: admin.Progress{
			State: unfinishedStates[u.GetState()], Attempts: u.GetAttempts(), Failures: u.GetFailures(),
			MaxAttempts: u.GetMaxAttempts(), Holder: u.GetHolder(), Next: localTime(u.GetNextDeliveryTime()),
			Renewed: u.GetRenewed(),
		},
	}
}

func liteLagOf(l *admin.LiteLag) *adminv1.LiteLag {
	if l == nil {
		return nil
	}
	return &adminv1.LiteLag{
		Parent: l.Parent, Lag: l.Lag, Topics: l.Topics, Behind: l.Behind, Unsubscribed: l.Unsubscribed,
		UnsubscribedMessages: l.UnsubscribedMessages, MostDelayed: converted(l.MostDelayed, groupQueueOf),
	}
}

// LiteLagFrom converts the lag of a lite group back. It returns nil for nil.
func LiteLagFrom(l *adminv1.LiteLag) *admin.LiteLag {
	if l == nil {
		return nil
	}
	return &admin.LiteLag{
		Parent: l.GetParent(), Lag: l.GetLag(), Topics: l.GetTopics(), Behind: l.GetBehind(),
		Unsubscribed: l.GetUnsubscribed(), UnsubscribedMessages: l.GetUnsubscribedMessages(),
		MostDelayed: converted(l.GetMostDelayed(), groupQueueFrom),
	}
}
