package main

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
)

// story is the demo's state from act to act.
type story struct {
	cluster *site
	golden  string // what RocketMQ wrote, never changed
	taken   int64  // end of RocketMQ's part of the log
	end     int64  // end of the log at the end
	sent    *rig.Puts
	leads   string // the master: a storage's name
	reader  *consumer
	writer  *client.Producer
}

func (s *story) takeOver(ctx context.Context) {
	dir := s.cluster.folder("master")
	must.Do(os.CopyFS(dir, os.DirFS(filepath.Join(s.golden, "master"))))
	for _, n := range s.cluster.names {
		s.cluster.start(n, configOf(n))
	}
	var files int64
	s.cluster.await(ctx, "master", "accepting writes", func(st *storagev1.StatusResponse) bool {
		if e := st.GetEpochs(); len(e) > 0 {
			s.taken, files = e[len(e)-1].GetStartOffset(), st.GetFileSize()
		}
		return st.GetOpen()
	})
	say("master %s took over RocketMQ's folder: %s in files of %s", s.cluster.addr("master"), size(s.taken), size(files))
	say("slaves  %s and %s start empty", s.cluster.addr("slave1"), s.cluster.addr("slave2"))
	s.takeOverTables(ctx)
}

func (s *story) transfer(ctx context.Context) {
	step("The slaves fetch it over the raw 8+4+x protocol")
	for _, n := range s.cluster.names[1:] {
		s.cluster.await(ctx, n, "catching up", func(st *storagev1.StatusResponse) bool {
			at := st.GetWatermarks().GetWrittenOffset()
			redraw("   %-7s %s %10s", n, bar(at, s.taken), size(at))
			return at >= s.taken && st.GetUpstream().GetState() == storagev1.LinkState_LINK_STATE_IN_SYNC
		})
		st := must.Get(s.cluster.admin(n).Status(ctx, &storagev1.StatusRequest{}))
		took := max(st.GetUpstream().GetLastReceive().AsTime().Sub(st.GetUpstream().GetConnectedAt().AsTime()), time.Millisecond)
		redraw("   %-7s %s %10s in %v, %s/s\n", n, bar(s.taken, s.taken), size(s.taken), took.Round(time.Millisecond),
			size(int64(float64(s.taken)/took.Seconds())))
	}
}

// phase is how long the load runs before, during and after an absence.
const phase = 400 * time.Millisecond

func (s *story) killSlaves(ctx context.Context) {
	step("Synchronous puts while each slave in turn is killed with -9")
	s.inSync(ctx)
	defer s.startLoad(ctx).Stop()
	s.during(ctx, "both slaves there")
	for _, n := range s.cluster.names[1:] {
		s.cluster.kill(n)
		s.during(ctx, n+" is dead")
		s.cluster.start(n)
		s.inSync(ctx)
		s.during(ctx, n+" is back")
	}
}

func (s *story) killMaster(ctx context.Context) {
	step("The master's storage is killed with -9, a slave takes over, and the old master returns")
	s.settle(ctx)
	defer s.startLoad(ctx).Stop()
	s.during(ctx, "before")
	s.cluster.kill("master")
	began := time.Now()
	epoch := s.awaitMaster(ctx)
	say("%s accepts writes %v after the kill: it was elected, took the best log and began epoch %d", s.leads,
		time.Since(began).Round(time.Millisecond), epoch)
	s.during(ctx, "the master is dead")
	s.cluster.start("master")
	s.inSync(ctx)
	s.during(ctx, "after")
}

func (s *story) during(ctx context.Context, what string) {
	must.Sleep(ctx, phase)
	say("%-20s %s", what+":", s.takeStatuses())
}

// inSync waits until all slaves are in sync, and one of them would take over.
func (s *story) inSync(ctx context.Context) {
	s.cluster.await(ctx, s.leads, "slaves in sync, failover ready", func(st *storagev1.StatusResponse) bool {
		return int(st.GetInSyncSlaves()) == len(s.cluster.names)-1 && st.GetFailover().GetGroupReady()
	})
}

