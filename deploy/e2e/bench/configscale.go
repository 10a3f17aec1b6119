package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/rig/faults"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/testkit/tcplink"
)

const (
	configSlaves = 8
	// Of each topic that the scale is named by there are so many others: a fifth of a group, ten offsets.
	topicsAGroup, queuesATopic = 5, 10
)

// scale is a group of nine nodes with large tables.
type scale struct {
	*cluster.Launcher
	topics int
	nodes  []*configNode // the master first
	link   *faults.Link  // from the first slave to the master
}

// atScale measures a master with so many topics and eight slaves, and so many changes, one a second.
func atScale(topics, changes int) measurement {
	return func(ctx context.Context, v *revision, _ string) figures {
		s, out := &scale{Launcher: v.launcher(ctx, &v.inProbe, cluster.ConfigSync), topics: topics}, figures{}
		s.open(ctx, out)
		s.messages(ctx, out)
		s.change(ctx, changes, out)
		s.idle(ctx, out)
		s.memory(out)
		return out
	}
}

// open starts the master on RocketMQ's files, and all slaves at once on nothing.
func (s *scale) open(ctx context.Context, out figures) {
	master := s.Addr()
	s.link = must.Get(s.Link(master))
	s.write(filepath.Join(s.Dir, "master", "config"))
	s.nodes = []*configNode{startConfigNode(s.Launcher, "master", master, "brokerRole=ASYNC_MASTER")}
	s.nodes[0].await(ctx, "opening", (*configsyncv1.StatusResponse).GetOpen)
	for id, peer := 1, s.link.Addr(); id <= configSlaves; id, peer = id+1, master {
		addr := s.Addr()
		s.nodes = append(s.nodes, startConfigNode(s.Launcher, fmt.Sprint("slave", id), addr,
			"brokerRole=SLAVE", fmt.Sprint("brokerId=", id), "peers="+addr+","+peer))
	}
	began := time.Now()
	s.synced(ctx)
	out["first sync s"] = time.Since(began).Seconds()
}

// write makes the files of the tables.
func (s *scale) write(dir string) {
	topics := func(i int) string {
		return fmt.Sprintf(`%q:{"order":false,"perm":6,"readQueueNums":8,"topicFilterType":"SINGLE_TAG","topicName":%[1]q,"topicSysFlag":0,"writeQueueNums":8}`, topicName(i))
	}
	groups := func(i int) string { return fmt.Sprintf(`%q:{"groupName":%[1]q,"retryMaxTimes":16}`, groupName(i)) }
	offsets := func(i int) string {
		queues := make([]string, queuesATopic)
		for q := range queues {
			queues[q] = fmt.Sprintf("%d:%d", q, 1_000_000+i)
		}
		return fmt.Sprintf(`"%s@%s":{%s}`, topicName(i), groupName(i%(s.topics/topicsAGroup)), strings.Join(queues, ","))
	}
	writeTable(dir, "topics.json", "topicConfigTable", s.topics, topics)
	writeTable(dir, "subscriptionGroup.json", "subscriptionGroupTable", s.topics/topicsAGroup, groups)
	writeTable(dir, "consumerOffset.json", "offsetTable", s.topics, offsets)
	writeTable(dir, "delayOffset.json", "offsetTable", 18, func(i int) string { return fmt.Sprintf("%d:%d", i+1, i) })
}

func topicName(i int) string { return fmt.Sprintf("some-topic-name-%07d", i) }
func groupName(i int) string { return fmt.Sprintf("some-group-name-%07d", i) }

func writeTable(dir, name, field string, count int, entry func(int) string) {
	entries := make([]string, count)
	for i := range entries {
		entries[i] = entry(i)
	}
	const form = `{"dataVersion":{"counter":%d,"stateVersion":0,"timestamp":1700000000000},%q:{%s}}`
	must.Do(os.MkdirAll(dir, 0o755))
	must.Do(os.WriteFile(filepath.Join(dir, name), fmt.Appendf(nil, form, count, field, strings.Join(entries, ",")), 0o600))
}

