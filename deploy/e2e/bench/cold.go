package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/light"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/wait"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cgroup"
)

const (
	// The backlog has coldMessages in coldTopicCount topics, which alternate in the log after each batch. Each of
	// coldGroups reads one topic.
	coldMessages, coldBatch    = 512 << 10, 8
	coldTopicCount, coldGroups = 16, 4
	diskRate                   = 125_000_000 // bytes a second
)

func coldTopics() (all []string) {
	for i := range coldTopicCount {
		all = append(all, fmt.Sprint("cold", i))
	}
	return all
}

// span is a range of offsets in a log.
type span struct{ from, to int64 }

// fillCold stores the backlog, and returns where it lies.
func (s *site) fillCold(ctx context.Context) (backlog span) {
	marker, p := s.producer(ctx, 1, sendTopic), s.producer(ctx, 1, coldTopics()...)
	filler := s.producer(ctx, 1, sendTopic)
	p.Batch, filler.Batch = coldBatch, coldBatch
	// Version 0.5.0 maps its first file twice, and the kernel does not drop such pages. So the backlog begins behind
	// it.
	for backlog.from = must.Get(marker.Place()); backlog.from < putFile; backlog.from = must.Get(marker.Place()) {
		filler.Flood(ctx, 32, 1024, time.Minute)
		allGood("the sends before the backlog", filler.Take())
	}
	p.Flood(ctx, 32, coldMessages/coldBatch, 10*time.Minute)
	allGood("the sends of the backlog", p.Take())
	backlog.to = must.Get(marker.Place())
	s.settle(ctx)
	return backlog
}

// slowDisk limits the reads of a site's processes until the end of the measurement.
func (t trial) slowDisk() {
	disk, err := cgroup.Reads(t.site.log, diskRate)
	if errors.Is(err, cgroup.ErrUnavailable) {
		err = absent{err}
	}
	must.Dof(err, "limit the reads from the disk of %s", t.v.disk)
	t.v.inProbe.atEnd(disk.Close)
	for _, p := range t.site.processes {
		must.Do(disk.Add(p.PID()))
	}
}

// besideColdReaders measures a steady sender with a live consumer, and new groups that read a backlog from a slow
// disk. It ends when the time is over or the groups are through. The rate is the cold readers'.
func besideColdReaders(ctx context.Context, t trial) figures {
	s := t.site
	t.slowDisk()
	s.once("cold backlog", func() {
		t.v.say("sending %d messages for %s", coldMessages, t.name)
		s.cold = s.fillCold(ctx)
	})
	b := s.startBroadcast(ctx, steadyTopic, 1)
	s.coldRuns++
	var cold light.Audience
	readers := s.join(ctx, coldGroups, func(i int, c *light.Consumer) {
		c.Topic, c.Audience = coldTopics()[i*coldTopicCount/coldGroups], &cold
		c.Group = fmt.Sprint(c.Topic, "-", s.coldRuns)
	})
	s.settle(ctx)
	evict(s.log, s.cold, s.store.PID())
	return t.watched(func() figures {
		reading, stop := context.WithCancel(ctx)
		defer stop()
		var sending sync.WaitGroup
		before, began := bytesRead(s.store.PID()), time.Now()
		sending.Go(func() { b.sender.Pace(reading, steadyRate) })
		start(readers)
		_ = wait.Limit{Patience: t.length, Pause: 5 * time.Millisecond}.Until(ctx, "the backlog", func() bool {
			return cold.Good() >= coldMessages/coldTopicCount*coldGroups
		}) // what has come in that time counts
		read, took := cold.Take(), time.Since(began)
		fetched := bytesRead(s.store.PID()) - before
		stop()
		sending.Wait()
		b.sender.Drain(ctx)
		allGood("reads of the backlog", read)
		must.Hold(fetched >= 0.9*float64(read.Good*lightBody),
			"%d messages were read with only %.0f MB from the disk: they were in a cache", read.Good, fetched/1e6)
		must.Hold(fetched <= 1.5*diskRate*took.Seconds(), "the disk gave %.0f MB in %v: its limit has no effect",
			fetched/1e6, took)
		got := b.times(ctx)
		got["done"] += float64(read.Good)
		got[perSecond], got[fromDisk] = float64(read.Good)/took.Seconds(), fetched/1e6
		return got
	})
}

// bytesRead returns what a process has fetched from disks so far.
func bytesRead(pid int) (bytes float64) {
	_, rest, _ := strings.Cut(string(must.Get(os.ReadFile(fmt.Sprintf("/proc/%d/io", pid)))), "read_bytes:")
	must.Get(fmt.Sscan(rest, &bytes))
	return bytes
}
