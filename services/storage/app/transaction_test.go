package app

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/services/storage/internal/derived/waiting"
	"github.com/tandemlog/tandem/services/storage/internal/metadata/topics/chunk"
)

// half puts a half message of the group "shop", and returns its transaction id.
func (n *node) half(body string, properties ...string) string {
	n.t.Helper()
	return n.put([]byte(body), later(append([]string{"TRAN_MSG=true", "PGROUP=shop"}, properties...)...)).GetTransactionId()
}

// endTransaction returns the reason of the error; empty for none.
func (n *node) endTransaction(group, id string, commit bool) string {
	req := &storagev1.EndTransactionRequest{
		ProducerGroup: group, TransactionId: id, Outcome: storagev1.TransactionOutcome_TRANSACTION_OUTCOME_ROLLBACK,
	}
	if commit {
		req.Outcome = storagev1.TransactionOutcome_TRANSACTION_OUTCOME_COMMIT
	}
	_, err := storagev1.NewDeliveryServiceClient(n.conn).EndTransaction(n.t.Context(), req)
	return reasonOrEmpty(err)
}

func (n *node) wantEnd(id string, commit bool, want string) {
	n.t.Helper()
	if got := n.endTransaction("shop", id, commit); got != want {
		n.t.Errorf("commit %v: %q, want %q", commit, got, want)
	}
}

// checks registers a producer of the group, and returns what waits for its next check.
func (n *node) checks(group string) func() *storagev1.CheckTransactionsResponse {
	n.t.Helper()
	stream, err := storagev1.NewDeliveryServiceClient(n.conn).CheckTransactions(n.t.Context(),
		&storagev1.CheckTransactionsRequest{ProducerGroup: group})
	testkit.Must(n.t, err)
	next := func() *storagev1.CheckTransactionsResponse {
		c, err := stream.Recv()
		testkit.Must(n.t, err)
		return c
	}
	next()
	return next
}

func TestTheFirstOutcomeOfATransactionHolds(t *testing.T) {
	t.Parallel()
	n := alone(t).start().awaitWritable()
	foreign := alone(t).start().awaitWritable().half("elsewhere")
	n.wantEnd(foreign, true, "TRANSACTION_NOT_FOUND")
	yes, no := n.half("yes"), n.half("no")
	if got := n.endTransaction("other", yes, true); got != "WRONG_PRODUCER_GROUP" {
		t.Error(got)
	}
	n.wantBodies(laterTopic)
	for _, between := range []func(){
		func() {}, n.removeIndex,
		func() { _ = os.Truncate(filepath.Join(n.cfg.StorePathRootDir, waiting.Dir, "0-0"), 10) }, func() {},
	} {
		for range 2 {
			n.wantEnd(yes, true, "")
			n.wantEnd(no, false, "")
			n.wantEnd(yes, false, "TRANSACTION_ENDED")
			n.wantEnd(no, true, "TRANSACTION_ENDED")
		}
		n.wantEnd(foreign, true, "TRANSACTION_NOT_FOUND")
		n.wantEnd("", true, "INVALID_FIELD")
		n.wantBodies(laterTopic, "yes")
		n.wantBodies(rocketmq.TopicTransactionOp, "0", "1")
		n.halt()
		between()
		n.start().awaitWritable()
	}
}

func TestOfOutcomesAtTheSameTimeOneWins(t *testing.T) {
	t.Parallel()
	n := alone(t).start().awaitWritable()
	var want []string
	for range 30 {
		id, got := n.half("x"), make([]string, 4)
		var wg sync.WaitGroup
		for i := range got {
			wg.Go(func() { got[i] = n.endTransaction("shop", id, i%2 == 0) })
		}
		wg.Wait()
		if got[0] == "" {
			want = append(want, "x")
		}
		if !slices.Equal(got[:2], got[2:]) || got[0]+got[1] != "TRANSACTION_ENDED" {
			t.Fatalf("commit, roll back, commit, roll back: %q", got)
		}
	}
	n.awaitWaiting(0, 0, 0)
	n.wantBodies(laterTopic, want...)
}

func TestOnlyChecksThatAProducerGetsCount(t *testing.T) {
	t.Parallel()
	n := alone(t, func(c *Config) {
		c.TransactionTimeOut, c.TransactionCheckInterval, c.TransactionCheckMax = time.Millisecond, 10*time.Millisecond, 2
	}).start().awaitWritable()
	n.half("immune", "CHECK_IMMUNITY_TIME_IN_SECONDS=3600")
	absent := n.half("no producer", "PGROUP=absent")
	id := n.half("no answer")
	next := n.checks("shop")
	for want := range int32(2) {
		if c := next(); c.GetTransactionId() != id || c.GetCheck() != want+1 || c.GetMessage().GetMessage().GetTopic() != laterTopic {
			t.Fatalf("check %d: %v", want+1, c)
		}
	}
	n.awaitWaiting(0, 0, 2)
	n.wantBodies(rocketmq.TopicTransactionCheckMax, "no answer")
	n.wantEnd(id, true, "") // the sender's commit overrides the give-up
	n.wantBodies(laterTopic, "no answer")
	if c := n.checks("absent")(); c.GetTransactionId() != absent || c.GetCheck() != 1 {
		t.Errorf("%v", c)
	}
}

