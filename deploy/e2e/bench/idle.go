package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/faults"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/testkit/worker"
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
	return func(ctx context.Context, v *revision, name string) (_ map[string]float64, err error) {
		if err := v.startJava(ctx, live.client); err != nil {
			return nil, err
		}
		s := v.sites[name]
		if s == nil {
			s = newSite()
			if err := s.startTandem(ctx, v, server, v.onDisk()); err != nil {
				return nil, err
			}
			if err := errors.Join(s.addIdle(ctx, queues), s.group.Stop()); err != nil {
				return nil, err
			}
			v.sites[name] = s
		}
		syscall.Sync() // what the measurement before has left is not written during this one
		defer func() { err = errors.Join(err, s.group.Stop()) }()
		if _, err := s.resume(ctx); err != nil {
			return nil, err
		}
		return s.measureIdle(ctx, v, name)
	}
}

func (s *site) measureIdle(ctx context.Context, v *revision, name string) (map[string]float64, error) {
	got, err := live.watch(ctx, v, name, s, s.endpoint)
	if err != nil {
		return nil, err
	}
	putter, err := v.load(ctx)
	if err != nil {
		return nil, err
	}
	puts, err := v.watchedFor(putsBesideIdle, name+", puts", s.processes, func() (worker.Answer, error) {
		c := calls{plain: "yes", under: 64, body: bodySize, time: putsBesideIdle}
		return putter.Do("put addr=%s acks=1 %v", s.group.Addrs[0], c)
	})
	if err != nil {
		return nil, err
	}
	faults.Kill(s.group.Nodes[0].Processes()...)
	took, err := s.resume(ctx)
	got[perSecond], got[untilReady] = puts[perSecond], took.Seconds()
	return got, err
}

// addIdle makes queues, and puts a message into each.
func (s *site) addIdle(ctx context.Context, queues int) (failed error) {
	each := int32(min(queues, idleInATopic))
	note := func(o client.Outcome) {
		if failed == nil && o.Result.GetStatus() != client.StatusOK {
			failed = cmp.Or(o.Err, fmt.Errorf("a put is answered %v", o.Result))
		}
	}
	for i := 0; i < queues/int(each) && failed == nil; i++ {
		t := &config.Topic{Name: fmt.Sprint("idle", i), ReadQueues: each, WriteQueues: each}
		if _, err := s.group.Config.Topics().Create(ctx, t, nil); err != nil {
			return err
		}
		err := s.group.Client.Producer(client.ProducerOptions{}).Stream(ctx, func(to *client.Sender) (err error) {
			for q := int32(0); q < each && err == nil; q++ {
				_, err = to.Send(ctx, &client.Message{Topic: t.GetName(), QueueId: &q, Body: []byte("idle")}, note)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return failed
}

// resume starts what does not run and waits for the group. It returns the time until the master accepted writes.
func (s *site) resume(ctx context.Context) (time.Duration, error) {
	began := time.Now()
	if err := s.group.Heal(); err != nil {
		return 0, err
	}
	if _, err := s.group.Master(ctx, "a master", (*client.NodeStatus).GetOpen); err != nil {
		return 0, err
	}
	took := time.Since(began)
	_, err := s.group.Ready(ctx)
	return took, err
}
