package main

import (
	"bytes"
	"context"
	"maps"
	"os"
	"path/filepath"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
)

// tableFiles are RocketMQ's.
var tableFiles = []string{"topics.json", "consumerOffset.json", "delayOffset.json", "subscriptionGroup.json"}

func (s *story) takeOverTables(ctx context.Context) {
	s.cluster.awaitConfig(ctx, configOf("master"), "accepting writes", func(st *configsyncv1.StatusResponse) bool {
		if st.GetOpen() {
			entries := map[configsyncv1.Kind]int64{}
			for _, k := range st.GetKinds() {
				entries[k.GetKind()] = k.GetVersion().GetEntries()
			}
			say("config sync beside each: the master's has RocketMQ's %d topics, %d groups and offsets of %d topic@group pairs",
				entries[configsyncv1.Kind_KIND_TOPICS], entries[configsyncv1.Kind_KIND_SUBSCRIPTION_GROUPS], entries[configsyncv1.Kind_KIND_CONSUMER_OFFSETS])
		}
		return st.GetOpen()
	})
}

// changeMaster has a consumer group go on at its committed offsets on the node that becomes master.
func (s *story) changeMaster(ctx context.Context) {
	step("The master's machine dies, a slave takes over by itself, and a consumer goes on where it stood")
	s.consumeHalf(ctx)
	old, first := s.leads, s.sendOrder(ctx)
	s.settle(ctx)
	s.failOver(ctx)
	s.sendOrderAgain(ctx, first)
	at := must.Get(s.reader.committed(ctx, s.leads))
	must.Hold(maps.Equal(at, s.reader.at), "the group had committed %v, %s knows %v", s.reader.at, s.leads, at)
	s.reader.at = at
	s.cluster.await(ctx, s.leads, "having it all in its queues", func(st *storagev1.StatusResponse) bool {
		return st.GetWatermarks().GetDispatchedOffset() >= st.GetWatermarks().GetWrittenOffset()
	})
	n := s.reader.consume(ctx, s.leads, all)
	say("the consumer goes on at its offsets in %d queues of %s and reads the other %d", len(s.reader.at), s.leads, n)
	s.readOnce()
	s.bringBack(ctx, old)
}

// failOver kills the master and its config sync node under load, and only watches until puts are confirmed again.
func (s *story) failOver(ctx context.Context) {
	defer s.startLoad(ctx).Stop()
	must.Sleep(ctx, phase)
	s.cluster.kill(s.leads, configOf(s.leads))
	began := time.Now()
	since := func() time.Duration { return time.Since(began).Round(time.Millisecond) }
	epoch := s.awaitMaster(ctx)
	before := s.sent.Count(judge.MustBeStored)
	say("%-20s %s", "until the election:", s.takeStatuses())
	say("no operator acts: %s is elected for epoch %d, %v after the kill", s.leads, epoch, since())
	s.cluster.await(ctx, s.leads, "confirming puts", func(*storagev1.StatusResponse) bool {
		return s.sent.Count(judge.MustBeStored) > before
	})
	found := since()
	s.awaitTables(ctx)
	say("the same producer gets PUT_OK again after %v; the tables accept writes after %v", found, since())
	s.during(ctx, s.leads+" is master")
}

// awaitTables waits until the master's tables accept writes in its epoch. After a restart of the storage they are open
// in the epoch before for a while, although their node has not reached the storage again.
func (s *story) awaitTables(ctx context.Context) {
	epoch := must.Get(s.cluster.admin(s.leads).Status(ctx, &storagev1.StatusRequest{})).GetPromisedEpoch()
	s.cluster.awaitConfig(ctx, configOf(s.leads), "opening", func(st *configsyncv1.StatusResponse) bool {
		return st.GetOpen() && st.GetEpoch() >= epoch
	})
}

// consumeHalf has the consumer read half of all messages from the master, and waits until the slaves know how far it is.
func (s *story) consumeHalf(ctx context.Context) {
	s.awaitTables(ctx)
	n := s.reader.consume(ctx, s.leads, half)
	began := time.Now()
	for _, side := range s.cluster.names {
		await(ctx, configOf(side)+": the offsets", func(ctx context.Context) (offsets, error) { return s.reader.committed(ctx, side) },
			func(at offsets) bool { return maps.Equal(at, s.reader.at) })
	}
	say("%s reads %d messages from the master and commits; both slaves know its offsets after %v", readers, n, time.Since(began).Round(time.Millisecond))
}

// bringBack starts the old master, which follows.
func (s *story) bringBack(ctx context.Context, old string) {
	s.cluster.start(old, configOf(old))
	s.inSync(ctx)
	say("the old master is back and follows %s", s.leads)
}

// readOnce: the consumer got each acknowledged message once, and nothing twice.
func (s *story) readOnce() {
	for n, put := range s.sent.All {
		fate := judge.Fate{Owed: put.Promise == judge.MustBeStored, Consumed: s.reader.read[n], MostConsumed: 1}
		must.Do(judge.Err(fate.Judge("message %d", n)))
	}
	say("of its two halves no message is missing and none came twice")
}

// verifyTables compares the four files on all nodes.
func (s *story) verifyTables(ctx context.Context) {
	want := s.versions(ctx, configOf(s.leads))
	for _, n := range s.cluster.configs {
		s.cluster.awaitConfig(ctx, n, "having the tables", func(st *configsyncv1.StatusResponse) bool { return maps.Equal(sums(st), want) })
	}
	s.cluster.stop(s.cluster.configs...)
	var total int
	for _, file := range tableFiles {
		first := must.Get(os.ReadFile(filepath.Join(s.cluster.folder(s.leads), "config", file)))
		total += len(first)
		for _, n := range s.cluster.names {
			b := must.Get(os.ReadFile(filepath.Join(s.cluster.folder(n), "config", file)))
			must.Hold(bytes.Equal(b, first), "%s of %s differs from the file of %s", file, n, s.leads)
		}
	}
	say("topics.json, consumerOffset.json, delayOffset.json, subscriptionGroup.json on all three: the same %s", size(int64(total)))
}

func (s *story) versions(ctx context.Context, node string) map[configsyncv1.Kind]uint64 {
	st := must.Get(configsyncv1.NewConfigAdminServiceClient(s.cluster.conns[node]).Status(ctx,
		&configsyncv1.StatusRequest{}))
	return sums(st)
}

// sums are hashes of the tables' contents.
func sums(st *configsyncv1.StatusResponse) map[configsyncv1.Kind]uint64 {
	out := map[configsyncv1.Kind]uint64{}
	for _, k := range st.GetKinds() {
		out[k.GetKind()] = k.GetVersion().GetSum()
	}
	return out
}
