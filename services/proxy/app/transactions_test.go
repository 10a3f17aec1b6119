package app

import (
	"encoding/binary"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/durationpb"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
)

// The checker finds no row while the local transaction runs. Most clients do not say that they answer a check. The
// languages are spelt as the clients spell them.
func TestAGRPCCommitOverridesTheRollbackOfACheck(t *testing.T) {
	t.Parallel()
	for language, source := range map[string]v2.TransactionSource{
		"GO":     v2.TransactionSource_SOURCE_UNSPECIFIED,
		"DOTNET": v2.TransactionSource_SOURCE_UNSPECIFIED,
		"HTTP":   v2.TransactionSource_SOURCE_UNSPECIFIED, // Node
		"RUST":   v2.TransactionSource_SOURCE_SERVER_CHECK,
	} {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, "TRANSACTION")
			stream, _, err := greet(metadata.AppendToOutgoingContext(r.ctx(), "x-mq-language", language), r,
				r.producerSettings())
			r.must(err)
			id := r.send(r.message("slow", &props{
				MessageType: v2.MessageType_TRANSACTION, OrphanedTransactionRecoveryDuration: durationpb.New(time.Second),
			})).GetTransactionId()
			checked := ""
			for checked == "" { // the Node client gets its settings again
				command, err := stream.Recv()
				r.must(err)
				checked = command.GetRecoverOrphanedTransactionCommand().GetTransactionId()
			}
			if language == "RUST" && checked != id {
				t.Errorf("the application, which has the id %s, is asked about %s", id, checked)
			}
			r.expect(v2.Code_OK)(r.EndTransaction(r.ctx(), &v2.EndTransactionRequest{
				Topic: r.name, TransactionId: checked, Resolution: v2.TransactionResolution_ROLLBACK, Source: source,
			}))
			r.expect(v2.Code_OK)(r.commit(id))
			if m := r.take(1, &request{})[0]; string(m.GetBody()) != "slow" {
				t.Errorf("received %v", m)
			}
		})
	}
}

func TestAClassicCommitOverridesTheRollbackOfACheck(t *testing.T) {
	t.Parallel()
	c := newRig(t, "NORMAL").classic().join("TAG", "*")
	half := c.put("slow", "UNIQ_KEY=A", "TRAN_MSG=true", "CHECK_IMMUNITY_TIME_IN_SECONDS=0")
	checked := c.records(reply{Command: half.Command, body: c.checked().body})[0]
	if number := property(checked, "TRANSACTION_CHECK_TIMES"); number != "1" {
		t.Errorf("the first check has the number %q", number)
	}
	end := fields{"producerGroup": "producers", "msgId": "A", "commitLogOffset": offsetOf(half)}
	c.call(0, 37, with(end, "commitOrRollback", "12", "fromTransactionCheck", "true"), "")
	c.call(0, 37, with(end, "commitOrRollback", "8", "fromTransactionCheck", "false"), "")
	if got := c.records(c.begin(11, pullFields(0, long), "")()); len(got) != 1 || string(got[0].Body) != "slow" {
		t.Errorf("pulled %+v", got)
	}
}

// A relay sends a committed message on, which still names the producer group that has begun it.
func TestATransactionThatIsSentOnIsCheckedAtItsOwnGroup(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	origin, relay := r.classic(), r.classic()
	origin.put("keeps the group known", "UNIQ_KEY=A", "TRAN_MSG=true", "CHECK_IMMUNITY_TIME_IN_SECONDS=900")
	passedOn := relay.sendFields("UNIQ_KEY=B", "TRAN_MSG=true", "PGROUP=producers", "CHECK_IMMUNITY_TIME_IN_SECONDS=0")
	relay.call(0, 310, with(passedOn, "a", "relays"), "sent on")
	if id := origin.checked().Fields["msgId"]; id != "B" {
		t.Errorf("the check is about %q", id)
	}
}

// A relay sends on the list that its listener has got, which by default has one message.
func TestABatchOfOneMessageIsNoTransaction(t *testing.T) {
	t.Parallel()
	c := newRig(t, "NORMAL").classic()
	const properties = "TRAN_MSG\x01true\x02PGROUP\x01gone\x02"
	item := append(binary.BigEndian.AppendUint32(nil, 23+uint32(len(properties))), make([]byte, 12)...)
	item = append(binary.BigEndian.AppendUint32(item, 1), 'x', 0, byte(len(properties)))
	c.call(0, 320, c.sendFields(), string(item)+properties)
	if got := c.bodiesIn(c.name.GetName(), 1); got[0] != "x" {
		t.Errorf("the topic has %q", got)
	}
}

// A listener of the Go client begins a transaction with a message that has come with a delay level.
func TestATransactionThatIsBegunWithAConsumedMessageCanBeRolledBack(t *testing.T) {
	t.Parallel()
	c := newRig(t, "NORMAL").classic()
	c.put("may be rolled back", "UNIQ_KEY=A", "TRAN_MSG=true", "PGROUP=producers", "DELAY=1", "MAX_OFFSET=1",
		"CHECK_IMMUNITY_TIME_IN_SECONDS=0")
	if id := c.checked().Fields["msgId"]; id != "A" {
		t.Errorf("the check is about %q", id)
	}
}

func TestAnotherProducerOfAMixedTopicIsAsked(t *testing.T) {
	t.Parallel()
	r, asked := newRig(t, "MIXED"), make(chan string, 100)
	r.listen("has sent no transaction", r.producerSettings(), asked)
	r.send(r.message("open", &props{
		MessageType: v2.MessageType_TRANSACTION, OrphanedTransactionRecoveryDuration: durationpb.New(0),
	}))
	select {
	case <-asked:
	case <-r.ctx().Done():
		t.Fatal("no producer was asked")
	}
}

// The servers and the client add to the properties of a message before its consumer gives it up.
func TestALargeMessageCanBecomeADeadLetter(t *testing.T) {
	t.Parallel()
	c := newRig(t, "NORMAL").classic().join("TAG", "*")
	name := c.name.GetName()
	copied := c.sendFields("RETRY_TOPIC="+name, "DELAY=19", "long="+strings.Repeat("x", 32600), "TRAN_MSG=true",
		"REAL_TOPIC="+name, "__transactionId__="+strings.Repeat("A", 56), "CONSUME_START_TIME=1800000000000",
		"MIN_OFFSET=0", "MAX_OFFSET=1", "MSG_REGION=DefaultRegion")
	c.call(0, 310, with(copied, "b", "%RETRY%"+name), "large")
	if got := c.bodiesIn("%DLQ%"+name, 1); got[0] != "large" {
		t.Errorf("the dead letters are %q", got)
	}
	c.call(13, 310, with(copied, "b", name), "too large for a new message")
}
