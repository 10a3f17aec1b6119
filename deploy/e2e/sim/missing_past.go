package sim

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
)

// pastNoticeTime is within what a node notices that its archived messages are back.
const pastNoticeTime = time.Minute

// hasArchivedPast reports whether the only broker group has messages that have left the disks of all its replicas.
func (r *run) hasArchivedPast() bool {
	hasAll := func(m *world.Machine) bool {
		first, _ := world.FirstOffset(m.Disk())
		return first == 0
	}
	return r.world.Archive && r.Layout.Groups == 1 && !slices.ContainsFunc(r.world.Groups[0].Replicas(), hasAll)
}

// letConsumersWait excuses the stalls of consumers, until shortly after back is called. It excuses no skip.
func (s *situation) letConsumersWait() (back func()) {
	waitFor := func(d time.Duration) {
		defer s.lock()()
		s.pastBack = time.Now().Add(d)
	}
	waitFor(time.Hour)
	return func() { waitFor(pastNoticeTime) }
}

// readMissingPast sends consumers to archived messages that the master cannot reach. The status must give a reason.
func (e *episode) readMissingPast(ctx context.Context, reasons ...string) {
	time.Sleep(calmTime)
	e.startEarliestGroup(ctx, fmt.Sprint("earliest-of-past-", e.number), 0)
	e.resetGroup(ctx)
	time.Sleep(e.between(20*time.Second, 40*time.Second))
	e.expectProblem(reasons...)
	e.expectNewestServed()
}

// expectNewestServed demands service for the probes' consumer, which needs no archived message.
func (r *run) expectNewestServed() {
	began := time.Now()
	if !within(lastNodeBound, func() bool {
		defer r.now.lock()()
		return r.now.lastReceive.After(began)
	}) {
		r.reportf(judge.ClientStalls, "the probes' consumer gets nothing for %v without the archived past", lastNodeBound)
	}
}

// leadWithoutArchive has a node serve for a while whose configuration lacks the archive.
func (e *episode) leadWithoutArchive(ctx context.Context, g *world.Group) error {
	defer e.now.letConsumersWait()()
	master := e.now.viewOf(g).master
	m := pick(e.dice, without(g.Nodes, master))
	lacks := e.begin(m.Name + " has no archive.url")
	lacks.heal = func() {
		m.OmitArchive(false)
		e.restart(m)
	}
	m.OmitArchive(true)
	e.restart(m)
	if err := e.handOver(ctx, m); err != nil {
		return err
	}
	e.readMissingPast(ctx, "ARCHIVE_NEEDED")
	if err := e.handOver(ctx, master); err != nil {
		return err
	}
	e.heal(lacks)
	// The node has not kept its files for the archive, so it must not lead before the master has uploaded them.
	_, err := e.awaitArchive(ctx, g, time.Now())
	return err
}

// emptyBucket takes all objects away for a while. Every other time the nodes also get a new archive.url, as in a move
// whose operator copies the objects too late.
func (e *episode) emptyBucket(ctx context.Context, g *world.Group) error {
	defer e.now.letConsumersWait()()
	e.begin("the bucket has lost its objects").heal = e.world.Bucket.TakeObjects()
	if e.dice.IntN(2) == 0 {
		e.world.Bucket.Move()
		for _, m := range g.Replicas() {
			e.heal(e.killAll(m))
			time.Sleep(calmTime)
			e.awaitPuts()
		}
	}
	// A node cannot miss objects that it has never listed. The guide to the archive names both reasons.
	e.readMissingPast(ctx, "ARCHIVE_OBJECT_MISSING", "ARCHIVE_BEHIND_LOG")
	return nil
}
