package archive

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/steady"
	"github.com/tandemlog/tandem/deploy/e2e/internal/wait"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/rig/rocketmq"
)

const rocketMQVersion = "5.3.3"

var smallJVM = slices.Clip(append([]string{"-Xms128m", "-Xmx512m", "-XX:MaxDirectMemorySize=512m"}, rocketmq.Quick...))

// newGroups read the restored folder at RocketMQ.
var newGroups = []judge.ConsumerGroup{groupOf("new", "normal"), groupOf("new", "fifo")}

// peer is RocketMQ on a restored folder. Each of its steps works beside the scene, and the next one waits for it.
type peer struct {
	*loss
	resolved chan error
	servers  *rocketmq.Servers
	reader   *steady.Load
}

func (s *loss) resolvePeer(ctx context.Context) *peer {
	p := &peer{loss: s, resolved: make(chan error, 1)}
	resolve := func() { p.servers = rocketmq.Resolve(ctx, s.Root, rocketMQVersion).Servers(s.Root) }
	go func() { p.resolved <- must.Try(resolve) }()
	return p
}

func (p *peer) startNameServer(ctx context.Context) {
	must.Do(<-p.resolved)
	p.Cleanup(p.servers.Close)
	p.servers.StartNameServer(ctx, smallJVM)
}

// startBroker restores the archive, and starts a broker on that folder.
func (p *peer) startBroker(ctx context.Context) {
	p.restore(ctx, "rocketmq/store")
	p.servers.StartBroker(ctx, "rocketmq", smallJVM, fileSize, "maxMessageSize=262144", "timerWheelEnable=false",
		"maxHashSlotNum=5000", "maxIndexNum=100000", "diskMaxUsedSpaceRatio=95")
}

func (p *peer) startReader(ctx context.Context) {
	p.servers.Await(ctx)
	p.Say("RocketMQ %s runs on the restored folder", rocketMQVersion)
	p.reader = steady.NewLoad(p.home, "rocketmq")
	p.reader.Start(ctx, classicClient, p.programs[classicClient], p.servers.NameServer, newGroups...)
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
	p.servers.Close()
	p.Check("served by RocketMQ from the restored folder", total-len(due), fmt.Sprint(total), total > 0 && err == nil)
}
