package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

func (s *story) install(ctx context.Context) error {
	if err := s.helm(ctx, "install", ""); err != nil {
		return err
	}
	ip, err := s.run(ctx, "kubectl get service mq -o jsonpath={.spec.clusterIP}")
	s.endpoint = ip + ":8081"
	return err
}

// createTables makes consumer groups that start at the end, which is where a broker group that comes later could lose
// messages.
func (s *story) createTables(ctx context.Context) error {
	var commands []string
	for topic, kind := range topics {
		commands = append(commands, fmt.Sprintf("topic create %s --queues 4 --attribute message.type=%s", topic, kind))
	}
	for name := range consumerGroups {
		commands = append(commands,
			fmt.Sprintf("group create %s --orderly=%t --attribute consume.from=latest", name, name == "fifo"))
	}
	for _, group := range s.brokerGroups {
		for _, command := range commands {
			if _, err := s.tandemctl(ctx, group, command); err != nil {
				return err
			}
		}
	}
	return nil
}

// deleteMaster deletes the pod of a group's master, and waits for the pod that replaces it.
func (s *story) deleteMaster(ctx context.Context, group, flags string) error {
	pod, err := s.master(ctx, group)
	if err != nil {
		return err
	}
	if _, err = s.run(ctx, "kubectl delete pod %s %s", pod, flags); err != nil {
		return err
	}
	if err := s.awaitBrokerGroups(ctx); err != nil {
		return err
	}
	next, err := s.master(ctx, group)
	s.Say("the master was %s, and is %s", pod, next)
	return err
}

func (s *story) tryWrongUpgrades(ctx context.Context) error {
	const identities = "kubectl get pods -l app.kubernetes.io/component=node -o jsonpath={.items[*].metadata.uid}"
	before, err := s.run(ctx, identities)
	if err != nil {
		return err
	}
	for flags, want := range map[string]string{
		"--set storage.fileReservedTme=1h": "did you mean",
		`--set-json groups=[{"name":"a"}]`: "b is missing, and clients use it",
	} {
		if err := s.helm(ctx, "upgrade", flags); err == nil || !strings.Contains(err.Error(), want) {
			return errors.Join(fmt.Errorf("an upgrade with %s must fail with %q", flags, want), err)
		}
	}
	after, err := s.run(ctx, identities)
	s.Check("wrong upgrades leave the pods alone", after == before, "true", after == before)
	return err
}

func (s *story) addBrokerGroup(ctx context.Context) error {
	before, err := s.routes(ctx)
	if err != nil {
		return err
	}
	if err := s.upgrade(ctx, append(s.brokerGroups, "c"), ""); err != nil {
		return err
	}
	after, err := s.routes(ctx)
	s.Check("queues of the existing topics", len(after), fmt.Sprintf("the same %d", len(before)),
		len(before) > 0 && slices.Equal(before, after))
	return err
}

// extendTopic returns when the new group has stored messages of the clients, which learn of it within 30 s.
func (s *story) extendTopic(ctx context.Context) error {
	if _, err := s.tandemctl(ctx, "c", "topic create normal --queues 4"); err != nil {
		return err
	}
	return await(ctx, func() error {
		n, err := s.stored(ctx, "c")
		if err == nil && n < 20 {
			err = fmt.Errorf("the new group has only %d messages", n)
		}
		return err
	})
}

// changeForm keeps the proxies of the separate services while these become brokers, as the chart demands.
func (s *story) changeForm(ctx context.Context) error {
	s.form = map[string]string{"broker": "services", "services": "broker"}[s.form]
	return s.upgrade(ctx, s.brokerGroups, "--set proxies=2")
}

func (s *story) reinstall(ctx context.Context) error {
	routes, err := s.routes(ctx)
	if err != nil {
		return err
	}
	before, err := s.stored(ctx, s.brokerGroups...)
	if err != nil {
		return err
	}
	if _, err := s.run(ctx, "helm uninstall mq --wait --cascade foreground"); err != nil {
		return err
	}
	if err := s.install(ctx); err != nil {
		return err
	}
	after, err := s.stored(ctx, s.brokerGroups...)
	if err != nil {
		return err
	}
	s.Check("messages after uninstall and install", after, fmt.Sprintf("%d or more", before), after >= before)
	return await(ctx, func() error {
		now, err := s.routes(ctx)
		if err == nil && !slices.Equal(now, routes) {
			err = fmt.Errorf("the queues were %v, and are %v", routes, now)
		}
		return err
	})
}
