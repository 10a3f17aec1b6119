package main

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rocketmq"
)

const nameServers = "mq-0:9876;mq-1:9876;mq-2:9876"

// startRocketMQ gives each machine a name server, and a broker with a proxy in its process.
func (s *stage) startRocketMQ(ctx context.Context) {
	const firstPort = 8081 - rocketmq.BrokerPorts
	flags := append([]string{"-Xmx512m"}, rocketmq.Quick...)
	for id, role := range roles {
		n := s.newNode(fmt.Sprint("mq-", id))
		nameServer := s.RocketMQ.NameServer(n.dir, 9876, flags)
		broker := s.RocketMQ.Proxy(n.dir, filepath.Join(n.dir, "data"), firstPort, nameServers, flags,
			"brokerIP1="+n.IP, "brokerIP2="+n.IP, fmt.Sprint("brokerId=", id), "brokerRole="+role,
			"totalReplicas=3", "inSyncReplicas=2", "timerWheelEnable=false")
		n.programs = []program{
			{"namesrv", nameServer.Args, nameServer.Env, rocketmq.Ready},
			{"broker", broker.Args, broker.Env, rocketmq.ProxyReady},
		}
		s.nodes = append(s.nodes, n)
	}
	for i := range 2 { // a broker registers at once only with the name servers that run
		for _, n := range s.nodes {
			n.startProgram(ctx, n.programs[i])
		}
	}
	lines := []string{"updateTopic -t normal -a +message.type=NORMAL", "updateTopic -t fifo -a +message.type=FIFO"}
	for _, g := range groupsOf(grpcJava) { // classic clients create their groups
		lines = append(lines, fmt.Sprintf("updateSubGroup -g %s -o %v", g.Name, g.Ordered))
	}
	for _, line := range lines {
		words := append(strings.Fields(line), "-n", nameServers, "-c", "tandem")
		output := string(must.Get(s.RocketMQ.Admin(s.Dir, flags, words...).CombinedOutput()))
		must.Hold(strings.Contains(output, "success"), "mqadmin %s: %s", line, output)
	}
}
