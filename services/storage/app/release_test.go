package app

import (
	"errors"
	"io"
	"path/filepath"
	"slices"
	"testing"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/release"
)

// TestReleasedNames: commands, flags, keys, variables and exit codes of the manual are there.
func TestReleasedNames(t *testing.T) { release.KeepService(t, "storage", childVar, defaultConfig()) }

// startReleased starts the nodes of a release's folders, and returns the first master and the present one.
func startReleased(t *testing.T, r release.Release) (old, master *node) {
	t.Helper()
	dir := r.Folders(t, "storage")
	nodes := group(t, syncMaster, 1, levels("1s 30s 36500d"), asReleased)
	old, master = nodes[0], nodes[1]
	old.cfg.StorePathRootDir, master.cfg.StorePathRootDir = filepath.Join(dir, "slave"), filepath.Join(dir, "master")
	old.cfg.BrokerID, master.cfg.BrokerID = 0, 2
	old.start()
	master.start().awaitWritable()
	master.awaitSlaves(1)
	end := master.end64()
	master.awaitEnd(end)
	old.awaitEnd(end)
	return old, master
}

// TestReleasedFolders opens the folders of a group whose master has changed: the master's, and that of the first one,
// which had records that the others lacked.
func TestReleasedFolders(t *testing.T) {
	t.Parallel()
	release.Each(t, 1, openReleasedFolders)
}

func openReleasedFolders(t *testing.T, r release.Release) {
	old, master := startReleased(t, r)
	stored := release.Stored[storagev1.StoredMessage](t, r, "storage", "message")
	for _, n := range []*node{old, master} {
		st := n.status()
		if want := map[*node]storagev1.Role{old: storagev1.Role_ROLE_SLAVE, master: storagev1.Role_ROLE_SYNC_MASTER}[n]; st.GetRole() != want {
			t.Errorf("node %d is %v, not %v", n.cfg.BrokerID, st.GetRole(), want)
		}
		epochs := release.Stored[storagev1.Epoch](t, r, "storage", "epoch")
		release.Same(t, "epochs", st.GetEpochs()[:min(len(epochs), len(st.GetEpochs()))], epochs)
		have := n.everyMessage() // what was waiting comes after them
		release.Same(t, "messages", have[:min(len(stored), len(have))], stored)
	}
	kept := old.status().GetRollbacks()
	if len(kept) != 1 {
		t.Fatalf("kept: %v", kept)
	}
	stream, err := old.admin().ReadRollback(t.Context(), &storagev1.ReadRollbackRequest{Name: kept[0].GetName()})
	testkit.Must(t, err)
	var messages []*storagev1.StoredMessage
	for {
		r, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			break
		}
		testkit.Must(t, err)
		messages = append(messages, r.GetMessages()...)
	}
	release.Same(t, "kept messages", messages, release.Stored[storagev1.StoredMessage](t, r, "storage", "kept"))
	master.put([]byte("one more"))
	old.awaitEnd(master.end64())
}

// TestReleasedWaitingMessages: the folders have messages that were delivered or recalled, that are due by now, and that
// wait for a century; and transactions that were committed, rolled back and left open.
func TestReleasedWaitingMessages(t *testing.T) {
	t.Parallel()
	release.Each(t, 2, func(t *testing.T, r release.Release) {
		stored := release.Stored[storagev1.StoredMessage](t, r, "storage", "message")
		if time.Since(time.UnixMilli(stored[len(stored)-1].GetStoreTimestamp())) < time.Minute {
			t.Skip("the clock of this machine is behind that of the release, so its messages are not due")
		}
		old, master := startReleased(t, r)
		left := release.Stored[storagev1.DeliveryStatus](t, r, "storage", "waiting")[0]
		master.awaitWaiting(left.GetLevelMessages(), left.GetTimedMessages(), left.GetOpenTransactions())
		master.awaitEnd(master.end64())
		var delivered []*storagev1.Message
		for _, m := range master.everyMessage()[len(stored):] {
			delivered = append(delivered, m.GetMessage())
		}
		slices.SortFunc(delivered, func(a, b *storagev1.Message) int { return slices.Compare(a.GetBody(), b.GetBody()) })
		release.Same(t, "deliveries", delivered, release.Stored[storagev1.Message](t, r, "storage", "due"))

		recalled := release.Stored[storagev1.RecallRequest](t, r, "storage", "recall")[0]
		if reason := master.recall(recalled.GetTopic(), recalled.GetRecallHandle()); reason != "RECALL_TOO_LATE" {
			t.Errorf("a recall with the release's handle: %q", reason)
		}
		before := len(master.queued(laterTopic))
		for _, end := range release.Stored[storagev1.EndTransactionRequest](t, r, "storage", "end") {
			commit := end.GetOutcome() == storagev1.TransactionOutcome_TRANSACTION_OUTCOME_COMMIT
			master.wantEnd(end.GetTransactionId(), commit, "")
			master.wantEnd(end.GetTransactionId(), !commit, "TRANSACTION_ENDED")
		}
		for _, n := range []*node{master, old} {
			n.awaitEnd(master.end64())
			n.awaitWaiting(left.GetLevelMessages(), left.GetTimedMessages(), 0)
			if got := n.queued(laterTopic)[before:]; len(got) != 1 || string(got[0].GetMessage().GetBody()) != "open" {
				t.Errorf("the commit of the open transaction delivered %v", got)
			}
		}
	})
}

// TestReleasedKeyIndex: both nodes find what the release found.
func TestReleasedKeyIndex(t *testing.T) {
	t.Parallel()
	release.Each(t, 2, func(t *testing.T, r release.Release) {
		old, master := startReleased(t, r)
		for _, n := range []*node{old, master} {
			var found []*storagev1.GetByKeyResponse
			for _, search := range release.Stored[storagev1.GetByKeyRequest](t, r, "storage", "search") {
				resp, err := n.message().GetByKey(t.Context(), search)
				testkit.Must(t, err)
				found = append(found, resp)
			}
			release.Same(t, "searches", found, release.Stored[storagev1.GetByKeyResponse](t, r, "storage", "found"))
		}
	})
}

// everyMessage reads all queues, topic by topic.
func (n *node) everyMessage() (all []*storagev1.StoredMessage) {
	n.t.Helper()
	queues, err := n.message().ListQueues(n.t.Context(), &storagev1.ListQueuesRequest{})
	testkit.Must(n.t, err)
	for _, q := range queues.GetQueues() {
		r, err := n.message().Get(n.t.Context(), &storagev1.GetRequest{
			Topic: q.GetTopic(), QueueId: q.GetQueueId(), QueueOffset: q.GetMinQueueOffset(), MaxMessages: 1000,
		})
		if err != nil || r.GetNextQueueOffset() < q.GetMaxQueueOffset() {
			n.t.Fatalf("%v: read up to %d, %v", q, r.GetNextQueueOffset(), err)
		}
		all = append(all, r.GetMessages()...)
	}
	slices.SortFunc(all, func(a, b *storagev1.StoredMessage) int { return int(a.GetOffset() - b.GetOffset()) })
	return all
}
