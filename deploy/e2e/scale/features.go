package scale

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"regexp"
	"strconv"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/rig/faults"
	"github.com/tandemlog/tandem/pkg/client/config"
)

// featureName is the name of the topic and of the group in these scenes.
const featureName, featureQueues = "feature", 4

// onGroup calls play with a running group that has these tables, and whose last node has a proxy. Its processes have no
// limits. Only their logs remain afterwards.
func (r *run) onGroup(
	ctx context.Context, l *cluster.Launcher, nodes int, t featureTables, settings []string,
	play func(*cluster.Cluster),
) {
	storage := []string{"mappedFileSizeCommitLog=128MiB"}
	if nodes > 1 {
		storage = append(storage, "ha.masterRole=SYNC_MASTER", "ha.required=1", "ha.refuseWithoutReplicas=true",
			fmt.Sprint("ha.failover=", nodes > 2))
	}
	c := l.Group(nodes, storage...)
	err := must.Try(func() {
		c.AddSyncs()
		last := c.Nodes[nodes-1]
		last.Add(cluster.Proxy)
		for _, setting := range settings {
			service, rest, _ := strings.Cut(setting, ".")
			for _, n := range c.Nodes {
				n.Set(service, rest)
			}
		}
		must.Do(errors.Join(c.Heal(), c.Connect(ctx, 0)))
		must.Hold(must.Get(c.Ready(ctx)) == 0, "node 0 has not become the first master")
		must.Do(c.AddProxy(ctx, last))
		must.Get(c.Config.Topics().Create(ctx, t.topic, nil))
		must.Get(c.Config.Groups().Create(ctx, t.group, nil))
		play(c)
		must.Do(l.Deaths())
	})
	err = errors.Join(err, l.Close())
	for _, n := range c.Nodes {
		err = errors.Join(err, os.RemoveAll(n.Dir))
	}
	must.Do(err)
}

// featureTables are the topic and the group of a scene.
type featureTables struct {
	topic *config.Topic
	group *config.Group
}

func newFeatureTables(messageType string) featureTables {
	return featureTables{
		&config.Topic{
			Name: featureName, ReadQueues: featureQueues, WriteQueues: featureQueues,
			Attributes: map[string]string{"message.type": messageType},
		},
		&config.Group{Name: featureName},
	}
}

// proxyOf returns the address of the proxy that onGroup has started.
func proxyOf(c *cluster.Cluster) string { return c.Nodes[len(c.Nodes)-1].ProxyAddr }

// memory is what processes hold, in bytes.
type memory struct {
	// live is the heap and the stacks after a garbage collection.
	live float64
	// resident is the anonymous memory, which also has the collector's reserve.
	resident float64
}

// collections is of how many garbage collections the least result counts. Pools lose their content only in the second
// one, and a node that is just saving its tables holds their text for a moment.
const collections = 8

var liveMemory = regexp.MustCompile(`(?m)^# (?:HeapAlloc|Stack) = (\d+)`)

func memoryOfAll(ctx context.Context, processes []*faults.Process) (sum memory) {
	for _, p := range processes {
		live := math.Inf(1)
		for range collections {
			live = min(live, liveMemoryOf(ctx, p))
		}
		sum.live += live
		sum.resident += must.Get(cluster.Memory(p.PID(), "RssAnon")) * (1 << 20)
	}
	return sum
}

func liveMemoryOf(ctx context.Context, p *faults.Process) (sum float64) {
	profile := must.Get(rig.Fetch(ctx, "http://"+p.Debug+"/debug/pprof/heap?gc=1&debug=1"))
	figures := liveMemory.FindAllStringSubmatch(profile, -1)
	must.Hold(len(figures) == 2, "the heap profile of %s lacks its statistics", p.Name)
	for _, figure := range figures {
		sum += must.Get(strconv.ParseFloat(figure[1], 64))
	}
	return sum
}

// saveHeaps saves the heap profiles of a group's processes, if profiles are asked for.
func (r *run) saveHeaps(ctx context.Context, c *cluster.Cluster, name string) {
	if r.profile == "" {
		return
	}
	must.Do(os.MkdirAll(r.profile, 0o755))
	s := &site{Cluster: c, run: r, scene: name}
	for _, p := range s.processes() {
		s.saveProfile(ctx, p, "heap", "heap")
	}
}
