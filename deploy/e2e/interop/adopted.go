package interop

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	configclient "github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/spawn"
)

// adopted is the story of scenario adopt: a RocketMQ slave that knows a name server and nothing else finds a Tandem master.
type adopted struct {
	*stage
	nameServer string
	names      *spawn.Process
	tandem     *node
	config     *configNode
	slave      *broker
	left       []string // messages behind the committed offsets, as RocketMQ should show them
}

// Messages of each of so many queues; of these the group has taken so many.
const (
	adoptedQueues = 4
	adoptedPuts   = 400
	adoptedTaken  = 150
	// adoptedGroup is the group of peer/Client.java.
	adoptedGroup = "interop-consumer"
)

func adopt(ctx context.Context, s *stage, version string) string {
	a := &adopted{stage: s}
	steps(ctx, a.lead, a.fill, a.adopt, a.end)
	return a.promote(ctx)
}

// lead starts a name server, and a Tandem storage and config sync service as master, on a folder of a 5.5.0 broker.
func (a *adopted) lead(ctx context.Context) {
	a.names, a.nameServer = a.stage.nameServer(ctx, a.q)
	store := a.unpack(ctx, "offsets-of-5.5")
	a.tandem, a.config = a.pair(ctx, store, a.nameServer)
}

// These settings let RocketMQ's slaves on this machine copy a storage's log.
const legacySlaves, legacyPeers = "ha.legacySlaves=true", "ha.legacyPeers=127.0.0.1"

// pair starts a storage and a config sync service as master on a folder, which register at a name server.
func (s *stage) pair(ctx context.Context, store, nameServer string) (*node, *configNode) {
	n := s.writable(ctx, store, "brokerRole=ASYNC_MASTER", "brokerClusterName=tandem", legacySlaves, legacyPeers)
	port := must.Get(s.ports.Take(3)) // RocketMQ also dials two below the port that it is given
	remoting := spawn.Loopback(port + 2)
	c := s.configsync(n, "brokerClusterName=tandem", "remoting.legacyPeers=127.0.0.1",
		"remoting.listen="+remoting, "remoting.haServerAddr="+n.at.HAAddr, "remoting.nameServers="+nameServer)
	c.remoting = remoting
	c.leads(ctx)
	return n, c
}

// fill makes a topic, a group and messages, of which the group has taken some.
func (a *adopted) fill(ctx context.Context) {
	topic := &configclient.Topic{Name: newTopic, ReadQueues: adoptedQueues, WriteQueues: adoptedQueues}
	must.Get(a.config.Topics().Create(ctx, topic, nil))
	group := &configclient.Group{Name: adoptedGroup, RetryMaxTimes: new(int32(7))}
	must.Get(a.config.Groups().Create(ctx, group, nil))
	all := a.tandem.fill(ctx, newTopic, adoptedQueues, adoptedPuts)
	a.left = all[adoptedQueues*adoptedTaken:]
	for queue := range int32(adoptedQueues) {
		taken := &configclient.Offset{Group: adoptedGroup, Topic: newTopic, QueueId: queue, Offset: adoptedTaken}
		must.Get(a.config.Offsets().Commit(ctx, taken, true))
	}
	must.Get(a.config.Offsets().CommitDelay(ctx, []*configclient.DelayOffset{{Level: 1}}))
	a.say("a Tandem pair leads and is registered; its topic has %d messages, its group has taken %d", adoptedQueues*adoptedPuts, adoptedQueues*adoptedTaken)
}

// adopt starts a RocketMQ slave that knows the name server alone, and waits until it has all.
func (a *adopted) adopt(ctx context.Context) {
	a.slave = a.broker(ctx, a.q, "slave", filepath.Join(a.dir, "slave", "store"), "brokerId=1", "brokerRole=SLAVE", "namesrvAddr="+a.nameServer)
	a.inSync(ctx, a.tandem)
	a.say("a RocketMQ %s slave found it by the name server and has its log", a.q.Version)
	var but []string
	if strings.HasPrefix(a.q.Version, "4.") {
		but = newFields
	}
	all := sameTables(ctx, "the slave's tables being Tandem's", a.tandem.at.Dir, a.slave.store, but)
	a.say("and its four tables: %s", all.count())
}

// end stops all.
func (a *adopted) end(ctx context.Context) {
	stop(ctx, a.slave, a.config, a.tandem, a.names)
	all := sameStores(a.tandem.at.Dir, a.slave.store)
	a.say("both stopped, the slave's files are Tandem's: %v", all)
}

// promote starts a broker as master on the slave's folder: the group goes on where it was.
func (a *adopted) promote(ctx context.Context) string {
	j := a.jury(ctx, a.q)
	j.master(ctx, "promoted", a.slave.store)
	j.delivers(ctx, a.left, newTopic)
	return fmt.Sprintf("a RocketMQ %s slave that knew a name server alone has log and tables of a Tandem pair; "+
		"a broker on its folder serves RocketMQ's consumer the %d messages behind the committed offsets, each once",
		a.q.Version, len(a.left))
}
