package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tandemlog/tandem/deploy/e2e/internal/light"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/wait"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cgroup"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
)

// Version 1 of cgroups limits what a process flushes, but not what the kernel writes in the background. So the sender
// pauses before the kernel would begin with that, as the kernel itself pauses a writer whose disk is behind. The time
// ends when everything is on the disk, so that the page cache favours neither system. If another program
// calls sync, some bytes pass the limit. The time is then extended to what the slow disk would have needed.

const (
	// mostUnwritten bounds the bytes in the page cache that wait for the disk, for both nodes together.
	mostUnwritten = 768 << 20
	// batchesInARow are sent between two looks at the page cache.
	batchesInARow = 1024
	// keptLog is the end of the log that is not discarded during the load, bytes. Queues may be that far behind.
	keptLog = 2560 << 20

	writtenEach = "bytes written each, by the busier node"
	writeRate   = "MB/s written by the busier node"
	unlimited   = "% written past the limit"
)

// onSlowDisks measures a long flood of batches at nodes that each write at most diskRate.
func onSlowDisks(ctx context.Context, t trial) figures {
	s, disks := t.site, t.limitWrites()
	from, queued := s.logEnd(ctx), s.queued(ctx)
	defer s.noteUnread(ctx, from)
	t.length = t.v.sustain
	return t.watched(func() figures {
		began, before := time.Now(), writtenByMachine()
		sends := s.floodBehindDisks(ctx, from, began.Add(t.length))
		done := int64(sends.Good * batches.batch)
		must.Do(wait.Limit{Patience: cluster.Patience, Pause: 50 * time.Millisecond}.Until(ctx,
			"all messages in their queues", func() bool { return s.queued(ctx) >= queued+done }))
		s.flushWithin(ctx, disks)
		seconds, logged := time.Since(began).Seconds(), float64(s.logEnd(ctx)-from)
		var limited []float64
		for _, disk := range disks {
			written := float64(must.Get(disk.Written()))
			must.Hold(written >= 0.7*logged && written <= 1.05*diskRate*seconds,
				"the limit has not held: it saw %.0f MB in %.1f s, for %.0f MB of log; does another program call sync?",
				written/1e6, seconds, logged/1e6)
			limited = append(limited, written)
		}
		most := writtenByBusiest(limited, writtenByMachine()-before)
		seconds = max(seconds, most/diskRate)
		return figures{
			"done": float64(done), perSecond: float64(done) / seconds, p99: micros(sends, 99),
			writtenEach: most / float64(done), writeRate: most / 1e6 / seconds,
			unlimited: 100 * (1 - slices.Max(limited)/most),
		}
	})
}

// writtenByBusiest returns the bytes of the node that has written most. What the machine has written outside of the
// nodes' limits is divided equally among them.
func writtenByBusiest(limited []float64, byMachine float64) float64 {
	outside := byMachine
	for _, bytes := range limited {
		outside -= bytes
	}
	return slices.Max(limited) + max(outside, 0)/float64(len(limited))
}

// writtenByMachine returns the bytes that all programs have written to disks so far.
func writtenByMachine() float64 {
	return float64(counter(string(must.Get(os.ReadFile("/proc/vmstat"))), "pgpgout") << 10)
}

// counter finds a number in the text of /proc/vmstat.
func counter(vmstat, name string) (value int) {
	_, rest, _ := strings.Cut(vmstat, "\n"+name+" ")
	must.Get(fmt.Sscan(rest, &value))
	return value
}

// limitWrites gives each node a limit of its own until the end of the measurement.
func (t trial) limitWrites() (disks []*cgroup.Group) {
	for _, n := range t.site.nodes {
		disk, err := cgroup.Writes(n.dir, diskRate)
		if errors.Is(err, cgroup.ErrUnavailable) {
			err = absent{err}
		}
		must.Dof(err, "limit the writes to the disk of %s", t.v.disk)
		t.v.inProbe.atEnd(disk.Close)
		for _, p := range n.processes {
			must.Do(disk.Add(p.PID()))
		}
		disks = append(disks, disk)
	}
	return disks
}

// floodBehindDisks sends batches as fast as the servers and their disks take them. The log ends at from so far.
func (s *site) floodBehindDisks(ctx context.Context, from int64, end time.Time) light.Counts {
	p := s.producer(ctx, batches.conns, sendTopic)
	p.Batch = batches.batch
	var discarding errgroup.Group
	discarding.SetLimit(1)
	for time.Now().Before(end) && ctx.Err() == nil {
		if disksAreBehind(string(must.Get(os.ReadFile("/proc/vmstat")))) {
			must.Sleep(ctx, 10*time.Millisecond)
			continue
		}
		p.Flood(ctx, batches.underWay, batchesInARow, time.Until(end))
		old := span{from, s.logEnd(ctx) - keptLog}
		discard := func() error { return must.Try(func() { s.discard(old) }) }
		if old.to-old.from >= putFile && discarding.TryGo(discard) {
			from = old.to
		}
	}
	must.Do(discarding.Wait())
	return allGood("sends", p.Take())
}

// disksAreBehind reports whether the sender must pause, given the text of /proc/vmstat.
func disksAreBehind(vmstat string) bool {
	bytes := func(name string) int { return counter(vmstat, name) * os.Getpagesize() }
	return bytes("nr_dirty")+bytes("nr_writeback") > min(mostUnwritten, bytes("nr_dirty_background_threshold")*3/4)
}

// queued returns the number of messages that the master has in the queues of sendTopic.
func (s *site) queued(ctx context.Context) (messages int64) {
	ctx, leave := withPatience(ctx)
	defer leave()
	for _, end := range must.Get(s.conn(ctx).Ends(sendTopic, queuesOfLoad)) {
		messages += end
	}
	return messages
}

// flushWithin writes the log, the queues and the index of each node to the disk, within the node's limit.
func (s *site) flushWithin(ctx context.Context, disks []*cgroup.Group) {
	var flushing errgroup.Group
	for i, n := range s.nodes {
		// These files have numbers as their names. The others are small, and may be replaced at any time.
		command := append(disks[i].Wrapper(), "find", n.dir, "-ignore_readdir_race", "-type", "f",
			"-regex", ".*/[0-9]+", "-exec", "sync", "--data", "{}", "+")
		flushing.Go(func() error {
			_, err := cluster.Output(ctx, "", command...)
			return err
		})
	}
	must.Do(flushing.Wait())
}
