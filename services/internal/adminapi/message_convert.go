package adminapi

import (
	"bytes"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

// bodyPiece is the most of a body that one response carries.
const bodyPiece = 1 << 20

func messageOf(m admin.Message) *adminv1.Message {
	sent := m.GetMessage()
	body, plain := m.Body()
	out := &adminv1.Message{
		Position: &adminv1.MessagePosition{
			Broker: m.Broker, Topic: sent.GetTopic(), QueueId: sent.GetQueueId(),
			QueueOffset: m.GetQueueOffset(), LogOffset: m.GetOffset(),
		},
		MessageId: m.ID(), OffsetMessageId: m.GetOffsetMessageId(), Tag: sent.GetTag(), Keys: sent.GetKeys(),
		Properties: sent.GetProperties(), Flag: sent.GetFlag(), BornHost: m.GetBornHost(),
		StoreTime: timestamppb.New(time.UnixMilli(m.GetStoreTimestamp())), ReconsumeTimes: m.GetReconsumeTimes(),
		Body: bytes.Clone(body[:min(len(body), bodyPiece)]), BodySize: int64(len(body)),
		StoredSize: m.GetSize(), StoreHost: m.GetStoreHost(), DeliveryState: adminv1.DeliveryState(m.Delivery),
		DeliveryTime: grpcx.Timestamp(m.Due),
	}
	if born := timestamppb.New(time.UnixMilli(sent.GetBornTimestamp())); born.IsValid() {
		out.BornTime = born
	}
	if !plain {
		out.CompressionFlag = sent.GetSysFlag()
	}
	return out
}

func deadLetterOf(d admin.DeadLetter) *adminv1.DeadLetter {
	return &adminv1.DeadLetter{Message: messageOf(d.Message), OriginalTopic: d.Origin(), Resent: d.Resent}
}

// DeadLetterFrom returns the dead letter that a response describes, with as much of the body as the response has.
func DeadLetterFrom(d *adminv1.DeadLetter) admin.DeadLetter {
	return admin.DeadLetter{Message: MessageFrom(d.GetMessage()), Resent: d.GetResent()}
}

// MessageFrom returns the message that a response describes, with as much of the body as the response has.
func MessageFrom(m *adminv1.Message) admin.Message {
	at := m.GetPosition()
	var born time.Time
	if m.GetBornTime() != nil {
		born = m.GetBornTime().AsTime()
	}
	stored := &client.StoredMessage{
		Message: &client.Message{
			Topic: at.GetTopic(), QueueId: new(at.GetQueueId()), Body: m.GetBody(), Properties: m.GetProperties(),
			Tag: m.GetTag(), Keys: m.GetKeys(), Flag: m.GetFlag(), BornTimestamp: born.UnixMilli(),
			SysFlag: m.GetCompressionFlag(),
		},
		Offset: at.GetLogOffset(), QueueOffset: at.GetQueueOffset(), StoreTimestamp: m.GetStoreTime().AsTime().UnixMilli(),
		BornHost: m.GetBornHost(), ReconsumeTimes: m.GetReconsumeTimes(), OffsetMessageId: m.GetOffsetMessageId(),
		Size: m.GetStoredSize(), StoreHost: m.GetStoreHost(),
	}
	out := admin.Message{Broker: at.GetBroker(), StoredMessage: stored}
	out.Delivery = client.DeliveryState(m.GetDeliveryState())
	if due := m.GetDeliveryTime(); due != nil {
		out.Due = due.AsTime()
	}
	return out
}

var outcomeStates = map[admin.State]adminv1.MessageOutcome_State{
	admin.StateWaiting:   adminv1.MessageOutcome_STATE_WAITING,
	admin.StateHeld:      adminv1.MessageOutcome_STATE_IN_FLIGHT,
	admin.StatePostponed: adminv1.MessageOutcome_STATE_RETRY_LATER,
	admin.StateDue:       adminv1.MessageOutcome_STATE_DUE,
	admin.StateMoving:    adminv1.MessageOutcome_STATE_MOVING,
	admin.StateFinished:  adminv1.MessageOutcome_STATE_FINISHED,
	admin.StateFiltered:  adminv1.MessageOutcome_STATE_FILTERED,
	admin.StateDead:      adminv1.MessageOutcome_STATE_DEAD_LETTER,
	admin.StateResent:    adminv1.MessageOutcome_STATE_RESENT,
}

func messageOutcomeOf(s admin.GroupState) *adminv1.MessageOutcome {
	return &adminv1.MessageOutcome{
		Group: s.Group, State: outcomeStates[s.State], Attempts: s.Attempts, Holder: s.Holder, Resent: s.Resent,
		NextDeliveryTime: grpcx.Timestamp(s.Next), Failures: s.Failures, MaxAttempts: s.MaxAttempts, Renewed: s.Renewed,
	}
}

// GroupStateFrom returns the state that an outcome describes.
func GroupStateFrom(o *adminv1.MessageOutcome) admin.GroupState {
	p := admin.Progress{
		Attempts: o.GetAttempts(), Failures: o.GetFailures(), MaxAttempts: o.GetMaxAttempts(),
		Holder: o.GetHolder(), Renewed: o.GetRenewed(),
	}
	for state, number := range outcomeStates {
		if number == o.GetState() {
			p.State = state
		}
	}
	if next := o.GetNextDeliveryTime(); next != nil {
		p.Next = next.AsTime()
	}
	return admin.GroupState{Group: o.GetGroup(), Progress: p, Resent: o.GetResent()}
}

func resendResponseOf(result admin.ResendResult) *adminv1.ResendDeadLettersResponse {
	out := &adminv1.ResendDeadLettersResponse{UnknownIds: result.Missing}
	for _, b := range result.Brokers {
		total := &adminv1.ResendDeadLettersResponse_Total{
			Broker: b.Broker, Sent: b.Value.Sent, SentBefore: b.Value.SentBefore, Refused: b.Value.Refused,
			RetryTopics: b.Value.Topics,
		}
		for _, r := range b.Value.Refusals {
			total.Refusals = append(total.Refusals,
				&adminv1.ResendDeadLettersResponse_Refusal{Message: validText(r.Reason), Count: r.Count})
		}
		out.Totals = append(out.Totals, total)
	}
	return out
}

// ResendResultFrom returns the result that a response describes.
func ResendResultFrom(resp *adminv1.ResendDeadLettersResponse) admin.ResendResult {
	result := admin.ResendResult{Missing: resp.GetUnknownIds()}
	for _, t := range resp.GetTotals() {
		done := admin.Resent{
			Sent: t.GetSent(), SentBefore: t.GetSentBefore(), Refused: t.GetRefused(), Topics: t.GetRetryTopics(),
		}
		for _, r := range t.GetRefusals() {
			done.Refusals = append(done.Refusals, admin.Refusal{Reason: r.GetMessage(), Count: r.GetCount()})
		}
		result.Brokers = append(result.Brokers, admin.In[admin.Resent]{Broker: t.GetBroker(), Value: done})
	}
	return result
}