// synced waits until all have the master's tables.
func (s *scale) synced(ctx context.Context) {
	for _, n := range s.nodes[1:] {
		n.await(ctx, "all tables", func(st *configsyncv1.StatusResponse) bool {
			m, err := s.nodes[0].status(ctx)
			if err != nil || m.GetUnsavedCommits() > 0 {
				return false
			}
			return slices.EqualFunc(m.GetKinds(), st.GetKinds(), func(a, b *configsyncv1.KindStatus) bool {
				return b.GetState() == configsyncv1.SyncState_SYNC_STATE_IN_SYNC && proto.Equal(a.GetVersion(), b.GetVersion())
			})
		})
	}
}

// caller may ask any node.
func caller() *configsyncv1.Caller {
	return &configsyncv1.Caller{Cluster: "DefaultCluster", BrokerName: "broker-a", NodeId: 99, AnyRole: true}
}

// messages finds the largest message of the transfers of all tables.
func (s *scale) messages(ctx context.Context, out figures) {
	largest, client := 0, configsyncv1.NewConfigSyncServiceClient(s.nodes[0].conn)
	for k := configsyncv1.Kind_KIND_TOPICS; k <= configsyncv1.Kind_KIND_SUBSCRIPTION_GROUPS; k++ {
		stream := must.Get(client.Fetch(ctx, &configsyncv1.FetchRequest{Caller: caller(), Kind: k}))
		for resp, err := stream.Recv(); !errors.Is(err, io.EOF); resp, err = stream.Recv() {
			largest = max(largest, proto.Size(must.Get(resp, err)))
		}
	}
	out["largest message MiB"] = float64(largest) / (1 << 20)
}

// seen is a table's version on a slave, at the time at which the slave reported it.
type seen struct {
	slave   int
	kind    configsyncv1.Kind
	counter int64
	at      time.Time
	err     error
}

// change makes one change a second and measures until each slave reports it, which includes the time of that report.
func (s *scale) change(ctx context.Context, changes int, out figures) {
	ctx, cancel := context.WithCancel(ctx)
	var watchers sync.WaitGroup
	defer watchers.Wait()
	defer cancel()
	reports := make(chan seen, 1024)
	kinds := []configsyncv1.Kind{
		configsyncv1.Kind_KIND_TOPICS, configsyncv1.Kind_KIND_SUBSCRIPTION_GROUPS, configsyncv1.Kind_KIND_CONSUMER_OFFSETS,
	}
	for i, n := range s.nodes[1:] {
		for _, k := range kinds {
			have := must.Get(n.status(ctx)).GetKinds()[k-1].GetVersion()
			stream := must.Get(configsyncv1.NewConfigSyncServiceClient(n.conn).
				Watch(ctx, &configsyncv1.WatchRequest{Caller: caller(), Kind: k, Have: have}))
			watchers.Go(func() { watchTable(ctx, stream, i, k, reports) })
		}
	}
	var took []time.Duration
	first := time.Now()
	for i := range changes {
		must.Sleep(ctx, time.Until(first.Add(time.Duration(i+1)*time.Second)))
		k, began := kinds[i%len(kinds)], time.Now()
		for _, at := range awaitAll(ctx, reports, k, s.one(ctx, k, i)) {
			took = append(took, at.Sub(began))
		}
	}
	slices.Sort(took)
	at := func(p float64) float64 { return float64(took[int(p*float64(len(took)-1))].Microseconds()) / 1e3 }
	out["change p50 ms"], out["change p99 ms"], out["change max ms"] = at(0.50), at(0.99), at(1)
	s.synced(ctx)
}

// watchTable passes on the versions that a slave reports of one of its tables.
func watchTable(
	ctx context.Context, stream configsyncv1.ConfigSyncService_WatchClient, slave int, k configsyncv1.Kind, to chan<- seen,
) {
	for err := error(nil); err == nil; {
		var resp *configsyncv1.WatchResponse
		if resp, err = stream.Recv(); err == nil && resp.GetHeader() == nil {
			continue
		}
		select {
		case to <- seen{slave, k, resp.GetHeader().GetVersion().GetDataVersion().GetCounter(), time.Now(), err}:
		case <-ctx.Done():
		}
	}
}

