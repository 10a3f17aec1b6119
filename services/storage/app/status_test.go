package app

import (
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog"
)

func TestStatusShowsNoOffsetBeyondTheEnd(t *testing.T) {
	t.Parallel()
	g := group(t, syncMaster, 1)
	g[1].start()
	master := g[0].start().awaitWritable()
	master.awaitSlaves(1)
	var done atomic.Bool
	var wg sync.WaitGroup
	defer wg.Wait()
	defer done.Store(true)
	wg.Go(func() {
		for !done.Load() {
			if st := master.app.status(); furthest(st) > st.GetWatermarks().GetWrittenOffset() {
				t.Errorf("%v, %v", st.GetWatermarks(), st.GetSlaves())
				return
			}
		}
	})
	for range 100 {
		master.put([]byte("x"))
	}
}

// furthest is the highest of the offsets that follow the end of the log.
func furthest(st *storagev1.StatusResponse) int64 {
	w := st.GetWatermarks()
	at := max(w.GetFlushedOffset(), w.GetReadableOffset(), w.GetDispatchedOffset(), w.GetAckedOffset())
	for _, s := range st.GetSlaves() {
		at = max(at, s.GetAckedOffset(), s.GetSentOffset())
	}
	return at
}

func TestALastingFailureOfStatusIsLoggedOnce(t *testing.T) {
	t.Parallel()
	n := alone(t).start().awaitWritable()
	testkit.Must(t, os.WriteFile(filepath.Join(n.cfg.StorePathRootDir, commitlog.RollbackDir), nil, 0o600))
	for range 10 {
		n.app.status()
	}
	if lines := strings.Count(n.log.String(), "kept ranges cannot be listed"); lines != 1 {
		t.Errorf("the failure is logged %d times", lines)
	}
}
