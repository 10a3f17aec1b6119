package app

import (
	"context"
	"errors"
	"testing"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue"
)

// TestOnlyDeletedTopicsLoseTheirFiles: the table lacks all topics, and RocketMQ would miss the files of each.
func TestOnlyDeletedTopicsLoseTheirFiles(t *testing.T) {
	marked := []*configsyncv1.QueryOffset{{}}
	answers := map[string]*configsyncv1.QueryResponse{
		"deleted": {Offsets: marked}, "lacking": {}, "of-release-4": {Starts: marked}, "unanswered": nil,
	}
	d := &deletions{
		lacks: func(string) (bool, bool) { return true, true }, answers: map[string]deletionAnswer{},
		query: func(_ context.Context, req *configsyncv1.QueryRequest) (*configsyncv1.QueryResponse, error) {
			if resp := answers[req.GetTopic()]; resp != nil {
				return resp, nil
			}
			return nil, errUnreachable
		},
	}
	fsys := memfs.New()
	if err := durable.MkdirAll(fsys, "/s"); err != nil {
		t.Fatal(err)
	}
	queues, err := queue.Open(fsys, "/s", queue.Options{FileSize: 100, Deleted: d.deleted})
	testkit.Must(t, err)
	for topic := range answers {
		err = errors.Join(err, queues.Append([]byte(topic), 0, 0, queue.Unit{Size: 100}))
	}
	err = errors.Join(err, queues.Commit(100, 1), queues.Settle(true), queues.Flush(), queues.Tidy(), queues.Tidy())
	if err := errors.Join(err, queues.Close()); err != nil {
		t.Fatal(err)
	}
	for topic := range answers {
		if _, err := fsys.Stat("/s/consumequeue/" + topic); (err != nil) != (topic == "deleted") {
			t.Errorf("the folder of %s: %v", topic, err)
		}
	}
}
