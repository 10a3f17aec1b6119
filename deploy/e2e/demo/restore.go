package main

import (
	"context"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
)

// awaitArchive waits until the archive has the whole log, and tables that are newer than the consumer's last commit.
func (s *story) awaitArchive(ctx context.Context) {
	s.cluster.await(ctx, s.leads, "having it all in the archive", func(st *storagev1.StatusResponse) bool {
		a := st.GetArchive()
		return a.GetCompleteOffset() >= s.end && a.GetNewestPoint().AsTime().After(s.reader.committedAt)
	})
	say("the archive, a folder that each master has written to, has the log up to %d", s.end)
}

// restore brings the first group back from its archive alone.
func (s *story) restore(ctx context.Context) {
	step("The folders of all three nodes are deleted, and the group is restored from its archive")
	c := s.cluster
	c.kill(c.names...)
	for _, n := range c.names {
		must.Do(os.RemoveAll(c.folder(n)))
		must.Do(os.Mkdir(c.folder(n), 0o755))
	}
	began := time.Now()
	must.Get(cluster.Output(ctx, "", filepath.Join(c.group.Bin, "tandemctl"),
		"restore", "--archive", c.archive, c.folder("master")))
	say("`tandemctl restore --archive` fills the master's folder in %v", time.Since(began).Round(time.Millisecond))
	c.start(slices.Concat(c.names, c.configs)...)
	s.awaitMaster(ctx)
	say("%s accepts writes, and the slaves copy the log again", s.leads)
	s.inSync(ctx)
	c.await(ctx, s.leads, "having it all in its queues", func(st *storagev1.StatusResponse) bool {
		return st.GetWatermarks().GetDispatchedOffset() >= s.end
	})
	s.checkPuts(ctx, s.leads)
	s.awaitTables(ctx)
	at := must.Get(s.reader.committed(ctx, s.leads))
	must.Hold(maps.Equal(at, s.reader.at), "%s had committed %v, and has %v after the restore", readers, s.reader.at, at)
	say("all %d acknowledged messages are there, and %s has its offsets in %d queues",
		s.sent.Count(judge.MustBeStored), readers, len(at))
}
