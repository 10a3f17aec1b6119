package cli

import (
	"bytes"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/services/internal/process/programtest"
)

func TestDeletions(t *testing.T) {
	s := newStage(t, programtest.BinDir(t, "broker"), []int{1, 1})
	s.topic("orders")
	s.run("put --broker broker-b -t orders --count 5 old", exitOK)
	s.soon("queues -t orders", "broker-b orders 0 0 5")
	s.run("group create billing", exitOK)
	s.topic("%RETRY%billing")
	for _, group := range []string{"billing", "mistyped", "shipping"} {
		s.run("offset commit -t orders --queue 0 --offset 1 --broker broker-b -g "+group, exitOK)
	}
	offsets := func(group string) (all []int64) {
		found, err := s.groups[1].Config.Offsets().Query(t.Context(), group, "orders")
		s.must(err)
		for _, at := range found {
			all = append(all, at.GetOffset())
		}
		return all
	}

	s.run("group delete mistyped --remove-offsets", exitFailed, "with its offsets", "nothing was done")
	for line, warning := range map[string]string{
		"topic delete orders":  "has messages unread by billing (4), mistyped (4), shipping (4)",
		"group delete billing": "has unread messages in orders (4)",
	} {
		shown := strings.Join(strings.Fields(s.try(line).err), " ")
		if before, _, asked := strings.Cut(shown, "[y/N]"); !asked || !strings.Contains(before, warning) {
			t.Errorf("%s does not warn before it asks: %s", line, shown)
		}
	}
	s.run("group delete mistyped --yes --if-etag 7", exitFailed)
	s.run("offset lag", exitOK, "mistyped")
	s.run("group delete mistyped --yes", exitOK)
	s.lacks(s.run("offset lag", exitOK), "mistyped")
	s.run("group delete mistyped --yes", exitFailed, "there is no consumer group")
	if len(offsets("mistyped")) != 1 {
		t.Error("a plain deletion has removed the offsets")
	}
	for _, group := range []string{"mistyped", "billing"} {
		s.run("group delete --yes --remove-offsets "+group, exitOK)
		s.run("group delete --yes --remove-offsets "+group, exitFailed, "there is no consumer group")
		if left := offsets(group); left != nil {
			t.Errorf("%s keeps the offsets %v", group, left)
		}
	}
	s.lacks(s.run("topic list", exitOK), "%RETRY%billing")

	s.run("topic delete orders --yes", exitOK)
	s.topic("orders")
	if at := offsets("shipping"); len(at) != 1 || at[0] != 5 {
		t.Errorf("in the new topic the group is at %v, want 5", at)
	}
	s.run("put --broker broker-b -t orders --queue 0 --key k new", exitOK)
	for _, flags := range []string{"", "--from 0", "--since 1h", "--key k"} {
		s.lacks(s.soon("get -t orders --raw "+flags, "new"), "old")
	}
	s.run("topic describe orders", exitOK, "1 message stored")

	// RocketMQ removes only the entry of a topic.
	for _, g := range s.groups {
		s.must(g.Config.Topics().Delete(t.Context(), "orders", config.Condition{}))
	}
	s.run("topic delete orders", exitFailed, "still messages", "nothing was done")
	s.run("topic delete orders --yes", exitOK)
	s.lacks(s.run("get -t orders --raw", exitOK), "new")
	s.run("topic delete orders --yes", exitFailed, "there is no topic")
}

func TestASearchSaysWhatHasBecomeOfAWaitingMessage(t *testing.T) {
	s := newStage(t, programtest.BinDir(t, "broker"), []int{1})
	s.topic("orders")
	nodes := s.groups[0].Client
	conn, err := grpc.NewClient(nodes.Addresses()[0], grpc.WithTransportCredentials(insecure.NewCredentials()))
	s.must(err)
	defer conn.Close()
	put := func(properties map[string]string) *client.Result {
		m := text("orders", "", "x")
		m.Properties = properties
		result, err := nodes.Producer(client.ProducerOptions{}).Put(t.Context(), m)
		s.must(err)
		return result
	}
	waiting := storagev1.NewDeliveryServiceClient(conn)

	timed := put(map[string]string{"TIMER_DELAY_SEC": "3600"})
	s.soon("get --id "+timed.GetMessageId(), "orders (not delivered yet)")
	_, err = waiting.Recall(t.Context(), &storagev1.RecallRequest{Topic: "orders", RecallHandle: timed.GetRecallHandle()})
	s.must(err)
	s.soon("get --id "+timed.GetMessageId(), "orders (recalled)")

	half := put(map[string]string{"TRAN_MSG": "true", "PGROUP": "shop"})
	s.soon("get --id "+half.GetMessageId(), "orders (transaction open)")
	_, err = waiting.EndTransaction(t.Context(), &storagev1.EndTransactionRequest{
		TransactionId: half.GetTransactionId(), ProducerGroup: "shop",
		Outcome: storagev1.TransactionOutcome_TRANSACTION_OUTCOME_ROLLBACK,
	})
	s.must(err)
	s.soon("get --id "+half.GetMessageId(), "orders (rolled back)")
	s.run("get -o json --id "+half.GetMessageId(), exitOK, `"deliveryState":"DELIVERY_STATE_ROLLED_BACK"`)

	s.run("topic delete orders --yes", exitOK)
	s.run("get --id "+half.GetMessageId(), exitOK, "no message matches")
	s.run("get --offset "+itoa(half.GetOffset()), exitOK, "orders (deleted with its topic)")
}

func TestRetireNamesWhatOnlyTheArchiveHas(t *testing.T) {
	var out bytes.Buffer
	page{w: &out, width: 200}.waiting(retirementOf("broker-b", &adminv1.RetireBrokerResponse{
		Archived: []*adminv1.RetireBrokerResponse_Backlog{{Topic: "orders", Messages: 200}},
	}))
	if !strings.Contains(out.String(), "200 messages of orders that only its archive has") {
		t.Errorf("got %q", out.String())
	}
}
