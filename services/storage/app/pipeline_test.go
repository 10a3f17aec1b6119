package app

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/turn"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	groupnode "github.com/tandemlog/tandem/services/internal/node"
)

// pipeline begins puts in one line. It returns their bodies, and what waits until all are confirmed.
func (r *appenderRig) pipeline(count int, properties string) (bodies []string, last *turn.Turn, wait func()) {
	var lines turn.Lines
	var all sync.WaitGroup
	for i := range count {
		p := putOf(fmt.Sprint(i))
		p.Turn, p.Retries = new(turn.Turn), groupnode.EvenIfUnknown
		p.Messages[0].Properties = fmt.Appendf(nil, "UNIQ_KEY\x01%d\x02%s", i, properties)
		lines.Take(turn.Queue{}, p.Turn)
		bodies = append(bodies, fmt.Sprint(i))
		all.Go(func() {
			defer p.Turn.End()
			if results, err := r.Append(r.t.Context(), p); err != nil || !client.Stored(results[0].GetStatus()) {
				r.t.Errorf("put %d: %v, %v", i, results, err)
			}
		})
	}
	last = new(turn.Turn)
	lines.Take(turn.Queue{}, last)
	return bodies, last, all.Wait
}

// The new master confirms nothing here, so no put can have waited for the answer to the one before it.
func TestPutsReachANewMasterWithoutWaitingForEachOther(t *testing.T) {
	withBothAppenders(t, func(t *testing.T, start func(...*node) *appenderRig) {
		g := group(t, syncMaster, 1)
		g[1].cfg.FlushDiskType, g[1].cfg.SyncFlushTimeout = syncFlush, 2*testkit.Patience
		disk := g[1].inMemory()
		r := start(g...)
		r.mustAppend(putOf("before"))
		if _, err := g[1].promote(false); err != nil {
			t.Fatal(err)
		}
		g[1].awaitSlaves(1)
		hang := testkit.HangOn(t, disk, func(op memfs.Op) bool {
			return op.Kind == memfs.KindSync && strings.Contains(op.Name, "commitlog")
		})
		// WAIT keeps them off the shared stream, on which a put has no news before its answer.
		bodies, last, wait := r.pipeline(20, "WAIT\x01true\x02")
		last.To(g[1].cfg.Listen)
		g[1].await("the last put in the log", func(*storagev1.StatusResponse) bool { return last.IsNext() })
		hang.End()
		wait()
		g[1].awaitQueued(appendedTopic, 1+len(bodies))
		g[1].wantBodies(appendedTopic, append([]string{"before"}, bodies...)...)
	})
}

func TestAPromotionKeepsTheOrderOfPipelinedPuts(t *testing.T) {
	withBothAppenders(t, func(t *testing.T, start func(...*node) *appenderRig) {
		g := group(t, syncMaster, 1)
		bodies, _, wait := start(g...).pipeline(1000, "")
		if _, err := g[1].promote(false); err != nil {
			t.Error(err)
		}
		wait()
		g[1].awaitQueued(appendedTopic, len(bodies))
		g[1].wantBodies(appendedTopic, bodies...)
	})
}
