package pauses

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig/rocketmq"
)

const nameServers = "mq-0:9876;mq-1:9876;mq-2:9876"

// startRocketMQ gives each machine a name server and a broker.
func (s *stage) startRocketMQ(ctx context.Context) {
	const firstPort = 10909
	flags := append([]string{"-Xmx512m"}, rocketmq.Quick...)
	for id, role := range roles {
		n := s.newNode(fmt.Sprint("mq-", id))
		nameServer := s.RocketMQ.NameServer(n.dir, 9876, flags)
		broker := s.RocketMQ.Broker(n.dir, filepath.Join(n.dir, "data"), firstPort, flags, "namesrvAddr="+nameServers,
			"brokerIP1="+n.IP, "brokerIP2="+n.IP, fmt.Sprint("brokerId=", id), "brokerRole="+role,
			"totalReplicas=3", "inSyncReplicas=2", "timerWheelEnable=false")
		n.programs = []program{
			{"namesrv", nameServer.Args, nameServer.Env, rocketmq.Ready},
			{"broker", broker.Args, broker.Env, rocketmq.Ready},
		}
		s.nodes = append(s.nodes, n)
	}
	for i := range 2 { // a broker registers at once only with the name servers that run
		for _, n := range s.nodes {
			n.startProgram(ctx, n.programs[i])
		}
	}
	for _, t := range topics {
		s.mqadmin("updateTopic -t %s -a +message.type=%s -r %d -w %[3]d", t.name, t.kind, t.queues)
	}
}

func (s *stage) mqadmin(format string, args ...any) {
	words := append(strings.Fields(fmt.Sprintf(format, args...)), "-n", nameServers, "-c", "tandem")
	output := string(must.Get(s.RocketMQ.Admin(s.Dir, rocketmq.Quick, words...).CombinedOutput()))
	must.Hold(strings.Contains(output, "success"), "mqadmin %v: %s", words, output)
}
