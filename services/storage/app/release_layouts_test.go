package app

import (
	"path/filepath"
	"slices"
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/testkit/release"
	"github.com/tandemlog/tandem/pkg/testkit/testmark"
	"github.com/tandemlog/tandem/services/storage/internal/metadata/topics/chunk"
)

// asReleased has the sizes of the small files that the releases wrote.
func asReleased(c *Config) {
	asOnDisk(c)
	c.MaxMessageSize, c.HA.MasterRole = 2<<10, syncMaster
}

// TestReleasedTransactions opens the folders of a master and a slave, and ends the transactions by the ids that the
// release gave out, at the master or at the promoted slave. The release gave the same answers and deliveries.
//
// The topic Plain has no window. Four of its halves have one id and one body: the first was committed, the second
// rolled back, and two are open, which count as one transaction. Of two further equal halves, the commit of the second
// has closed both. Two more are open.
//
// The topic Later has a window, and its halves have keys. One was committed. One is open, and a second sender has
// joined it. One is open after a refused rollback, and so is its correction; the first of these two stays open.
//
// From version 0.5.0 on, the same sends are a transaction each, and no rollback was refused.
func TestReleasedTransactions(t *testing.T) {
	testmark.Heavy(t)
	t.Parallel()
	release.Each(t, 4, func(t *testing.T, r release.Release) {
		t.Run("master", func(t *testing.T) { endReleasedTransactions(t, r, 0) })
		t.Run("promoted slave", func(t *testing.T) { endReleasedTransactions(t, r, 1) })
	})
}

func endReleasedTransactions(t *testing.T, r release.Release, at int) {
	t.Parallel()
	dir, g := filepath.Join(r.Folders(t, "storage"), "transactions"), group(t, syncMaster, 1, asReleased)
	table := withWindow(t, g[0].at(filepath.Join(dir, "master")), g[1].at(filepath.Join(dir, "slave")))
	table.Set(chunk.Topic{Name: "Plain", ReadQueues: 1, WriteQueues: 1, Perm: 6})
	awaitOpen := func(n *node, word string) {
		n.awaitEnd(g[at].end64())
		n.awaitWaiting(0, 0, release.Stored[storagev1.DeliveryStatus](t, r, "storage", word)[0].GetOpenTransactions())
	}
	for _, n := range g {
		awaitOpen(n, "transactions-before")
		stored := release.Stored[storagev1.StoredMessage](t, r, "storage", "transactions-message")
		release.Same(t, "messages", n.everyMessage(), stored)
	}
	if _, err := g[at].admin().Promote(t.Context(), &storagev1.PromoteRequest{}); err != nil {
		t.Fatal(err)
	}
	g[at].awaitWritable().awaitSlaves(1)
	for _, step := range [][2]string{{"transactions-end", ""}, {"transactions-refused", "TRANSACTION_ENDED"}} {
		for _, end := range release.Stored[storagev1.EndTransactionRequest](t, r, "storage", step[0]) {
			commit := end.GetOutcome() == storagev1.TransactionOutcome_TRANSACTION_OUTCOME_COMMIT
			if got := g[at].endTransaction(end.GetProducerGroup(), end.GetTransactionId(), commit); got != step[1] {
				t.Errorf("%v: %q, the release answered %q", end, got, step[1])
			}
		}
	}
	for _, n := range g {
		awaitOpen(n, "transactions-after")
		var delivered []*storagev1.Message
		for _, stored := range n.everyMessage() {
			if m := stored.GetMessage(); slices.Contains([]string{"Plain", laterTopic}, m.GetTopic()) {
				id := map[string]string{record.PropertyUniqueKey: m.GetProperties()[record.PropertyUniqueKey]}
				delivered = append(delivered, &storagev1.Message{Topic: m.GetTopic(), Body: m.GetBody(), Properties: id})
			}
		}
		want := release.Stored[storagev1.Message](t, r, "storage", "transactions-delivered")
		release.Same(t, "deliveries", delivered, want)
	}
}

// TestReleasedPair opens the folders of a pair and of its witness, whose record says that only the master has all
// confirmed messages. All three have new addresses. The slave waits for the master, and then gets the messages.
func TestReleasedPair(t *testing.T) {
	t.Parallel()
	release.Each(t, 4, func(t *testing.T, r release.Release) {
		dir := filepath.Join(r.Folders(t, "storage"), "pair")
		witness := newNode(t, 0, witnessOnly).at(filepath.Join(dir, "witness")).start()
		master, slave := pairOf(witness, asReleased)
		records := witness.status().GetWitnessedPairs()
		release.Same(t, "records", records, release.Stored[storagev1.WitnessedPair](t, r, "storage", "pair-record"))
		slave.at(filepath.Join(dir, "slave")).start().await("an obstacle", func(s *storagev1.StatusResponse) bool {
			return s.GetFailover().GetObstacle() != ""
		})
		master.at(filepath.Join(dir, "master")).start().awaitGroupReason("")
		for _, n := range []*node{master, slave} {
			n.awaitEnd(master.end64())
			stored := release.Stored[storagev1.StoredMessage](t, r, "storage", "pair-message")
			release.Same(t, "messages", n.everyMessage(), stored)
		}
	})
}

// TestReleasedImport opens a folder that a release has imported from DLedger mode, and has written to since. One of its
// queues has no message in the log. Each queue goes on where it was.
func TestReleasedImport(t *testing.T) {
	t.Parallel()
	release.Each(t, 4, func(t *testing.T, r release.Release) {
		dir := filepath.Join(r.Folders(t, "storage"), "imported")
		n := alone(t).at(dir).start().awaitWritable()
		n.awaitEnd(n.end64())
		stored := release.Stored[storagev1.StoredMessage](t, r, "storage", "imported-message")
		release.Same(t, "messages", n.everyMessage(), stored)
		for _, q := range release.Stored[storagev1.Queue](t, r, "storage", "imported-queue") {
			if got := n.put([]byte("x"), to(q.GetTopic(), q.GetQueueId())); got.GetQueueOffset() != q.GetMaxQueueOffset() {
				t.Errorf("the queue %v goes on with %v", q, got)
			}
		}
	})
}
