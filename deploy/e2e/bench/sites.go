package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"strings"
	"syscall"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/clients"
	"github.com/tandemlog/tandem/deploy/e2e/internal/light"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/rig/rocketmq"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/config"
)

const (
	queuesOfLoad = 8
	// namesInARound is how many loads with a # a site gets in one round, with live at the slave.
	namesInARound = 9

	// withSyncFlush ends the name of a server whose nodes have the setting syncFlush, which both systems spell alike.
	withSyncFlush, syncFlush = " with sync flush", "flushDiskType=SYNC_FLUSH"
	// lazyFlush is RocketMQ's default, which all other servers get.
	lazyFlush = "flushDiskType=ASYNC_FLUSH"
	// withKeyIndex ends the name of a server of Tandem's that has the setting keyIndex, which is RocketMQ's default.
	withKeyIndex, keyIndex = " with key index", "messageIndexEnable=true"
)

// site is a running server of RocketMQ's clients: a master that waits for one slave, and all that they need.
type site struct {
	endpoint, atSlave string
	nameServer        string  // of classic clients, where that is not the endpoint
	broker            string  // where classic clients send and pull
	log               string  // the folder of the master's log
	store             process // which maps that log
	processes         processes
	nodes             []siteNode
	unread            []span           // of the log, which settle discards
	filled            map[load]bool    // the fills that it has had
	runs              int              // of loads that need a name, so far
	pacedRuns         int              // of steady loads, so far
	cold              span             // the backlog of the load catchup
	coldRuns          int              // of that load, so far
	group             *cluster.Cluster // Tandem only
	account           light.Account    // of the light client; with -secure only
	link              *zoneLink        // between the nodes of a server in two zones
}

// siteNode is the master or the slave of a site.
type siteNode struct {
	dir       string // of its store
	processes processes
}

func newSite() *site { return &site{processes: processes{}, filled: map[load]bool{}} }

func (s *site) endpointOf(client javaClient) string {
	if client.name == clients.Classic {
		return cmp.Or(s.nameServer, s.endpoint)
	}
	return s.endpoint
}

// site returns this part's server of a name. With a Java client, RocketMQ is ready when that
// client can send.
func (v *revision) site(ctx context.Context, server string, client javaClient) *site {
	if server == toSlave {
		server = toBroker
	}
	return shared(&v.inPart, server+" of "+v.name, func() *site {
		switch server {
		case toRocketMQ, toRocketMQ + inZones, toRocketProxy:
			return v.startProxy(ctx, server, client)
		case toRocketMQ + withSyncFlush:
			return v.startProxy(ctx, server, client, syncFlush)
		case toBroker + withSyncFlush, toServices + withSyncFlush:
			return v.startTandem(ctx, strings.TrimSuffix(server, withSyncFlush), syncFlush)
		case toBroker + withKeyIndex, toServices + withKeyIndex:
			v.needs(keysPackage)
			return v.startTandem(ctx, strings.TrimSuffix(server, withKeyIndex), keyIndex)
		}
		return v.startTandem(ctx, server)
	})
}

// runName is the name of the topic and the group of the nth load that needs one on a site.
func runName(n int) string { return fmt.Sprint("run", n) }

// tables returns the topics and the groups that the loads of so many rounds need on a server.
func tables(rounds int) (topics []*config.Topic, groups []*config.Group) {
	topic := func(name, messageType string) *config.Topic {
		topics = append(topics, &config.Topic{
			Name: name, ReadQueues: queuesOfLoad, WriteQueues: queuesOfLoad,
			Attributes: map[string]string{"message.type": messageType},
		})
		return topics[len(topics)-1]
	}
	topic(sendTopic, "NORMAL")
	topic(backlogTopic, "NORMAL")
	topic(classicTopic, "NORMAL")
	topic(orderedTopic, "FIFO")
	for _, name := range append(coldTopics(), steadyTopic, fanTopic, crowdTopic) {
		topic(name, "NORMAL")
	}
	for n := range rounds * namesInARound {
		name := runName(n + 1)
		topic(name, "NORMAL")
		groups = append(groups, &config.Group{Name: name},
			&config.Group{Name: orderedTopic + "-" + name, ConsumeMessageOrderly: true})
	}
	for n := range rounds * len(steadyLoads) {
		name := pacedName(n + 1)
		t := topic(name, "NORMAL")
		t.ReadQueues, t.WriteQueues = pacedQueues, pacedQueues
		groups = append(groups, &config.Group{Name: name})
	}
	return topics, groups
}

