package mappedfile_test

import (
	"testing"

	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
)

// TestAQueueLeavesDescriptorsForOthers: each of its files stays open, and a process that no client can connect to cannot say so.
func TestAQueueLeavesDescriptorsForOthers(t *testing.T) {
	q := open(t, memfs.New(), "/q", options(false))
	lift := testkit.LimitDescriptors(t, 32)
	limit := vfs.OpenLimit()
	var err error
	for err == nil && len(q.Files()) < limit {
		_, err = q.Create(int64(len(q.Files())) * q.FileSize())
	}
	testkit.WantError(t, err, vfs.ErrNoDescriptor)
	if free, want := limit-len(q.Files()), min(40, limit/2); free < want {
		t.Errorf("%d of %d descriptors are left, want %d", free, limit, want)
	}
	lift()
	_, err = q.Create(int64(len(q.Files())) * q.FileSize())
	testkit.Must(t, err)
	testkit.Must(t, q.Close())
}