// awaitAll returns when all slaves have reported a version.
func awaitAll(ctx context.Context, reports <-chan seen, k configsyncv1.Kind, counter int64) map[int]time.Time {
	ctx, cancel := context.WithTimeout(ctx, cluster.Patience)
	defer cancel()
	arrived := map[int]time.Time{}
	for len(arrived) < configSlaves {
		select {
		case x := <-reports:
			must.Do(x.err)
			if _, there := arrived[x.slave]; !there && x.kind == k && x.counter >= counter {
				arrived[x.slave] = x.at
			}
		case <-ctx.Done():
			must.Fail("version %d of %v is on %d slaves: %w", counter, k, len(arrived), ctx.Err())
		}
	}
	return arrived
}

// one makes a change of a kind and returns the version that it made.
func (s *scale) one(ctx context.Context, k configsyncv1.Kind, i int) int64 {
	conn := s.nodes[0].conn
	switch k {
	case configsyncv1.Kind_KIND_TOPICS:
		req := &configsyncv1.CreateTopicRequest{Topic: &configsyncv1.Topic{Name: fmt.Sprint("new-topic-", i)}}
		return must.Get(configsyncv1.NewTopicServiceClient(conn).CreateTopic(ctx, req)).GetTableVersion().GetCounter()
	case configsyncv1.Kind_KIND_SUBSCRIPTION_GROUPS:
		group := &configsyncv1.SubscriptionGroup{Name: fmt.Sprint("new-group-", i)}
		return must.Get(configsyncv1.NewSubscriptionGroupServiceClient(conn).
			CreateSubscriptionGroup(ctx, &configsyncv1.CreateSubscriptionGroupRequest{Group: group})).
			GetTableVersion().GetCounter()
	default:
		before := must.Get(s.nodes[0].status(ctx))
		// Not durable, as consumers commit: the time until it is saved counts.
		must.Get(configsyncv1.NewOffsetServiceClient(conn).Commit(ctx, &configsyncv1.CommitRequest{
			Offset: &configsyncv1.ConsumerOffset{Topic: topicName(i), Group: groupName(i % (s.topics / topicsAGroup)), Offset: 2_000_000},
		}))
		return before.GetKinds()[k-1].GetVersion().GetDataVersion().GetCounter() + 1
	}
}

// idle measures rounds without change.
func (s *scale) idle(ctx context.Context, out figures) {
	const rounds = 10
	admin := configsyncv1.NewConfigAdminServiceClient(s.nodes[1].conn)
	must.Get(admin.Sync(ctx, &configsyncv1.SyncRequest{}))
	carried := func() int64 { return s.link.Delivered(tcplink.Up).Load() + s.link.Delivered(tcplink.Down).Load() }
	before := carried()
	for range rounds {
		must.Get(admin.Sync(ctx, &configsyncv1.SyncRequest{}))
	}
	out["idle round B"] = float64(carried()-before) / rounds
}

// memory is what the system counts as the processes' own; of slaves the largest.
func (s *scale) memory(out figures) {
	for i, n := range s.nodes {
		now, most := must.Get(cluster.Memory(n.PID(), "VmRSS")), must.Get(cluster.Memory(n.PID(), "VmHWM"))
		who := "slave"
		if i == 0 {
			who = "master"
		}
		out[who+" MiB"], out[who+" most MiB"] = max(out[who+" MiB"], now), max(out[who+" most MiB"], most)
		out[who+" most B an entry"] = out[who+" most MiB"] * (1 << 20) / float64(s.entries())
	}
}

// entries are those of all tables.
func (s *scale) entries() int { return s.topics + s.topics/topicsAGroup + s.topics*queuesATopic }