// startTandem starts a server of Tandem's on a new folder, with further settings of the storages.
func (v *revision) startTandem(ctx context.Context, server string, settings ...string) *site {
	server, traceSetting, traced := strings.Cut(server, withTraces)
	server, hasZones := strings.CutSuffix(server, inZones)
	form, programs := cluster.Broker, []string{"broker"}
	if strings.HasPrefix(server, toServices) {
		form, programs = cluster.Services, []string{cluster.Proxy, cluster.Storage, cluster.ConfigSync}
	}
	lifetime, rounds := &v.inPart, v.rounds
	if server == toScratch {
		lifetime, rounds = &v.inRound, max(v.warmUp, mostWarmUps)
	}
	l := v.launcher(ctx, lifetime, programs...)
	l.Form, l.Common = form, []string{"shutdownTimeout=5m"} // a stop syncs the file of each new queue
	if traced {
		l.Common = append(l.Common, v.exportKeys(ctx, traceSetting)...)
	}
	v.protect(l, server)
	if v.secure {
		v.needs(rightsPackage)
		must.Do(l.Secure(secured))
	}
	if server == toWindowed {
		v.needs(dedupFile)
	}
	s, ofProxy := newSite(), v.configureProxy(l)
	usual := []string{lazyFlush, fmt.Sprint("mappedFileSizeCommitLog=", putFile)}
	s.group = l.UsualGroup(2, append(usual, settings...)...)
	if master := s.group.Nodes[0]; hasZones {
		s.link = startZoneLink(ctx, lifetime, master.HAAddr)
		master.Set(cluster.Storage, "haAdvertise="+s.link.addr)
	}
	must.Do(s.group.Launch(ctx))
	if server == toGuarded {
		must.Do(s.addAccount(ctx))
	}
	topics, groups := tables(rounds)
	for _, t := range topics {
		must.Get(s.group.Config.Topics().Create(ctx, t, nil))
	}
	for _, g := range groups {
		must.Get(s.group.Config.Groups().Create(ctx, g, nil))
	}
	if server == toWindowed {
		setWindow(ctx, s.group, "2m")
	}
	must.Do(s.group.AddProxy(ctx, s.group.Nodes[0], ofProxy...))
	s.describeGroup()
	if v.secure {
		s.admitClients(ctx)
		s.awaitRights(ctx)
	}
	return s
}

// describeGroup notes the addresses, the folders and the processes of a site of Tandem's.
func (s *site) describeGroup() {
	s.endpoint, s.atSlave = s.group.Nodes[0].ProxyAddr, s.group.Nodes[1].ProxyAddr
	s.broker, s.log, s.store = s.endpoint, s.group.Nodes[0].Dir+"/commitlog", service{s.group.Nodes[0].Storage()}
	for _, n := range s.group.Nodes {
		node := siteNode{n.Dir, processes{}}
		for _, p := range n.Processes() {
			node.processes[p.Name] = service{p}
		}
		s.nodes = append(s.nodes, node)
		maps.Copy(s.processes, node.processes)
	}
}

// configureProxy allows wide pulls and the admin tool, and returns the settings for a separate proxy. Brokers get
// theirs from l, which spares them a restart.
func (v *revision) configureProxy(l *cluster.Launcher) []string {
	if !v.has(classicPackage) {
		return nil
	}
	settings := []string{"classic.maxPullMessages=" + widePull, "classic.allowAdmin=true"}
	if l.Form != cluster.Broker {
		return settings
	}
	for _, setting := range settings {
		l.Common = append(l.Common, "proxy."+setting)
	}
	return nil
}

// startProxy starts RocketMQ with its proxy, and further settings of its brokers.
func (r *testbed) startProxy(ctx context.Context, server string, client javaClient, settings ...string) *site {
	must.Do(rocketmq.Installed())
	q := shared(&r.inRun, proxyVersion, func() *rocketmq.RocketMQ {
		return rocketmq.ResolveProxy(ctx, r.dir, proxyVersion)
	})
	settings = append(settings, "maxTransferCountOnMessageInMemory="+widePull, "enablePropertyFilter=true",
		"waitTimeMillsInTransactionQueue=15000")
	layout := rocketLayout{proxy: true, apart: server == toRocketProxy, zones: strings.HasSuffix(server, inZones)}
	s := r.startRocketMQ(ctx, q, rocketmq.Recommended, layout, settings...)
	s.awaitSend(ctx)
	if client != (javaClient{}) {
		j, first := r.java(ctx, client), load{client: client, topic: sendTopic, count: 1, command: send1.command}
		j.awaitSlave(ctx, func() error {
			_, err := first.run(ctx, j, s.endpointOf(client), "")
			return err
		})
	}
	return s
}

// settle lets a server finish what a load has left, such as indexes, compilations and writes to the disk, so that the
// next measurement does not pay for it.
func (s *site) settle(ctx context.Context) {
	const window, idleCores, mostWindows = 100 * time.Millisecond, 0.25, 30
	for range mostWindows {
		before, _ := s.processes.spent()
		backoff.Sleep(ctx, window)
		if after, _ := s.processes.spent(); after-before < idleCores*window.Seconds() {
			for _, unread := range s.unread {
				s.discard(unread)
			}
			s.unread = nil
			break
		}
	}
	syscall.Sync()
}

// writeTables gives a broker of RocketMQ the topics and groups before it starts.
func (r *testbed) writeTables(dir string) {
	topics, groups := tables(max(r.warmUp, mostWarmUps) + r.rounds)
	writeTable(dir, "topics.json", "topicConfigTable", len(topics), func(i int) string {
		t := topics[i]
		return fmt.Sprintf(`%q:{"topicName":%[1]q,"readQueueNums":%d,"writeQueueNums":%[2]d,"perm":6,`+
			`"attributes":{"message.type":%q}}`, t.GetName(), t.GetReadQueues(), t.GetAttributes()["message.type"])
	})
	writeTable(dir, "subscriptionGroup.json", "subscriptionGroupTable", len(groups), func(i int) string {
		return fmt.Sprintf(`%q:{"groupName":%[1]q,"consumeMessageOrderly":%t}`,
			groups[i].GetName(), groups[i].GetConsumeMessageOrderly())
	})
}
