package main

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/rig/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/internal/rig/rocketmq"
	"github.com/tandemlog/tandem/deploy/e2e/internal/steady"
	"github.com/tandemlog/tandem/deploy/e2e/internal/wait"
	"github.com/tandemlog/tandem/pkg/spawn"
)

const rocketMQVersion, loopback = "5.3.3", "bindAddress=127.0.0.1"

var smallJVM = slices.Clip(append([]string{"-Xms128m", "-Xmx512m", "-XX:MaxDirectMemorySize=512m"}, rocketmq.Quick...))

// newGroups read the restored folder at RocketMQ.
var newGroups = []judge.ConsumerGroup{groupOf("new", "normal"), groupOf("new", "fifo")}

// peer is RocketMQ on a restored folder. Each of its steps works beside the scene, and the next one waits for it.
type peer struct {
	*loss
	resolved      chan error
	q             *rocketmq.RocketMQ
	port          int // of the name server
	names, broker *spawn.Process
	reader        *steady.Load
}

func (s *loss) resolvePeer(ctx context.Context) *peer {
	p := &peer{loss: s, resolved: make(chan error, 1), port: must.Get(s.ports.Take(1))}
	go func() { p.resolved <- must.Try(func() { p.q = rocketmq.Resolve(ctx, s.Root, rocketMQVersion) }) }()
	return p
}

func (p *peer) startNameServer() {
	must.Do(<-p.resolved)
	p.names = p.start("namesrv", p.q.NameServer(filepath.Join(p.Root, "namesrv"), p.port, smallJVM, loopback))
}

func awaitReady(ctx context.Context, p *spawn.Process) {
	ctx, cancel := context.WithTimeout(ctx, cluster.Patience)
	defer cancel()
	must.Do(p.Printed(ctx, rocketmq.Ready))
}

func (p *peer) startBroker(ctx context.Context, store string) {
	awaitReady(ctx, p.names)
	p.broker = p.start("rocketmq", p.q.Broker(filepath.Join(p.Root, "broker"), store,
		must.Get(p.ports.Take(rocketmq.BrokerPorts)), smallJVM, "namesrvAddr="+spawn.Loopback(p.port), fileSize,
		"maxMessageSize=262144", "timerWheelEnable=false", "maxHashSlotNum=5000", "maxIndexNum=100000",
		"diskMaxUsedSpaceRatio=95"))
}

func (p *peer) startReader(ctx context.Context) {
	awaitReady(ctx, p.broker)
	p.Say("RocketMQ %s runs on the restored folder", rocketMQVersion)
	p.reader = steady.NewLoad(p.home, "rocketmq")
	p.reader.Start(ctx, classicClient, p.programs[classicClient], spawn.Loopback(p.port), newGroups...)
}

// check demands that new groups get each message that Tandem has served from the same restore. Delayed messages and
// transactions may have been waiting, so they are left out.
func (p *peer) check(ctx context.Context, all map[message]int) {
	for _, e := range p.before.Events {
		if m := e.Message; e.What == "sent" && all[m] > 0 && kindOf(m) == "good" && m.Topic() != "tx" {
			p.reader.Add(e)
		}
	}
	var due []judge.Finding
	total, limit := len(p.reader.Sent), wait.Limit{Patience: cluster.Patience, Pause: 200 * time.Millisecond}
	err := limit.Until(ctx, "the messages at RocketMQ's consumer", func() bool {
		p.retryStarts(ctx, p.reader)
		p.reader.Read()
		due = p.reader.Unconsumed(time.Now(), newGroups...)
		return len(due) == 0
	})
	p.reader.Stop()
	kill(p.broker, p.names)
	p.Check("served by RocketMQ from the restored folder", total-len(due), fmt.Sprint(total), total > 0 && err == nil)
}
