package app

import (
	"fmt"
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/testmark"
	"github.com/tandemlog/tandem/services/storage/internal/metadata/topics/chunk"
)

// filled returns how many messages each queue of a topic has.
func (n *node) filled(topic string) string {
	n.t.Helper()
	n.awaitEnd(n.end64())
	r, err := n.message().ListQueues(n.t.Context(), &storagev1.ListQueuesRequest{Topic: topic})
	testkit.Must(n.t, err)
	ends := map[int32]int64{}
	for _, q := range r.GetQueues() {
		ends[q.GetQueueId()] = q.GetMaxQueueOffset()
	}
	return fmt.Sprint(ends)
}

func TestWhatWaitsEntersAQueueThatIsRead(t *testing.T) {
	testmark.Heavy(t)
	t.Parallel()
	for name, tc := range map[string]struct {
		read, write, perm int32 // 0 queues: the topic is deleted
		want              string
	}{
		"unchanged":          {8, 8, 6, "map[1:3 7:3]"},
		"shrunk":             {3, 3, 6, "map[1:6]"},
		"write queues first": {8, 2, 6, "map[1:6]"},
		"read queues first":  {4, 8, 6, "map[1:3 3:3]"},
		"no permission":      {4, 4, 0, "map[1:3 3:3]"},
		"deleted":            {0, 0, 0, "map[0:6]"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n, f := withTable(t, levels("4s"))
			var halves []string
			for _, queue := range []int32{1, 7} {
				in := to(laterTopic, queue)
				halves = append(halves, n.put([]byte("x"), later("TRAN_MSG=true", "PGROUP=shop"), in).GetTransactionId())
				n.put([]byte("x"), later("DELAY=1"), in)
				n.put([]byte("x"), later("TIMER_DELAY_SEC=4"), in)
			}
			if tc.read == 0 {
				f.Delete(laterTopic)
			} else {
				f.Set(chunk.Topic{Name: laterTopic, ReadQueues: tc.read, WriteQueues: tc.write, Perm: tc.perm})
			}
			n.put([]byte("x"), to("Fence", 0)) // waits for a later version of the table
			for _, id := range halves {
				n.wantEnd(id, true, "")
			}
			n.awaitWaiting(0, 0, 0)
			if got := n.filled(laterTopic); got != tc.want {
				t.Errorf("messages by queue: %s, want %s", got, tc.want)
			}
		})
	}
}

func TestTheStoreChoosesAQueueThatIsRead(t *testing.T) {
	t.Parallel()
	n, f := withTable(t)
	f.Set(chunk.Topic{Name: "T", ReadQueues: 2, WriteQueues: 8, Perm: 6})
	n.put([]byte("x"), to("Fence", 0))
	for range 8 {
		n.put([]byte("x"), func(r *storagev1.PutRequest) { r.Message.Topic, r.Message.QueueId = "T", nil })
	}
	n.put([]byte("x"), to("T", 5))
	if got, want := n.filled("T"), "map[0:4 1:4 5:1]"; got != want {
		t.Errorf("messages by queue: %s, want %s", got, want)
	}
}
