package app

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/testmark"
)

// startArchived starts a broker whose first orders are only in the archive, and takes that folder away. mount puts it
// back.
func startArchived(t *testing.T) (r *readRig, mount func()) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "archive")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	r = startReadRig(t, true, "archive.url="+dir, "archive.interval=100ms", "storage.mappedFileSizeCommitLog=1MiB",
		"storage.maxMessageSize=256KiB", "storage.maxLogSize=2MiB", "storage.cleanResourceInterval=100ms")
	r.store(4)
	filler := &client.Message{Topic: "filler", QueueId: new(int32(0)), Body: bytes.Repeat([]byte("x"), 200<<10)}
	for range 16 {
		_, err := r.storage.Producer(client.ProducerOptions{}).Put(r.bounded(), filler)
		r.must(err)
	}
	r.store(1)
	testkit.Eventually(t, "the removal of the first file", func() bool {
		qs, err := r.storage.Reader().Queues(r.bounded(), "orders")
		r.must(err)
		return qs[0].GetArchived() == 4 && !qs[0].GetArchiveUnknown()
	})
	r.must(os.Rename(dir, dir+".away"))
	return r, func() { r.must(os.Rename(dir+".away", dir)) }
}

func TestConsumersWaitForTheArchiveAndThenReadIt(t *testing.T) {
	testmark.Heavy(t)
	t.Parallel()
	r, mount := startArchived(t)
	c, err := coordinator.Dial(coordinator.Options{
		Storage: client.Options{Addresses: []string{r.cfg.Storage.Advertise}},
		Config:  config.Options{Addresses: []string{r.cfg.ConfigSync.Advertise}},
	})
	r.must(err)
	defer c.Close()

	// Without the folder, old messages wait and new ones do not.
	puller := r.pullClient()
	puller.send(pullFrame(0))
	want := coordinator.Request{Group: "old", Topic: "orders", Start: coordinator.StartEarliest, Wait: 30 * time.Millisecond}
	if b, err := c.Receive(r.bounded(), want); err != nil || len(b.Messages) > 0 {
		t.Fatalf("a receive gives %v, %v", b, err)
	}
	many, err := storagev1.NewMessageServiceClient(servicetest.Dial(t, r.cfg.Storage.Advertise)).GetMany(r.bounded(),
		&storagev1.GetManyRequest{Reads: []*storagev1.GetRequest{{Topic: "orders"}, {Topic: "orders", QueueOffset: 4}}})
	if got := many.GetResults(); err != nil || len(got) != 2 || len(got[1].GetMessages()) != 1 ||
		got[0].GetStatus() != storagev1.GetStatus_GET_STATUS_ARCHIVE_PENDING || got[0].GetNextQueueOffset() != 0 {
		t.Fatalf("GetMany gives %v, %v", got, err)
	}

	mount()
	var v record.View
	if r.must(record.Decode(puller.records(), &v)); !bytes.Equal(v.Body, orderOf(0).GetBody()) {
		t.Errorf("the held pull gets offset %d", v.QueueOffset)
	}
	handles := map[int64]string{}
	for want.Wait = time.Second; len(handles) < 5; {
		b, err := c.Receive(r.bounded(), want)
		r.must(errors.Join(err, t.Context().Err()))
		for _, m := range b.Messages {
			if handles[m.GetQueueOffset()] = m.Handle; m.Attempt != 1 {
				t.Errorf("the wait has made offset %d attempt %d", m.GetQueueOffset(), m.Attempt)
			}
		}
		b.Confirm(r.bounded(), len(b.Messages))
	}
	r.must(c.DeadLetter(r.bounded(), "old", "orders", handles[1]))
	testkit.Eventually(t, "the dead letter", func() bool {
		dead, err := r.storage.Reader().Get(r.bounded(), &client.GetRequest{Topic: "%DLQ%old"})
		r.must(err)
		return len(dead.GetMessages()) == 1 &&
			bytes.Equal(dead.GetMessages()[0].GetMessage().GetBody(), orderOf(1).GetBody())
	})
}
