package main

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"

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

func adopt(ctx context.Context, s *stage, version string) (string, error) {
	a := &adopted{stage: s}
	if err := steps(ctx, a.lead, a.fill, a.adopt, a.end); err != nil {
		return "", err
	}
	return a.promote(ctx)
}

// lead starts a name server, and a Tandem storage and config sync service as master, on a folder of a 5.5.0 broker.
func (a *adopted) lead(ctx context.Context) (err error) {
	if a.names, a.nameServer, err = a.stage.nameServer(ctx, a.q); err != nil {
		return err
	}
	store, err := a.unpack("offsets-of-5.5")
	if err != nil {
		return err
	}
	a.tandem, a.config, err = a.pair(ctx, store, a.nameServer)
	return err
}

// pair starts a storage and a config sync service as master on a folder, which register at a name server.
func (s *stage) pair(ctx context.Context, store, nameServer string) (*node, *configNode, error) {
	n, err := s.writable(ctx, store, "brokerRole=ASYNC_MASTER", "brokerClusterName=tandem", "ha.legacySlaves=true")
	if err != nil {
		return nil, nil, err
	}
	port, err := s.ports.Take(3) // RocketMQ also dials two below the port that it is given
	if err != nil {
		return nil, nil, err
	}
	remoting := spawn.Loopback(port + 2)
	c, err := s.configsync(n, "brokerClusterName=tandem",
		"remoting.listen="+remoting, "remoting.haServerAddr="+n.at.HAAddr, "remoting.nameServers="+nameServer)
	if err != nil {
		return nil, nil, err
	}
	c.remoting = remoting
	return n, c, c.leads(ctx)
}

// fill makes a topic, a group and messages, of which the group has taken some.
func (a *adopted) fill(ctx context.Context) error {
	topic := &configclient.Topic{Name: newTopic, ReadQueues: adoptedQueues, WriteQueues: adoptedQueues}
	if _, err := a.config.Topics().Create(ctx, topic, nil); err != nil {
		return err
	}
	group := &configclient.Group{Name: adoptedGroup, RetryMaxTimes: new(int32(7))}
	if _, err := a.config.Groups().Create(ctx, group, nil); err != nil {
		return err
	}
	all, err := a.tandem.fill(ctx, newTopic, adoptedQueues, adoptedPuts)
	if err != nil {
		return err
	}
	a.left = all[adoptedQueues*adoptedTaken:]
	for queue := range int32(adoptedQueues) {
		taken := &configclient.Offset{Group: adoptedGroup, Topic: newTopic, QueueId: queue, Offset: adoptedTaken}
		if _, err := a.config.Offsets().Commit(ctx, taken, true); err != nil {
			return err
		}
	}
	_, err = a.config.Offsets().CommitDelay(ctx, []*configclient.DelayOffset{{Level: 1}})
	a.say("a Tandem pair leads and is registered; its topic has %d messages, its group has taken %d", adoptedQueues*adoptedPuts, adoptedQueues*adoptedTaken)
	return err
}

// adopt starts a RocketMQ slave that knows the name server alone, and waits until it has all.
func (a *adopted) adopt(ctx context.Context) (err error) {
	a.slave, err = a.broker(ctx, a.q, "slave", filepath.Join(a.dir, "slave", "store"), "brokerId=1", "brokerRole=SLAVE", "namesrvAddr="+a.nameServer)
	if err != nil {
		return err
	}
	if err := a.inSync(ctx, a.tandem); err != nil {
		return err
	}
	a.say("a RocketMQ %s slave found it by the name server and has its log", a.q.Version)
	var but []string
	if strings.HasPrefix(a.q.Version, "4.") {
		but = newFields
	}
	all, err := sameTables(ctx, "the slave's tables being Tandem's", a.tandem.at.Dir, a.slave.store, but)
	if err != nil {
		return err
	}
	a.say("and its four tables: %s", all.count())
	return nil
}

// end stops all.
func (a *adopted) end(ctx context.Context) error {
	if err := steps(ctx, a.slave.Stop, a.config.Stop, a.tandem.Stop, a.names.Stop); err != nil {
		return err
	}
	all, err := sameStores(a.tandem.at.Dir, a.slave.store)
	if err != nil {
		return err
	}
	a.say("both stopped, the slave's files are Tandem's: %v", all)
	return nil
}

// promote starts a broker as master on the slave's folder: the group goes on where it was.
func (a *adopted) promote(ctx context.Context) (string, error) {
	j, err := a.judge(ctx, a.q)
	if err != nil {
		return "", err
	}
	if _, err := j.master(ctx, "promoted", a.slave.store); err != nil {
		return "", err
	}
	if err := j.delivers(ctx, a.left, newTopic); err != nil {
		return "", fmt.Errorf("RocketMQ %s's consumer, on the slave's folder: %w", a.q.Version, err)
	}
	return fmt.Sprintf("a RocketMQ %s slave that knew a name server alone has log and tables of a Tandem pair; "+
		"a broker on its folder serves RocketMQ's consumer the %d messages behind the committed offsets, each once",
		a.q.Version, len(a.left)), nil
}
