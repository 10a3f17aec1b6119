package scale

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cgroup"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/rig/faults"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/config"
)

// chartMemory has the limits of the Helm chart in MiB, by program. A separate proxy has twice the chart's limit,
// which the sizing page demands for 100,000 idle receives.
var chartMemory = map[string]int{"broker": 2048, cluster.Storage: 2048, cluster.ConfigSync: 512, cluster.Proxy: 2048}

func (r *run) memoryOf(p *faults.Process) int {
	program := filepath.Base(p.Bin)
	return cmp.Or(r.lowerMemory[program], chartMemory[program])
}

// site is a broker group whose processes have limits. Its first node is the master, and has the proxy.
type site struct {
	*cluster.Cluster
	run    *run
	scene  string
	limits []*cgroup.Group

	mu    sync.Mutex
	peaks map[*faults.Process]float64 // anonymous memory, MiB
}

// onSite calls play with a running group, each of whose nodes has so many cores; 0: all. Afterwards it reports crashes
// and memory. Only the logs of the processes remain, as the data can take several GB.
func (r *run) onSite(ctx context.Context, l *cluster.Launcher, nodes int, cores float64, play func(*site)) {
	s := &site{run: r, scene: filepath.Base(l.Dir), peaks: map[*faults.Process]float64{}}
	ctx, stop := context.WithCancel(ctx)
	var watching sync.WaitGroup
	err := must.Try(func() {
		s.start(ctx, l, nodes, cores)
		watching.Go(func() { s.watchMemory(ctx) })
		play(s)
	})
	stop()
	watching.Wait()
	s.judgeProcesses()
	err = errors.Join(err, l.Close())
	for _, limit := range s.limits {
		err = errors.Join(err, limit.Close())
	}
	for _, n := range s.Nodes {
		err = errors.Join(err, os.RemoveAll(n.Dir))
	}
	must.Do(err)
}

func (s *site) start(ctx context.Context, l *cluster.Launcher, nodes int, cores float64) {
	// On a busy disk the removal of a file takes about a second, so with small files it would fall behind the large sends.
	settings := []string{"maxLogSize=1GiB", "mappedFileSizeCommitLog=512MiB"}
	if nodes > 1 {
		settings = append(settings,
			"ha.masterRole=SYNC_MASTER", "ha.required=1", "ha.refuseWithoutReplicas=true", "ha.failover=true")
	}
	s.Cluster = l.Group(nodes, settings...)
	s.AddSyncs()
	s.Nodes[0].Add(cluster.Proxy)
	for _, n := range s.Nodes {
		var cpu []string
		if cores > 0 {
			cpu = s.limit(cgroup.CPU(cores))
		}
		for _, p := range n.Processes() {
			p.Wrapper = slices.Concat(cpu, s.limit(cgroup.Memory(int64(s.run.memoryOf(p))<<20)))
		}
	}
	must.Do(errors.Join(s.Heal(), s.Connect(ctx, 0)))
	master := must.Get(s.Ready(ctx))
	must.Hold(master == 0, "node %d has become the first master, not node 0", master)
	must.Do(s.AddProxy(ctx, s.Nodes[0]))
	for name, queues := range map[string]int32{liveTopic: liveQueues, idleTopic: idleQueues} {
		must.Get(s.Config.Topics().Create(ctx, &config.Topic{Name: name, ReadQueues: queues, WriteQueues: queues}, nil))
	}
}

// limit keeps a new group until the end of the scene, and returns the command that enters it.
func (s *site) limit(g *cgroup.Group, err error) []string {
	must.Do(err)
	s.limits = append(s.limits, g)
	return g.Wrapper()
}

func (s *site) proxy() string { return s.Nodes[0].ProxyAddr }

func (s *site) processes() (all []*faults.Process) {
	for _, n := range s.Nodes {
		all = append(all, n.Processes()...)
	}
	return all
}

// watchMemory notes the peaks. It leaves out the page cache, which the kernel drops at the limit.
func (s *site) watchMemory(ctx context.Context) {
	for backoff.Sleep(ctx, 250*time.Millisecond) {
		for _, p := range s.processes() {
			now, _ := cluster.Memory(p.PID(), "RssAnon") // 0 for a process that has ended
			s.mu.Lock()
			s.peaks[p] = max(s.peaks[p], now)
			s.mu.Unlock()
		}
	}
}

// memory describes what the processes of the first node hold now.
func (s *site) memory() string {
	var all []string
	for _, p := range s.Nodes[0].Processes() {
		now, _ := cluster.Memory(p.PID(), "RssAnon") // 0 for a process that has ended
		all = append(all, fmt.Sprintf("%s %.0f MiB", p.Name, now))
	}
	return strings.Join(all, ", ")
}

// largestFolder returns what the node with the most data has on the disk, MiB.
func (s *site) largestFolder() (most int64) {
	for _, n := range s.Nodes {
		var bytes int64
		_ = filepath.Walk(n.Dir, func(_ string, info os.FileInfo, err error) error {
			if err != nil {
				return nil //nolint:nilerr // the node has just removed the file
			}
			if stat, ok := info.Sys().(*syscall.Stat_t); ok {
				bytes += stat.Blocks * 512
			}
			return nil
		})
		most = max(most, bytes>>20)
	}
	return most
}

func (s *site) judgeProcesses() {
	var crashes []string
	for _, p := range s.processes() {
		if err := p.Death(); err != nil {
			crashes = append(crashes, err.Error())
		}
		if peak := s.peaks[p]; peak > 0 {
			s.run.Check(s.scene+": peak memory of "+p.Name, fmt.Sprintf("%.0f MiB", peak),
				fmt.Sprint("< ", s.run.memoryOf(p), " MiB"), peak < float64(s.run.memoryOf(p)))
		}
	}
	s.run.None(s.scene+": crashes", crashes)
}

// profiled calls load, and takes the profiles of the first node meanwhile if they are asked for.
func (s *site) profiled(ctx context.Context, length time.Duration, load func()) {
	if s.run.profile == "" {
		load()
		return
	}
	must.Do(os.MkdirAll(s.run.profile, 0o755))
	var fetching sync.WaitGroup
	defer fetching.Wait()
	for _, p := range s.Nodes[0].Processes() {
		fetching.Go(func() {
			seconds := max(1, int(min(length/2, 30*time.Second).Seconds()))
			s.saveProfile(ctx, p, "cpu", fmt.Sprint("profile?seconds=", seconds))
			s.saveProfile(ctx, p, "heap", "heap")
		})
	}
	load()
}

func (s *site) saveProfile(ctx context.Context, p *faults.Process, kind, page string) {
	profile, err := rig.Fetch(ctx, "http://"+p.Debug+"/debug/pprof/"+page)
	if err == nil {
		err = os.WriteFile(filepath.Join(s.run.profile, s.scene+"-"+p.Name+"."+kind), []byte(profile), 0o644)
	}
	if err != nil {
		s.run.Say("no %s profile of %s: %v", kind, p.Name, err)
	}
}
