package scale

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cgroup"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client"
)

const (
	longLogMemory = 128    // MiB for each storage, its page cache included
	maxPageTables = 12     // MiB
	unpacedRate   = 10_000 // MB a second, which is more than a disk takes
)

// longLog is the scene longlog: a pair whose log is many times as large as its memory.
type longLog struct {
	*cluster.Cluster
	*rig.Run

	put rig.Meter
}

func (r *run) playLongLog(ctx context.Context, l *cluster.Launcher) {
	l.Patience = 10 * time.Minute
	s := &longLog{Run: r.Run, Cluster: l.Group(2, "mappedFileSizeCommitLog=1GiB")}
	s.Nodes[0].Set(cluster.Storage, "brokerRole=ASYNC_MASTER")
	s.AddSyncs()
	var limits []*cgroup.Group
	err := must.Try(func() {
		for _, n := range s.Nodes {
			limit := must.Get(cgroup.Memory(longLogMemory << 20))
			limits, n.Storage().Wrapper = append(limits, limit), limit.Wrapper()
		}
		must.Do(s.Launch(ctx))
		must.Do(s.Nodes[1].Storage().Terminate(l.Patience)) // It returns with an empty log.
		s.step(ctx, "write", s.write)
		s.step(ctx, "serve, scrub and copy", s.readAtOnce)
	})
	err = errors.Join(err, l.Deaths(), l.Close())
	for i, limit := range limits {
		err = errors.Join(err, limit.Close(), os.RemoveAll(s.Nodes[i].Dir))
	}
	must.Do(err)
}

// step does some work, and judges the largest page tables that a storage has meanwhile.
func (s *longLog) step(ctx context.Context, name string, work func(context.Context)) {
	ctx, stop := context.WithCancel(ctx)
	var watching sync.WaitGroup
	var peakTables, peakMemory float64
	watching.Go(func() {
		for backoff.Sleep(ctx, 10*time.Millisecond) {
			for _, n := range s.Nodes {
				tables, _ := cluster.Memory(n.Storage().PID(), "VmPTE") // 0 for a process that does not run
				memory, _ := cluster.Memory(n.Storage().PID(), "RssAnon")
				peakTables, peakMemory = max(peakTables, tables), max(peakMemory, memory)
			}
		}
	})
	began := time.Now()
	err := must.Try(func() { work(ctx) })
	stop()
	watching.Wait()
	s.Note("longlog, "+name+": time; peak memory", "%v; %.0f MiB", time.Since(began).Round(time.Second), peakMemory)
	s.Check("longlog, "+name+": peak page tables", fmt.Sprintf("%.1f MiB", peakTables),
		fmt.Sprint("< ", maxPageTables, " MiB"), peakTables > 0 && peakTables < maxPageTables)
	must.Do(err)
}

func (s *longLog) messages() int64 { return int64(s.put.Progress().Events) }

func (s *longLog) write(ctx context.Context) {
	must.Do(produceBulk(ctx, s.Cluster, unpacedRate, &s.put, func() bool { return s.messages()*bulkBody >= longLogSize }))
}

// readAtOnce has three readers go through the log, each at its own pace.
func (s *longLog) readAtOnce(ctx context.Context) {
	g, ctx := errgroup.WithContext(ctx)
	for _, read := range []func(context.Context){s.serve, s.scrub, s.fillSlave} {
		g.Go(func() error { return must.Try(func() { read(ctx) }) })
	}
	must.Do(g.Wait())
}

func (s *longLog) serve(ctx context.Context) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var read rig.Meter
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return consumeBulk(ctx, s.Cluster, &read) })
	g.Go(func() error {
		defer stop()
		return s.Await(ctx, "the group at the end", func() bool { return read.Progress().Events == s.put.Progress().Events })
	})
	must.Do(g.Wait())
}

func (s *longLog) scrub(ctx context.Context) {
	var summary *storagev1.ScrubSummary
	req := &storagev1.ScrubRequest{BytesPerSecond: unpacedRate * 1e6}
	must.Do(must.Get(s.Client.Admin(s.Addrs[0])).Scrub(ctx, req, func(r *storagev1.ScrubResponse) error {
		summary = r.GetSummary()
		return nil
	}))
	must.Hold(summary.GetRecords() == s.messages() && summary.GetDamages() == 0,
		"the scrub of %d messages found: %v", s.messages(), summary)
}

func (s *longLog) fillSlave(ctx context.Context) {
	end := s.Status(ctx, 0).GetWatermarks().GetDispatchedOffset()
	must.Hold(end >= longLogSize, "the master's log ends at %d", end)
	must.Do(s.Nodes[1].Storage().Start())
	var slave *client.NodeStatus
	must.Do(s.Await(ctx, "the slave at the end", func() bool {
		slave = s.Status(ctx, 1)
		return slave.GetWatermarks().GetDispatchedOffset() >= end
	}))
	must.Hold(slave.GetWatermarks().GetFirstOffset() == 0, "the slave lacks the start of the log")
	must.Get(cluster.Output(ctx, "", filepath.Join(s.Bin, "tandemctl"), "verify", s.Addrs[0], s.Addrs[1]))
}
