package cli

import (
	"strings"
	"testing"

	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/services/internal/process/programtest"
)

func TestARepeatOfAnUnconfirmedChangeWaitsAgain(t *testing.T) {
	t.Parallel()
	s := &stage{t: t}
	l := cluster.NewLauncher(programtest.BinDir(t, "storage", "configsync"), t.TempDir())
	t.Cleanup(func() { l.Close() })
	l.Form = cluster.Services
	g, err := l.Start(t.Context(), 3, "mappedFileSizeCommitLog=16MiB", "mappedFileSizeConsumeQueue=200000")
	s.must(err)
	s.addr = strings.Join(g.Addrs, ",")
	s.run("status --wait", exitOK)
	s.run("topic create old", exitOK)
	leader, err := g.Config.FindMaster(t.Context())
	s.must(err)
	for _, n := range g.Nodes {
		if n.SyncAddr != leader {
			n.Sync().Kill()
		}
	}
	for _, line := range []string{"topic delete old --yes", "topic delete old --yes", "topic delete old --yes --cluster"} {
		s.until(line+" --timeout 1s", exitFailed, "too few nodes")
	}
	const undo = "retire broker-a --undo --yes"
	s.until(undo+" --timeout 1s", exitFailed, "too few nodes")
	s.must(g.Heal())
	s.until(undo, exitFailed, "is not being retired")
	s.until("topic delete old --yes", exitFailed, `there is no topic "old"`)
}
