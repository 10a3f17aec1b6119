package main

import (
	"context"
	"fmt"
	"syscall"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig/faults"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
)

const (
	idleID            = "idle"
	fewIdle, manyIdle = 8, 100_000
	idleInATopic      = 1000
	putsBesideIdle    = 2 * time.Second
)

func idleProbe(queues int, server string) string {
	return fmt.Sprintf("%d idle queues, %s", queues, server)
}

func idleProbes() (all []probe) {
	for _, server := range []string{toServices, toBroker} {
		for _, queues := range []int{fewIdle, manyIdle} {
			all = append(all, probe{idleProbe(queues, server), besideIdle(queues, server), idleQueues})
		}
	}
	return all
}

func idleRows() (all []row) {
	for _, server := range []string{toServices, toBroker} {
		few, many := idleProbe(fewIdle, server), idleProbe(manyIdle, server)
		all = append(all, compare(idleID, many, few, p50, 1.2), compare(idleID, many, few, p99, 0),
			compare(idleID, many, few, perSecond, 1/1.2), row{id: idleID, of: figure{many, untilReady}, goal: 5})
	}
	return all
}

// besideIdle measures the load live, puts, and a start after kill -9, on a group with so many queues that have one
// message each. The group runs only meanwhile, so that what it does when idle does not slow down the one beside it.
func besideIdle(queues int, server string) measurement {
	return func(ctx context.Context, v *revision, name string) figures {
		v.java(ctx, live.client) // it may be absent: before minutes are spent on queues
		s := shared(&v.inPart, name+" of "+v.name, func() *site {
			s := v.startTandem(ctx, server)
			s.addIdle(ctx, queues)
			must.Do(s.group.Stop())
			return s
		})
		syscall.Sync() // what the measurement before has left is not written during this one
		v.inProbe.atEnd(s.group.Stop)
		s.resume(ctx)
		got := live.watch(ctx, v, name, s, s.endpoint)
		command := "put acks=1 addr=" + s.group.Addrs[0]
		puts := v.call(ctx, name+", puts", s.processes, command, calls{byCall, 64, bodySize, putsBesideIdle})
		faults.Kill(s.group.Nodes[0].Processes()...)
		got[perSecond], got[untilReady] = puts[perSecond], s.resume(ctx).Seconds()
		return got
	}
}

// addIdle makes queues, and puts a message into each.
func (s *site) addIdle(ctx context.Context, queues int) {
	each := min(queues, idleInATopic)
	for i := range queues / each {
		t := &config.Topic{Name: fmt.Sprint("idle", i), ReadQueues: int32(each), WriteQueues: int32(each)}
		must.Get(s.group.Config.Topics().Create(ctx, t, nil))
		putAll(ctx, s.group.Client, each, func(q int) *client.Message {
			return &client.Message{Topic: t.GetName(), QueueId: new(int32(q)), Body: []byte("idle")}
		})
	}
}

// resume starts what does not run and waits for the group. It returns the time until the master accepted writes.
func (s *site) resume(ctx context.Context) time.Duration {
	began := time.Now()
	must.Do(s.group.Heal())
	must.Get(s.group.Master(ctx, "a master", (*client.NodeStatus).GetOpen))
	took := time.Since(began)
	must.Get(s.group.Ready(ctx))
	return took
}
