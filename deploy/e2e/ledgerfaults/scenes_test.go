package ledgerfaults

import (
	"context"
	"flag"
	"testing"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
)

var (
	firstRound   = flag.Int("first", 1, "first round of TestFaults; the life of its cluster begins there")
	leaderKills  = flag.Int("kills", 100, "how often TestKillLeader kills the leader")
	purgeEntries = flag.Int("entries", 20_000_000, "entries of 200 bytes in TestPurge")
	purgeLimit   = flag.Int("limit", 1024, "maxLogSize in TestPurge, MiB")
)

func TestMain(m *testing.M) { rig.Main(m) }

func TestFaults(t *testing.T) {
	rig.Play(t, func(ctx context.Context, r *rig.Run) {
		(&torture{Run: r}).playRounds(ctx, *firstRound, rig.Flags.Duration)
	})
}

func TestReplicas(t *testing.T) {
	rig.Play(t, func(ctx context.Context, r *rig.Run) { playReplicas(ctx, r, rig.Flags.Duration/4) })
}

func TestKillLeader(t *testing.T) {
	rig.Play(t, func(ctx context.Context, r *rig.Run) {
		must.Hold(*leaderKills > 0, "-kills must be 1 or more")
		underLoad(ctx, r, func(c *group, w *writers) { killLeaders(ctx, c, w, *leaderKills) })
	})
}

func TestIsolateFollower(t *testing.T) {
	rig.Play(t, func(ctx context.Context, r *rig.Run) {
		underLoad(ctx, r, func(c *group, w *writers) { cutFollowers(ctx, c, w, rig.Flags.Duration) })
	})
}

func TestUpgrade(t *testing.T) {
	playTask(t, func(ctx context.Context, s *scene) { s.upgrade(ctx) })
}

func TestPurge(t *testing.T) {
	playTask(t, func(ctx context.Context, s *scene) { s.purge(ctx, purgeSize{*purgeEntries, *purgeLimit}) })
}

// playTask plays one of an operator's tasks.
func playTask(t *testing.T, task func(context.Context, *scene)) {
	rig.Play(t, func(ctx context.Context, r *rig.Run) {
		s := &scene{Launcher: r.KeyedLauncher(), Report: &r.Report}
		task(ctx, s)
		_ = s.client.Close() // nothing is under way
	})
}
