package scale

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/light"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

const (
	// shortExpiry makes the shortest expiry, of 15 minutes, last 1.5 s.
	shortExpiry = "configsync.liteExpiryMinute=100ms"
	// mostGrowth is by how much a remainder may be larger after the last wave than after the first.
	mostGrowth = 1.1
	// waveSettleTime follows the first and the last wave. In it the nodes save their queues, which they do every 10 s.
	// A receive also ends in it, and with that answer the proxy drops the reports that it has kept for a failover.
	waveSettleTime = light.ReceiveWait + 3*time.Second
	// largeFile is the size from which a file that a wave has left is named.
	largeFile = 64 << 10
)

// remainder is what a wave leaves of one resource. Growth of up to slack does not count, as small figures are coarse.
type remainder struct {
	what         string
	value, slack float64
}

// playWaves is the scene waves.
func (r *run) playWaves(ctx context.Context, l *cluster.Launcher) {
	t := liteTables()
	t.topic.Attributes["lite.topic.expiration"] = "15"
	r.onGroup(ctx, l, 1, t, []string{shortExpiry}, func(c *cluster.Cluster) {
		ctx, leave := context.WithCancel(ctx)
		defer leave()
		g := joinLiteGroup(ctx, proxyOf(c), liteGroupSize)
		var first, last []remainder
		var kept int
		for wave := 1; wave <= waves; wave++ {
			kept = r.playWave(ctx, c, g, wave)
			if wave == 1 || wave == waves {
				settle(ctx, c, g, fmt.Sprint("other-", wave))
				first, last = last, r.remainders(ctx, c)
				r.saveHeaps(ctx, c, fmt.Sprint("wave-", wave))
			}
		}
		r.compareRemainders(first, last)
		r.Note("waves: subscriptions that outlast the last expiry", "%d (not judged: the members still list them)", kept)
		left := liteSubscriptions(ctx, c, g)
		r.Check("waves: subscriptions after the members have dropped them", left, "0", left == 0)
		r.checkFailures("waves: messages at the wrong member", g.deliveries.Take())
	})
}

func (r *run) compareRemainders(first, last []remainder) {
	for i, a := range first {
		b := last[i].value
		what, found := "waves, first and last: "+a.what, fmt.Sprintf("%.0f, %.0f", a.value, b)
		if a.value > 0 {
			found += fmt.Sprintf(" (%+.0f %%)", 100*(b/a.value-1))
		}
		if a.slack < 0 {
			r.Note(what, "%s, not judged", found)
		} else {
			bound := max(mostGrowth*a.value, a.value+a.slack)
			r.Check(what, found, fmt.Sprintf("<= %.0f", bound), b <= bound)
		}
	}
}

// playWave makes new lite topics, has them consumed, and waits until they have expired. The members receive only when
// all lite topics are there, so their subscriptions have to keep the first ones from expiring. They stay subscribed
// through the expiry, and kept is how many subscriptions it has left: a member has those until it drops them or goes.
func (r *run) playWave(ctx context.Context, c *cluster.Cluster, g *liteGroup, wave int) (kept int) {
	began, acked := time.Now(), int(g.acked.Load())
	g.subscribe(ctx, liteNames{fmt.Sprint("wave-", wave), liteTopics})
	g.fill(ctx, proxyOf(c), liteTopics)
	awaitLiteTopics(ctx, c, liteTopics)
	made := time.Since(began)
	stop := g.consume(ctx)
	defer stop()
	g.awaitAcks(ctx, acked+liteTopics)
	consumed := time.Since(began)
	awaitLiteTopics(ctx, c, 0)
	kept = liteSubscriptions(ctx, c, g)
	g.subscribe(ctx, liteNames{})
	r.Say("wave %d is made after %.1f s, consumed after %.1f s, and gone after %.1f s%s",
		wave, made.Seconds(), consumed.Seconds(), time.Since(began).Seconds(), failures(g.failures.Take()))
	return kept
}

// liteSubscriptions returns how many subscriptions the coordinator has for the members.
func liteSubscriptions(ctx context.Context, c *cluster.Cluster, g *liteGroup) (count int) {
	conn := must.Get(grpcx.Dial(c.SyncAddrs[0], grpcx.ClientOptions{}))
	resp, err := configsyncv1.NewCoordinatorServiceClient(conn).DescribeGroup(ctx,
		&configsyncv1.DescribeGroupRequest{Group: featureName})
	must.Do(errors.Join(err, conn.Close()))
	members := resp.GetMembers()
	must.Hold(len(members) == len(g.members), "the coordinator knows %d of %d members", len(members), len(g.members))
	for _, m := range members {
		count += int(m.GetLiteTopicCount())
	}
	return count
}

