package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
)

const (
	routedTopic    = "TopicA" // the folder of Tandem's has it too
	routedMessages = 200
	routedGroups   = 4
)

// routes has clients use a topic that a broker and a registered Tandem pair have.
func routes(ctx context.Context, s *stage, version string) (string, error) {
	j, err := s.judge(ctx, s.q)
	if err != nil {
		return "", err
	}
	b, err := j.master(ctx, "broker-b", filepath.Join(s.dir, "broker-b", "store"), "brokerName=broker-b")
	if err != nil {
		return "", err
	}
	if _, _, err := j.client.Ask(ctx, "topic %s %s 4", b.addr, routedTopic); err != nil {
		return "", err
	}
	store, err := s.unpack("offsets-of-5.5")
	if err != nil {
		return "", err
	}
	_, config, err := s.pair(ctx, store, j.nameServer)
	if err != nil {
		return "", err
	}
	addr, _, err := j.client.Ask(ctx, "broker broker-a")
	if err != nil {
		return "", err
	}
	if addr != config.remoting {
		return "", fmt.Errorf("the name server has broker-a at %s, due is %s", addr, config.remoting)
	}
	s.say("the name server knows a %s broker and a Tandem pair, which both have %s", version, routedTopic)
	list := &question{args: []string{"clusterList"}, check: func(lines []string) error {
		if !strings.Contains(strings.Join(lines, "\n"), b.addr) {
			return errors.New("the broker is not in it")
		}
		return nil
	}}
	if err := j.begin(list); err != nil {
		return "", err
	}
	if err := list.answer(ctx); err != nil {
		return "", err
	}
	if err := j.client.expect(ctx, routedMessages, routedTopic, "SEND_OK"); err != nil {
		return "", err
	}
	for i := range routedGroups {
		if _, _, err := j.client.Ask(ctx, "group routed-%d", i); err != nil {
			return "", err
		}
		if _, err := j.receives(ctx, routedMessages, routedTopic); err != nil {
			return "", fmt.Errorf("consumer group %d: %w", i, err)
		}
	}
	return fmt.Sprintf("beside a registered Tandem pair, all %d sends to a RocketMQ %s broker are SEND_OK, "+
		"and %d new groups receive all of them", routedMessages, version, routedGroups), nil
}
