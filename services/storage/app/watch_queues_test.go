package app

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/testkit"
)

// TestWatchQueues: the stream answers at once, and then names only the queue that has grown.
func TestWatchQueues(t *testing.T) {
	t.Parallel()
	n := group(t, asyncMaster, 0)[0]
	n.start()
	n.awaitWritable()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	stream, err := n.message().WatchQueues(ctx, &storagev1.WatchQueuesRequest{})
	testkit.Must(t, err)
	if resp, err := stream.Recv(); err != nil || len(resp.GetQueues()) > 0 || resp.GetMore() {
		t.Fatalf("of an empty store: %v, %v", resp, err)
	}
	for _, id := range []int32{1, 2, 1, 1} {
		put := n.put([]byte("x"), func(r *storagev1.PutRequest) { r.Message.QueueId = &id })
		for end := int64(0); end != put.GetQueueOffset()+1; {
			resp, err := stream.Recv()
			if err != nil || len(resp.GetQueues()) != 1 || resp.GetQueues()[0].GetQueueId() != id {
				t.Fatalf("after a put to queue %d: %v, %v", id, resp, err)
			}
			if resp.GetEpoch() != 1 {
				t.Errorf("epoch %d", resp.GetEpoch())
			}
			end = resp.GetQueues()[0].GetMaxQueueOffset()
		}
	}
}

// TestWatchQueuesShowsRetention: a queue that gets no message is reported when it loses its first ones.
func TestWatchQueuesShowsRetention(t *testing.T) {
	t.Parallel()
	n := alone(t, keeps(2)).start().awaitWritable()
	n.put([]byte("x"), to("Quiet", 0))
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	stream, err := n.message().WatchQueues(ctx, &storagev1.WatchQueuesRequest{})
	for first, emptied := true, false; err == nil && !emptied; first = false {
		var resp *storagev1.WatchQueuesResponse
		resp, err = stream.Recv()
		if first {
			n.putLarge(20)
		}
		emptied = slices.ContainsFunc(resp.GetQueues(), func(q *storagev1.Queue) bool {
			return q.GetTopic() == "Quiet" && q.GetMinQueueOffset() == 1
		})
	}
	testkit.Must(t, err)
}

func TestAWatchWithAPauseCollectsChanges(t *testing.T) {
	t.Parallel()
	n := group(t, asyncMaster, 0)[0]
	n.start().awaitWritable()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	const pause = 200 * time.Millisecond
	began, answers := time.Now(), 0
	stream, err := n.message().WatchQueues(ctx, &storagev1.WatchQueuesRequest{Pause: durationpb.New(pause)})
	testkit.Must(t, err)
	for end := int64(0); end < 3; answers++ {
		resp, err := stream.Recv()
		testkit.Must(t, err)
		for _, q := range resp.GetQueues() {
			end = q.GetMaxQueueOffset()
		}
		n.put([]byte("x"), to("T", 0))
	}
	if took := time.Since(began); took < time.Duration(answers-1)*pause {
		t.Errorf("%d answers in %v", answers, took)
	}
}

func TestQueuesOfSeveralTopicsAreListedInPages(t *testing.T) {
	t.Parallel()
	n := group(t, asyncMaster, 0)[0]
	n.start().awaitWritable()
	for _, topic := range []string{"A", "B", "C"} {
		n.put([]byte("x"), to(topic, 0))
		last := n.put([]byte("x"), to(topic, 1))
		testkit.Must(t, n.app.dispatch.Dispatched().Wait(t.Context(), last.GetOffset()+1))
	}
	for size := range int32(5) {
		var got []string
		req := &storagev1.ListQueuesRequest{Topics: []string{"C", "Absent", "A", "C"}, PageSize: size}
		for more := true; more; more = req.GetPageToken() != "" {
			resp, err := n.message().ListQueues(t.Context(), req)
			testkit.Must(t, err)
			for _, q := range resp.GetQueues() {
				got = append(got, fmt.Sprint(q.GetTopic(), q.GetQueueId()))
			}
			req.PageToken = resp.GetNextPageToken()
		}
		if want := []string{"A0", "A1", "C0", "C1"}; !slices.Equal(got, want) {
			t.Errorf("pages of %d: %v, want %v", size, got, want)
		}
	}
	for _, bad := range []*storagev1.ListQueuesRequest{{Topics: []string{"A", ""}}, {Topics: []string{"A"}, Topic: "B"}} {
		_, err := n.message().ListQueues(t.Context(), bad)
		if errdefs.ClassOf(grpcx.FromStatus(err)) != errdefs.InvalidArgument {
			t.Errorf("%v: %v", bad, err)
		}
	}
}

func TestGetMany(t *testing.T) {
	t.Parallel()
	n := group(t, asyncMaster, 0)[0]
	n.start().awaitWritable()
	n.put([]byte("zero"), to("T", 0))
	last := n.put([]byte("one"), to("T", 1))
	testkit.Must(t, n.app.dispatch.Dispatched().Wait(t.Context(), last.GetOffset()+1))
	reads := []*storagev1.GetRequest{{Topic: "T"}, {Topic: "T", QueueId: 1, Raw: true}, {QueueId: -1}, {Topic: "T"}}
	resp, err := n.message().GetMany(t.Context(), &storagev1.GetManyRequest{Reads: reads})
	got := resp.GetResults()
	if err != nil || len(got) != 2 || string(got[0].GetMessages()[0].GetMessage().GetBody()) != "zero" {
		t.Fatalf("%v, %v", resp, err)
	}
	var view record.View
	if err := record.Decode(got[1].GetRecords()[0], &view); err != nil || string(view.Body) != "one" {
		t.Errorf("the raw record has the body %q, %v", view.Body, err)
	}
	_, refusal := n.message().GetMany(t.Context(), &storagev1.GetManyRequest{Reads: reads[2:]})
	if !strings.Contains(fmt.Sprint(refusal), "topic: is empty") {
		t.Errorf("the failure of the first read is no error: %v", refusal)
	}
}