// settle waits while the members receive and a new group commits offsets, as in a cluster that is in use. A node keeps
// the previous version of its offsets as a backup, so without further changes it would keep a part of the wave.
func settle(ctx context.Context, c *cluster.Cluster, g *liteGroup, group string) {
	defer g.consume(ctx)()
	for offset := range int64(waveSettleTime / time.Second) {
		commit := &config.Offset{Group: group, Topic: featureName, Offset: offset}
		must.Get(c.Config.Offsets().Commit(ctx, commit, true))
		must.Sleep(ctx, time.Second)
	}
}

// awaitLiteTopics waits until each node has so many lite topics.
func awaitLiteTopics(ctx context.Context, c *cluster.Cluster, count int) {
	for _, n := range c.Nodes {
		conn := must.Get(grpcx.Dial(n.Addr, grpcx.ClientOptions{}))
		limit := patiently
		limit.Pause = 100 * time.Millisecond
		must.Do(limit.For(ctx, fmt.Sprint(count, " lite topics at ", n.Name), func(ctx context.Context) error {
			resp, err := storagev1.NewMessageServiceClient(conn).ListQueues(ctx,
				&storagev1.ListQueuesRequest{LiteParent: featureName, PageSize: 1})
			if err == nil && resp.GetLiteCount() != int64(count) {
				return fmt.Errorf("there are %d", resp.GetLiteCount())
			}
			return err
		}))
		must.Do(conn.Close())
	}
}

// remainders measures all nodes together. A negative slack marks a figure that has no goal.
func (r *run) remainders(ctx context.Context, c *cluster.Cluster) []remainder {
	const kib, notJudged = 1 << 10, -1
	var (
		held  memory
		files folderSizes
		open  int
	)
	for _, n := range c.Nodes {
		m := memoryOfAll(ctx, n.Processes())
		held.live, held.resident = held.live+m.live, held.resident+m.resident
		files.add(n.Dir)
		for _, p := range n.Processes() {
			open += len(must.Get(os.ReadDir(fmt.Sprintf("/proc/%d/fd", p.PID()))))
		}
	}
	r.Say("large files beside the log: %v", files.large)
	all := []remainder{
		{"live memory, KiB", held.live / kib, 0},
		{"open files and sockets", float64(open), 0},
		{"files and folders", files.entries, 0},
		{"files without the tables, KiB", files.others / kib, 4},
		{"tables, KiB", files.tables / kib, 4},
		{"resident memory, KiB", held.resident / kib, notJudged},
	}
	for i, part := range withLog {
		all = append(all, remainder{part.what + ", KiB", files.exempt[i].bytes / kib, notJudged},
			remainder{part.what + ", files", files.exempt[i].files, notJudged})
	}
	return all
}

// withLog are the commitLog, and what retention removes with it.
var withLog = [...]struct{ what, prefix string }{
	{"commitLog", "commitlog/"},
	{"key index", "index/"},
	{"the parent's queues", "consumequeue/" + featureName + "/"},
	{"system queues, with the expiries", "consumequeue/rmq_sys_"},
}

// folderSizes are bytes, and the number of entries. The parts in withLog count only in exempt.
type folderSizes struct {
	tables, others, entries float64
	exempt                  [len(withLog)]struct{ bytes, files float64 }
	large                   []string
}

func (s *folderSizes) add(dir string) {
	must.Do(filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		var info fs.FileInfo
		if err == nil {
			info, err = entry.Info()
		}
		if errors.Is(err, fs.ErrNotExist) { // the node has just replaced it
			return nil
		} else if err != nil {
			return err
		}
		name, size := strings.TrimPrefix(path, dir+"/"), float64(info.Size())
		for i, part := range withLog {
			if strings.HasPrefix(name, part.prefix) {
				if !entry.IsDir() {
					s.exempt[i].bytes += size
					s.exempt[i].files++
				}
				return nil
			}
		}
		s.entries++
		if size >= largeFile {
			s.large = append(s.large, fmt.Sprintf("%s: %.0f KiB", name, size/(1<<10)))
		}
		if strings.HasPrefix(name, "config/") {
			s.tables += size
		} else {
			s.others += size
		}
		return nil
	}))
}
