package app

import (
	"errors"
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/testkit/rightstest"
)

// Topic:* covers the topics in which messages wait, and must not undo a rule that denies their own.
func TestRightsMessagesThatWaitCountForTheirTopic(t *testing.T) {
	t.Parallel()
	keys, ctx := rightstest.New(t), t.Context()
	n := alone(t, withRights(keys, authz.Enforce)).start().as(authz.Root(keys.Keys)).awaitWritable()
	n.app.rights.Install(keys.Document(
		keys.Account("barred", "Sub Topic:*", "deny All Topic:payroll"), keys.Account("reader", "Sub Topic:*")))
	put := n.put([]byte("salary"), func(r *storagev1.PutRequest) {
		r.Message.Topic, r.Message.Properties = "payroll", map[string]string{"DELAY": "18"}
	})
	const topic, queue = rocketmq.TopicSchedule, 17
	byKey := &storagev1.GetByKeyRequest{Topic: topic, Key: put.GetMessageId(), Unique: true}
	n.await("the message in its queue and in the index", func(s *storagev1.StatusResponse) bool {
		found, _ := n.message().GetByKey(ctx, byKey)
		marks := s.GetWatermarks()
		return len(found.GetMessages()) == 1 && min(marks.GetReadableOffset(), marks.GetDispatchedOffset()) > put.GetOffset()
	})
	for account, want := range map[string]error{"barred": rights.ErrDenied, "reader": nil} {
		c, got := n.as(rightstest.As(account)).message(), map[string]error{}
		get := &storagev1.GetRequest{Topic: topic, QueueId: queue}
		_, got["Get"] = c.Get(ctx, get)
		_, got["GetMany"] = c.GetMany(ctx, &storagev1.GetManyRequest{Reads: []*storagev1.GetRequest{get}})
		_, got["GetByKey"] = c.GetByKey(ctx, byKey)
		_, got["GetByOffset"] = c.GetByOffset(ctx, &storagev1.GetByOffsetRequest{Offset: put.GetOffset()})
		stream, err := c.GetStream(ctx, &storagev1.GetStreamRequest{Topic: topic, QueueId: queue})
		got["GetStream"] = err
		if err == nil {
			_, got["GetStream"] = stream.Recv()
		}
		for method, err := range got {
			if !errors.Is(err, want) {
				t.Errorf("%s as %s: %v, want %v", method, account, err, want)
			}
		}
	}
}

func TestRightsRepairNeedsSuperInModeAudit(t *testing.T) {
	t.Parallel()
	keys := rightstest.New(t)
	n := alone(t, withRights(keys, authz.Audit)).start().awaitWritable()
	n.app.rights.Install(keys.Document(keys.Account("app", "All *")))
	for account, denied := range map[string]bool{"app": true, rightstest.Admin: false} {
		stream, err := n.as(rightstest.As(account)).admin().Repair(t.Context(), &storagev1.RepairRequest{})
		if err == nil {
			_, err = stream.Recv()
		}
		if errors.Is(err, rights.ErrDenied) != denied {
			t.Errorf("as %s: %v", account, err)
		}
	}
}

func TestRightsRetriesAndDeadLettersCountForTheirTopic(t *testing.T) {
	t.Parallel()
	keys, ctx := rightstest.New(t), t.Context()
	n := alone(t, withRights(keys, authz.Enforce)).start().as(authz.Root(keys.Keys)).awaitWritable()
	n.app.rights.Install(keys.Document(
		keys.Account("barred", "Sub Topic:*", "Sub Group:*", "deny All Topic:salaries"),
		keys.Account("namesake", "Sub Group:payroll_salaries"),
		keys.Account("member", "Sub Topic:salaries", "Sub Topic:%DLQ%payroll", "Sub Group:payroll")))
	for _, topic := range []string{"salaries", "%RETRY%payroll_salaries", "%DLQ%payroll"} {
		m := &storagev1.Message{Topic: topic, QueueId: new(int32(0)), Body: []byte("salary")}
		put := n.as(authz.Root(keys.Keys)).put(nil, func(r *storagev1.PutRequest) {
			r.Message, m.Properties = m, map[string]string{"RETRY_TOPIC": "salaries"}
		})
		n.await("the message in its queue", func(s *storagev1.StatusResponse) bool {
			return min(s.GetWatermarks().GetReadableOffset(), s.GetWatermarks().GetDispatchedOffset()) > put.GetOffset()
		})
		for account, want := range map[string]error{"barred": rights.ErrDenied, "namesake": rights.ErrDenied, "member": nil} {
			c, got := n.as(rightstest.As(account)).message(), map[string]error{}
			_, got["Get"] = c.Get(ctx, &storagev1.GetRequest{Topic: topic})
			_, got["GetByOffset"] = c.GetByOffset(ctx, &storagev1.GetByOffsetRequest{Offset: put.GetOffset()})
			if topic != "salaries" {
				_, got["Put"] = c.Put(ctx, &storagev1.PutRequest{Message: m})
			}
			if topic == "%RETRY%payroll_salaries" {
				_, got["Put without an origin"] = c.Put(ctx, &storagev1.PutRequest{Message: &storagev1.Message{Topic: topic, Body: m.GetBody()}})
			}
			for method, err := range got {
				if !errors.Is(err, want) {
					t.Errorf("%s of %s as %s: %v, want %v", method, topic, account, err, want)
				}
			}
		}
	}
}
