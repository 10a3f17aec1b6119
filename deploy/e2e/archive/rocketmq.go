package main

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/wait"
	"github.com/tandemlog/tandem/deploy/e2e/rocketmq"
	"github.com/tandemlog/tandem/pkg/spawn"
)

const rocketMQVersion = "5.3.3"

var smallJVM = slices.Clip(append([]string{"-Xms128m", "-Xmx512m", "-XX:MaxDirectMemorySize=512m"}, rocketmq.Quick...))

// serveByRocketMQ starts RocketMQ on the restored folder in dir. A new group must get each message that Tandem has
// served from the same restore. Delayed messages and transactions may have been waiting, so they are left out.
func (s *loss) serveByRocketMQ(ctx context.Context, q *rocketmq.RocketMQ, dir string, all map[message]bool) {
	ctx, cancel := context.WithTimeout(ctx, 2*cluster.Patience)
	defer cancel()
	port := must.Get(s.ports.Take(1))
	names := s.start("namesrv", q.NameServer(filepath.Join(dir, "namesrv"), port, smallJVM, "bindAddress=127.0.0.1"))
	must.Do(names.Printed(ctx, rocketmq.Ready))
	broker := s.start("rocketmq", q.Broker(filepath.Join(dir, "broker"), filepath.Join(dir, "store"),
		must.Get(s.ports.Take(rocketmq.BrokerPorts)), smallJVM, "namesrvAddr="+spawn.Loopback(port), fileSize,
		"maxMessageSize=262144", "timerWheelEnable=false", "maxHashSlotNum=5000", "maxIndexNum=100000",
		"diskMaxUsedSpaceRatio=95"))
	must.Do(broker.Printed(ctx, rocketmq.Ready))
	s.Say("RocketMQ %s runs on the restored folder", rocketMQVersion)
	reader := s.startApp(ctx, classicClient, spawn.Loopback(port), atRocketMQ, "new-normal:normal:*", "new-fifo:fifo:*")
	defer func() { kill(reader.Process, broker, names) }()
	var due []delivery
	for m := range s.read(before).sent {
		if all[m] && m.kind() == "good" && m.topic() != "tx" {
			due = append(due, delivery{"new-" + m.topic(), m})
		}
	}
	total, limit := len(due), wait.Limit{Patience: cluster.Patience, Pause: 200 * time.Millisecond}
	_ = limit.Until(ctx, "the messages at RocketMQ's consumer", func() bool { // the check has the result
		s.retryStart(&reader)
		consumed := s.read(atRocketMQ).consumed
		due = slices.DeleteFunc(due, func(d delivery) bool { return consumed[d] })
		return len(due) == 0
	})
	s.Check("served by RocketMQ from the restored folder", total-len(due), fmt.Sprint(total), total > 0 && len(due) == 0)
}