// settle waits until each storage has run for longer than ha.failoverTimeout. Before that it has no vote.
func (s *story) settle(ctx context.Context) {
	for _, n := range s.cluster.names {
		s.cluster.await(ctx, n, "having a vote", func(st *storagev1.StatusResponse) bool {
			return time.Since(st.GetStartedAt().AsTime()) > st.GetFailover().GetTimeout().AsDuration()*9/8
		})
	}
}

// awaitMaster asks the storages in turn until one accepts writes, notes it as the master, and returns its epoch.
func (s *story) awaitMaster(ctx context.Context) int64 {
	names := s.cluster.names
	st := await(ctx, "an election", func(ctx context.Context) (*storagev1.StatusResponse, error) {
		s.leads = names[(slices.Index(names, s.leads)+1)%len(names)]
		return s.cluster.admin(s.leads).Status(ctx, &storagev1.StatusRequest{})
	}, (*storagev1.StatusResponse).GetOpen)
	return st.GetPromisedEpoch()
}

func (s *story) readFromSlave(ctx context.Context) {
	slave := "slave2"
	if slave == s.leads {
		slave = "slave1"
	}
	step("A reader on " + slave + " sees every acknowledged message once")
	st := must.Get(s.cluster.admin(s.leads).Status(ctx, &storagev1.StatusRequest{}))
	s.end = st.GetWatermarks().GetWrittenOffset()
	for _, n := range s.cluster.names {
		s.cluster.await(ctx, n, "having it all", func(st *storagev1.StatusResponse) bool {
			w := st.GetWatermarks()
			return w.GetWrittenOffset() >= s.end && w.GetDispatchedOffset() >= s.end
		})
	}
	maybes := s.checkPuts(ctx, slave)
	say("%d acknowledged, all there; %d more that were not answered PUT_OK", s.sent.Count(judge.MustBeStored), maybes)
}

func (s *story) verify(ctx context.Context) {
	step("Proof")
	want := s.checksums(ctx, "master")
	for _, n := range s.cluster.names[1:] {
		have := s.checksums(ctx, n)
		must.Hold(slices.Equal(have, want), "the checksums of %s differ from the master's", n)
	}
	say("checksums of all three logs, 64 KiB stretches: equal up to %d", s.end)
	for _, n := range s.cluster.names {
		must.Get(s.cluster.admin(n).FlushNow(ctx, &storagev1.FlushNowRequest{}))
	}
	for _, n := range s.cluster.names[1:] {
		sameLogs(s.cluster.folder("master"), s.cluster.folder(n), s.end)
	}
	sameLogs(filepath.Join(s.golden, "master"), s.cluster.folder("master"), s.taken)
	say("files of all three logs: the same %d bytes; the first %d are RocketMQ's own", s.end, s.taken)
	built := rig.QueueUnits(filepath.Join(s.golden, "slave"), 0)
	for _, n := range s.cluster.names[1:] {
		must.In(n, func() { beginWith(rig.QueueUnits(s.cluster.folder(n), 0), built) })
	}
	say("%d queues of both slaves begin with what RocketMQ's own slave had built", len(built))
}

func (s *story) checksums(ctx context.Context, node string) []uint32 {
	r := must.Get(s.cluster.admin(node).Checksum(ctx, &storagev1.ChecksumRequest{ToOffset: s.end, StretchSize: 64 << 10}))
	return r.GetChecksums()
}

// checkPuts demands that a node shows what was put. It returns how many messages it has without PUT_OK.
func (s *story) checkPuts(ctx context.Context, name string) int {
	node := s.cluster.message(name)
	queues := must.Get(node.ListQueues(ctx, &storagev1.ListQueuesRequest{Topic: topic})).GetQueues()
	found, unconfirmed := s.sent.Read(ctx, node, len(queues)).CheckPuts(name, s.sent.All)
	must.Do(judge.Err(found))
	return unconfirmed
}