// The application tries a transaction again with the same message, and its second send overtakes the first rollback.
func TestEachHalfMessageIsATransactionOfItsOwn(t *testing.T) {
	t.Parallel()
	n := alone(t).start().awaitWritable()
	first, second, third := n.half("x", "UNIQ_KEY=1"), n.half("x", "UNIQ_KEY=1"), n.half("x", "UNIQ_KEY=1")
	n.wantEnd(first, false, "")
	n.wantEnd(second, true, "")
	n.wantEnd(first, true, "TRANSACTION_ENDED")
	n.awaitWaiting(0, 0, 1)
	n.wantEnd(third, true, "")
	n.awaitWaiting(0, 0, 0)
	n.wantBodies(laterTopic, "x", "x")
	n.wantBodies(rocketmq.TopicTransactionOp, "0", "1", "2")
}

// answerCheck ends a transaction of the group "shop" as the answer to a check does.
func (n *node) answerCheck(id string, outcome storagev1.TransactionOutcome) {
	n.t.Helper()
	req := &storagev1.EndTransactionRequest{ProducerGroup: "shop", TransactionId: id, Outcome: outcome, FromCheck: true}
	if _, err := storagev1.NewDeliveryServiceClient(n.conn).EndTransaction(n.t.Context(), req); err != nil {
		n.t.Fatal(err)
	}
}

// rollBackByChecks answers checks of the only open transaction with a rollback, until the node believes it.
func (n *node) rollBackByChecks(id string) {
	n.t.Helper()
	next := n.checks("shop")
	for before := n.end64(); n.end64() == before; {
		next()
		n.answerCheck(id, client.RollBack)
	}
}

func TestACommitOverridesTheRollbackOfACheckAtTheNextMaster(t *testing.T) {
	t.Parallel()
	g := group(t, syncMaster, 1, quickChecks(1000))
	next, old := g[1].start(), g[0].start().awaitWritable()
	old.awaitSlaves(1)
	id := old.half("slow")
	old.rollBackByChecks(id)
	next.awaitEnd(old.end64())
	next.awaitWaiting(0, 0, 0)
	if _, err := next.promote(false); err != nil {
		t.Fatal(err)
	}
	next.awaitWritable().awaitSlaves(1)
	next.wantEnd(id, true, "")
	next.wantEnd(id, true, "")
	next.wantEnd(id, false, "TRANSACTION_ENDED")
	next.awaitWaiting(0, 0, 0)
	next.wantBodies(laterTopic, "slow")
}

func TestACommitAfterRetentionHasRemovedItsMessageIsCounted(t *testing.T) {
	t.Parallel()
	n := alone(t, keeps(2), quickChecks(1000)).start().awaitWritable()
	id := n.half("slow")
	n.rollBackByChecks(id)
	n.putLarge(14)
	n.awaitRetention(n.end64())
	n.wantEnd(id, true, "TRANSACTION_NOT_FOUND")
	n.awaitMetric(1, "storage_delivery_unknown_commits_total")
	if !strings.Contains(n.log.String(), "a commit names a transaction that this log does not have") {
		t.Error("the commit is not logged")
	}
}

func TestChecksAndTheirCommitHaveRocketMQsProperties(t *testing.T) {
	t.Parallel()
	n := alone(t, quickChecks(2)).start().awaitWritable()
	id, next := n.half("x", "UNIQ_KEY=A", "TRANSACTION_CHECK_TIMES=9"), n.checks("shop")
	want := func(m *storagev1.StoredMessage, number string) {
		t.Helper()
		got := m.GetMessage().GetProperties()
		if got["TRANSACTION_CHECK_TIMES"] != number || got["__transactionId__"] != "A" || got["TANDEM_SERIAL"] != "" {
			t.Errorf("check %q: %v", number, got)
		}
	}
	want(next().GetMessage(), "1")
	want(next().GetMessage(), "2")
	n.awaitWaiting(0, 0, 0)
	n.wantEnd(id, true, "")
	n.answerCheck(n.half("y", "UNIQ_KEY=A", "CHECK_IMMUNITY_TIME_IN_SECONDS=900"), client.Commit)
	delivered := n.queued(laterTopic)
	want(delivered[0], "")
	want(delivered[1], "1")
}

func TestACommitWithoutItsSlaveIsNotConfirmed(t *testing.T) {
	t.Parallel()
	nodes := group(t, syncMaster, 1)
	other, n := nodes[1].start(), nodes[0].start().awaitWritable()
	n.awaitSlaves(1)
	id := n.half("x")
	other.halt()
	n.awaitSlaves(0)
	n.wantEnd(id, true, "NOT_CONFIRMED")
	n.wantEnd(id, true, "NOT_CONFIRMED")
	other.start()
	n.awaitSlaves(1)
	n.wantEnd(id, true, "")
	n.wantBodies(laterTopic, "x")
}

func TestWhatWaitsDoesNotDependOnTheTopicTable(t *testing.T) {
	t.Parallel()
	n, table := withTable(t)
	id := n.half("x")
	table.Set(chunk.Topic{Name: rocketmq.TopicTransactionHalf, ReadQueues: 1, WriteQueues: 1})
	table.Delete(rocketmq.TopicTransactionHalf)
	table.Set(chunk.Topic{Name: laterTopic, ReadQueues: 2, WriteQueues: 2, Perm: chunk.PermRead})
	n.awaitPut("refused", reason("NO_PERMISSION"), to(laterTopic, 1))
	n.wantEnd(id, true, "")
	n.awaitWaiting(0, 0, 0)
	n.wantBodies(laterTopic, "x")
}
