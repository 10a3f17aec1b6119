package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
)

// sendsPerTopic reach each queue of the larger topic twice.
const sendsPerTopic = 32

// useQueues has topics with fewer and with more queues than a storage's default.
func (s *story) useQueues(ctx context.Context) error {
	for _, queues := range []int32{2, 16} {
		name := fmt.Sprint("DemoQueues", queues)
		_, err := configsyncv1.NewTopicServiceClient(s.cluster.conns[configOf(s.leads)]).CreateTopic(ctx,
			&configsyncv1.CreateTopicRequest{Topic: &configsyncv1.Topic{Name: name, ReadQueues: queues, WriteQueues: queues}})
		if err != nil {
			return fmt.Errorf("create %s: %w", name, err)
		}
		if err := s.fill(ctx, name, queues); err != nil {
			return fmt.Errorf("a topic of %d queues: %w", queues, err)
		}
		say("a topic of %d queues: %d sends and %[2]d plain puts fill exactly these, and the group receives all",
			queues, sendsPerTopic)
	}
	return nil
}

// fill sends through the proxy and puts past it, and receives all of that.
func (s *story) fill(ctx context.Context, topic string, queues int32) error {
	a, err := s.application(ctx, topic)
	if err != nil {
		return err
	}
	open, err := a.sendMany(ctx, "sent")
	if err != nil {
		return err
	}
	for i := range sendsPerTopic {
		body := fmt.Sprint("put", i)
		r, err := s.writer.Put(ctx, &storagev1.Message{Topic: topic, Body: []byte(body)})
		if err != nil || r.GetStatus() != storagev1.PutStatus_PUT_STATUS_PUT_OK {
			return fmt.Errorf("put: %v, %w", r.GetStatus(), err)
		}
		open[body] = true
	}
	if err := a.receiveAll(ctx, open); err != nil {
		return err
	}
	r, err := s.cluster.message(s.leads).ListQueues(ctx, &storagev1.ListQueuesRequest{Topic: topic})
	if err == nil && len(r.GetQueues()) != int(queues) {
		return fmt.Errorf("the messages are in the queues %v", r.GetQueues())
	}
	return err
}

// killConfigSync kills the config sync node beside the master, and only watches until the group receives again.
func (s *story) killConfigSync(ctx context.Context) error {
	step("The config sync node beside the master is killed with -9, and the master hands over by itself")
	a, err := s.application(ctx, "DemoQueues16")
	if err != nil {
		return err
	}
	old := s.leads
	if err := s.cluster.kill(configOf(old)); err != nil {
		return err
	}
	began := time.Now()
	err = s.cluster.await(ctx, old, "reporting its config sync node", func(st *storagev1.StatusResponse) bool {
		return st.GetConfigSync().GetReason() == "CONFIG_SYNC_DOWN"
	})
	if err != nil {
		return err
	}
	open, err := a.sendMany(ctx, "meanwhile")
	if err != nil {
		return err
	}
	say("%s reports CONFIG_SYNC_DOWN and takes %d sends; no config sync node leads", old, len(open))
	if err := a.receiveAll(ctx, open); err != nil {
		return err
	}
	epoch, err := s.awaitMaster(ctx)
	if err != nil {
		return err
	}
	say("no operator acts: %s is master of epoch %d, and the group has all of them %v after the kill",
		s.leads, epoch, time.Since(began).Round(time.Millisecond))
	if err := s.cluster.start(configOf(old)); err != nil {
		return err
	}
	err = s.cluster.awaitConfig(ctx, configOf(old), "following", func(st *configsyncv1.StatusResponse) bool {
		return st.GetMasterAddress() != ""
	})
	if err != nil {
		return err
	}
	return s.inSync(ctx)
}

// sendMany returns the bodies that it has sent.
func (a *application) sendMany(ctx context.Context, prefix string) (map[string]bool, error) {
	bodies := map[string]bool{}
	for i := range sendsPerTopic {
		body := fmt.Sprint(prefix, i)
		if _, err := a.send(ctx, body, v2.MessageType_NORMAL, nil); err != nil {
			return nil, err
		}
		bodies[body] = true
	}
	return bodies, nil
}

// receiveAll receives until it has seen all of these bodies. As an application does, it goes on after a failure.
func (a *application) receiveAll(ctx context.Context, open map[string]bool) error {
	ctx, cancel := context.WithTimeout(ctx, 2*patience)
	defer cancel()
	for len(open) > 0 {
		got, err := a.receive(ctx, time.Second)
		for _, body := range got {
			delete(open, body)
		}
		if err != nil && !backoff.Sleep(ctx, 100*time.Millisecond) {
			return fmt.Errorf("not received: %v; last error: %w", slices.Sorted(maps.Keys(open)), err)
		}
	}
	return nil
}
