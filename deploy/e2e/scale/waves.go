package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

const (
	// shortExpiry makes the shortest expiry, of 15 minutes, last 1.5 s.
	shortExpiry = "configsync.liteExpiryMinute=100ms"
	// mostGrowth is by how much a remainder may be larger after the last wave than after the first.
	mostGrowth = 1.1
	// waveSettleTime lets the nodes save their queues, which they do every 10 s, after the first and the last wave.
	waveSettleTime = 13 * time.Second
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
	r.onGroup(ctx, l, r.waveNodes, t, []string{shortExpiry}, func(c *cluster.Cluster) {
		ctx, leave := context.WithCancel(ctx)
		defer leave()
		g := joinLiteGroup(ctx, proxyOf(c), r.members)
		var first, last []remainder
		for wave := 1; wave <= r.waves; wave++ {
			r.playWave(ctx, c, g, wave)
			if wave == 1 || wave == r.waves {
				settle(ctx, c, fmt.Sprint("other-", wave))
				first, last = last, r.remainders(ctx, c)
				r.saveHeaps(ctx, c, fmt.Sprint("wave-", wave))
			}
		}
		for i, a := range first {
			b := last[i].value
			what := fmt.Sprintf("waves, first and last: %s", a.what)
			if found := fmt.Sprintf("%.0f, %.0f", a.value, b); a.slack < 0 {
				r.Note(what, "%s", found)
			} else {
				bound := max(mostGrowth*a.value, a.value+a.slack)
				r.Check(what, found, fmt.Sprintf("<= %.0f", bound), b <= bound)
			}
		}
		r.checkFailures("waves: messages at the wrong member", g.deliveries.Take())
	})
}

// playWave makes new lite topics, has them consumed, and waits until they have expired. The members receive only when
// all lite topics are there, so their subscriptions have to keep the first ones from expiring.
func (r *run) playWave(ctx context.Context, c *cluster.Cluster, g *liteGroup, wave int) {
	began, acked := time.Now(), int(g.acked.Load())
	g.subscribe(ctx, liteNames{fmt.Sprint("wave-", wave), r.liteTopics})
	g.fill(ctx, proxyOf(c), r.liteTopics)
	awaitLiteTopics(ctx, c, r.liteTopics)
	made := time.Since(began)
	stop := g.consume(ctx)
	defer stop()
	g.awaitAcks(ctx, acked+r.liteTopics)
	consumed := time.Since(began)
	g.subscribe(ctx, liteNames{})
	awaitLiteTopics(ctx, c, 0)
	r.Say("wave %d is made after %.1f s, consumed after %.1f s, and gone after %.1f s%s",
		wave, made.Seconds(), consumed.Seconds(), time.Since(began).Seconds(), failures(g.failures.Take()))
}

// settle waits while a new group commits offsets, as in a cluster that is in use. A node keeps the previous version
// of its offsets as a backup, so without further changes that version would stay, with a part of the wave.
func settle(ctx context.Context, c *cluster.Cluster, group string) {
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
	return []remainder{
		{"live memory, KiB", held.live / kib, 0},
		{"resident memory, KiB", held.resident / kib, notJudged},
		{"open files and sockets", float64(open), 0},
		{"files and folders", files.entries, 0},
		{"files without the tables, KiB", files.others / kib, 4},
		{"tables, KiB", files.tables / kib, 4},
		{"the log, with its queues and its index, KiB", files.log / kib, notJudged},
	}
}

// folderSizes are bytes, and the number of entries. What retention removes with the commitLog counts only as log.
type folderSizes struct {
	log, tables, others, entries float64
	large                        []string
}

func (s *folderSizes) add(dir string) {
	withLog := []string{"commitlog/", "index/", "consumequeue/" + featureName + "/", "consumequeue/rmq_sys_"}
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
		if slices.ContainsFunc(withLog, func(prefix string) bool { return strings.HasPrefix(name, prefix) }) {
			s.log += size
			return nil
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
