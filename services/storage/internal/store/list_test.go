package store_test

import (
	"sync/atomic"
	"testing"

	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

// A list of 100,000 queues would otherwise open as many files, at each start of a coordinator and each status.
func TestAListOfQueuesReadsNoFile(t *testing.T) {
	r := newRig(t, store.Options{}, newSlaves(0))
	var last store.Result
	for range 3 {
		var err error
		if last, err = r.Put(t.Context(), msg("m"), byStore); err != nil {
			t.Fatal(err)
		}
	}
	r.show(t)
	if err := r.queues.Flush(); err != nil {
		t.Fatal(err)
	}
	var operations atomic.Int64
	r.fs.SetHook(func(memfs.Op) memfs.Action {
		operations.Add(1)
		return memfs.Action{}
	})
	all, err := r.ListQueues("", store.QueueInfo{}, 0, 10)
	if err != nil || len(all) != 1 || all[0].Max != 3 || operations.Load() > 0 {
		t.Errorf("%+v, %v, after %d operations on files", all, err, operations.Load())
	}
	some, err := r.ListQueues("", store.QueueInfo{}, last.Offset+int64(last.Size)-1, 10)
	if err != nil || len(some) != 1 || some[0].Max != 2 || operations.Load() == 0 {
		t.Errorf("below the end of the last message: %+v, %v, after %d operations", some, err, operations.Load())
	}
}
