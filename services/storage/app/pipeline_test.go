package app

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/internal/datapath/produce"
	"github.com/tandemlog/tandem/services/internal/datapath/sendorder"
)

// pipeline begins puts in one line. It returns their bodies, and what waits until all are confirmed.
func (r *appenderRig) pipeline(count int) (bodies []string, wait func()) {
	var lines sendorder.Lines
	var all sync.WaitGroup
	for i := range count {
		p := putOf(fmt.Sprint(i))
		p.OrderTicket, p.RetryPolicy = new(sendorder.Ticket), produce.RetryEvenIfUnknown
		p.Messages[0].Properties = fmt.Appendf(nil, "UNIQ_KEY\x01%d\x02", i)
		lines.Take(sendorder.Queue{}, p.OrderTicket)
		bodies = append(bodies, fmt.Sprint(i))
		all.Go(func() {
			defer p.OrderTicket.End()
			// Puts that a new master has refused are repeated one by one, which can exceed the default timeout.
			ctx, cancel := context.WithTimeout(r.t.Context(), 2*testkit.Patience)
			defer cancel()
			if results, err := r.Append(ctx, &p); err != nil || !client.Stored(results[0].GetStatus()) {
				r.t.Errorf("put %d: %v, %v", i, results, err)
			}
		})
	}
	return bodies, all.Wait
}

// The new master confirms nothing here, so no put can have waited for the answer to the one before it.
func TestPutsReachANewMasterWithoutWaitingForEachOther(t *testing.T) {
	withEachAppender(t, func(t *testing.T, start func(...*node) *appenderRig) {
		g := group(t, syncMaster, 1)
		g[1].cfg.FlushDiskType, g[1].cfg.SyncFlushTimeout = syncFlush, 2*testkit.Patience
		disk := g[1].inMemory()
		r := start(g...)
		before, wait := r.pipeline(20)
		wait()
		size := g[0].end64()
		if _, err := g[1].promote(false); err != nil {
			t.Fatal(err)
		}
		g[1].awaitSlaves(1)
		hang := testkit.HangOn(t, disk, func(op memfs.Op) bool {
			return op.Kind == memfs.KindSync && strings.Contains(op.Name, "commitlog")
		})
		bodies, wait := r.pipeline(len(before))
		testkit.Eventually(t, "the last put in the log", func() bool { return g[1].end64() >= 2*size })
		hang.End()
		wait()
		g[1].awaitQueued(appendedTopic, 2*len(bodies))
		g[1].wantBodies(appendedTopic, append(before, bodies...)...)
	})
}

func TestAPromotionKeepsTheOrderOfPipelinedPuts(t *testing.T) {
	withEachAppender(t, func(t *testing.T, start func(...*node) *appenderRig) {
		g := group(t, syncMaster, 1)
		bodies, wait := start(g...).pipeline(1000)
		if _, err := g[1].promote(false); err != nil {
			t.Error(err)
		}
		wait()
		g[1].awaitQueued(appendedTopic, len(bodies))
		g[1].wantBodies(appendedTopic, bodies...)
	})
}
