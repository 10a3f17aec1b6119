package kubernetes

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
)

func (s *story) install(ctx context.Context) {
	must.Do(s.helm(ctx, "install", ""))
	ip := must.Get(s.run(ctx, "kubectl get service mq -o jsonpath={.spec.clusterIP}"))
	s.endpoint = ip + ":8081"
}

// createTables makes consumer groups that start at the end, which is where a broker group that comes later could lose
// messages.
func (s *story) createTables(ctx context.Context) {
	var commands []string
	for topic, kind := range topics {
		commands = append(commands, fmt.Sprintf("topic create %s --queues 4 --attribute message.type=%s", topic, kind))
	}
	for _, g := range consumerGroups {
		commands = append(commands,
			fmt.Sprintf("group create %s --orderly=%t --attribute consume.from=latest", g.Name, g.Ordered))
	}
	for _, group := range s.brokerGroups {
		for _, command := range commands {
			must.Get(s.tandemctl(ctx, group, command))
		}
	}
}

// deleteMaster deletes the pod of a group's master, and waits for the pod that replaces it.
func (s *story) deleteMaster(ctx context.Context, group string) {
	pod := s.master(ctx, group)
	s.deletePod(ctx, pod)
	s.awaitBrokerGroups(ctx)
	s.Say("the master was %s, and is %s", pod, s.master(ctx, group))
}

// killMaster crashes the pod of a group's master, and waits for the pod that replaces it.
func (s *story) killMaster(ctx context.Context, group string) {
	pod := s.master(ctx, group)
	s.killPod(ctx, pod)
	s.awaitBrokerGroups(ctx)
	next := s.master(ctx, group)
	s.Say("the master was %s, and is %s", pod, next)
	s.checkUnplanned(ctx, next)
}

func (s *story) deletePod(ctx context.Context, pod string) {
	must.Get(s.run(ctx, "kubectl delete pod %s", pod))
}

// killPod sends SIGKILL to the pod's programs, because even `kubectl delete --now` begins with SIGTERM. It then deletes
// the pod, so that the kubelet does not restart them in place.
func (s *story) killPod(ctx context.Context, pod string) {
	const path = "{.status.containerStatuses[*].containerID}{.status.initContainerStatuses[*].containerID}"
	out := must.Get(s.run(ctx, "kubectl get pod %s -o jsonpath=%s", pod, path))
	ids := strings.Fields(strings.ReplaceAll(out, "containerd://", " "))
	must.Hold(len(ids) > 0, "%s has no container", pod)
	for _, id := range ids {
		must.Get(s.run(ctx, "ctr --address %s --namespace k8s.io tasks kill --signal SIGKILL %s", s.containerd, id))
	}
	must.Get(s.run(ctx, "kubectl delete pod %s --now", pod))
}

// checkUnplanned wants that no handover has made this pod the master.
func (s *story) checkUnplanned(ctx context.Context, master string) {
	found := "no election"
	for line := range strings.Lines(must.Get(s.run(ctx, "kubectl logs %s", master))) {
		if _, rest, ok := strings.Cut(line, " planned="); ok && strings.Contains(line, "candidate for master") {
			found, _, _ = strings.Cut(rest, " ")
		}
	}
	s.Check("the election of "+master+" after a kill was planned", found, "false", found == "false")
}

// deletePairsMasters deletes the pair's master, and kills the next. A new pod would be back before the witness is
// needed, so the machine takes none until the other node has confirmed puts alone.
func (s *story) deletePairsMasters(ctx context.Context) {
	must.Get(s.tandemctl(ctx, pair, "topic create probe"))
	for _, kill := range []bool{false, true} {
		pod, other := s.master(ctx, pair), "mq-"+pair+"-0"
		if pod == other {
			other = "mq-" + pair + "-1"
		}
		must.Get(s.run(ctx, "kubectl cordon node"))
		if kill {
			s.killPod(ctx, pod)
		} else {
			s.deletePod(ctx, pod)
		}
		s.until(ctx, "kubectl exec %s -- tandemctl put --topic probe alone", other)
		s.Say("the master was %s; %s confirms alone", pod, other)
		if kill {
			s.checkUnplanned(ctx, other)
		}
		must.Sleep(ctx, 3*time.Second) // for the clients' messages
		must.Get(s.run(ctx, "kubectl uncordon node"))
		s.awaitBrokerGroups(ctx)
	}
}

func (s *story) tryWrongUpgrades(ctx context.Context) {
	const identities = "kubectl get pods -l app.kubernetes.io/component=node -o jsonpath={.items[*].metadata.uid}"
	before := must.Get(s.run(ctx, identities))
	for flags, want := range map[string]string{
		"--set storage.fileReservedTme=1h": "did you mean",
		`--set-json groups=[{"name":"a"}]`: "b is missing, and clients use it",
	} {
		s.refuseUpgrade(ctx, flags, want)
	}
	after := must.Get(s.run(ctx, identities))
	s.Check("wrong upgrades leave the pods alone", after == before, "true", after == before)
}

func (s *story) addBrokerGroup(ctx context.Context) {
	before := must.Get(s.routes(ctx))
	s.upgrade(ctx, append(s.brokerGroups, pair), "")
	after := must.Get(s.routes(ctx))
	s.Check("queues of the existing topics", len(after), fmt.Sprintf("the same %d", len(before)),
		len(before) > 0 && slices.Equal(before, after))
}

// extendTopic returns when the new group has stored messages of the clients, which learn of it within 30 s.
func (s *story) extendTopic(ctx context.Context) {
	must.Get(s.tandemctl(ctx, pair, "topic create normal --queues 4"))
	must.Do(await(ctx, "messages in the new group", func() error {
		n, err := s.stored(ctx, pair)
		if err == nil && n < 20 {
			err = fmt.Errorf("the new group has only %d messages", n)
		}
		return err
	}))
}

// changeForm keeps the proxies of the separate services while these become brokers, as the chart demands.
func (s *story) changeForm(ctx context.Context) {
	s.form = map[string]string{"broker": "services", "services": "broker"}[s.form]
	s.upgrade(ctx, s.brokerGroups, "--set proxies=2")
}

func (s *story) reinstall(ctx context.Context) {
	routes, key := must.Get(s.routes(ctx)), s.clusterKey(ctx)
	before := must.Get(s.stored(ctx, s.brokerGroups...))
	must.Get(s.run(ctx, "helm uninstall mq --wait --cascade foreground"))
	s.install(ctx)
	kept := s.clusterKey(ctx) == key
	s.Check("uninstall and install keep the cluster key", kept, "true", kept)
	after := must.Get(s.stored(ctx, s.brokerGroups...))
	s.Check("messages after uninstall and install", after, fmt.Sprintf("%d or more", before), after >= before)
	must.Do(await(ctx, "the same queues", func() error {
		now, err := s.routes(ctx)
		if err == nil && !slices.Equal(now, routes) {
			err = fmt.Errorf("the queues were %v, and are %v", routes, now)
		}
		return err
	}))
}
