package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
)

// upgradeSteps follow the manual from an open release of 0.9.0 to the default, and back.
func (s *story) upgradeSteps() []step {
	return []step{
		{"another pod administers the open release", func(ctx context.Context) { s.tryWithoutKey(ctx, "") }},
		{"an upgrade gives the pods the key", func(ctx context.Context) {
			s.old = ""
			s.refuseUpgrade(ctx, "", "--set rights.mode=off")
			s.upgrade(ctx, s.brokerGroups, "--set rights.mode=off")
		}},
		{"an upgrade closes the release", func(ctx context.Context) {
			s.upgrade(ctx, s.brokerGroups, "--set rights.mode=protected")
			s.tryWithoutKey(ctx, "needs the cluster key")
			s.refuseUpgrade(ctx, "--set rights.keySecret=other,rights.mode=protected", "other lacks it")
			s.applyRenderedHook(ctx)
		}},
		{"a rollback opens it", func(ctx context.Context) { s.rollBack(ctx, 2) }},
		{"a rollback leads to 0.9.0", func(ctx context.Context) { s.rollBack(ctx, 1) }},
	}
}

func (s *story) refuseUpgrade(ctx context.Context, flags, want string) {
	if err := s.helm(ctx, "upgrade", flags); err == nil || !strings.Contains(err.Error(), want) {
		must.Do(errors.Join(fmt.Errorf("an upgrade with %q must fail with %q", flags, want), err))
	}
}

func (s *story) rollBack(ctx context.Context, revision int) {
	must.Get(s.run(ctx, "helm rollback mq %d --wait --timeout 6m", revision))
}

// tryWithoutKey administers from pods of no release. Each command must fail for the reason, or else succeed.
func (s *story) tryWithoutKey(ctx context.Context, reason string) {
	group := s.brokerGroups[0]
	node := "mq-" + group + "-0.mq-nodes.default.svc.cluster.local"
	image := "tandem/broker"
	if s.old != "" {
		image += ":old"
	}
	must.Get(s.tandemctl(ctx, group, "topic create spare"))
	commands := []string{
		"backup /data/b.tar --addr " + node + ":10911", "topic delete spare --yes --addr " + node + ":10921",
	}
	if reason != "" {
		commands = append(commands, "topic delete spare --yes --addr "+s.endpoint)
	}
	for _, command := range commands {
		const run = "kubectl run other --image %s --image-pull-policy Never --restart Never --command -- tandemctl %s"
		must.Get(s.run(ctx, run, image, command))
		const code = "{.status.containerStatuses[0].state.terminated.exitCode}"
		must.Get(s.run(ctx, "kubectl wait pod/other --for jsonpath=%s --timeout %v", code, patience))
		exit := must.Get(s.run(ctx, "kubectl get pod other -o jsonpath=%s", code))
		out := must.Get(s.run(ctx, "kubectl logs other"))
		must.Hold((exit == "0") == (reason == "") && strings.Contains(out, reason),
			"%s exits with %s: %s", command, exit, out)
		s.Say("without the key, %s exits with %s", command, exit)
		s.deletePod(ctx, "other")
	}
}

func (s *story) clusterKey(ctx context.Context) string {
	return must.Get(s.run(ctx, "kubectl get secret mq-cluster-key -o jsonpath={.data}"))
}

// applyRenderedHook runs the pod that makes the key as Argo CD does before each sync, without a look at the cluster.
func (s *story) applyRenderedHook(ctx context.Context) {
	before, file := s.clusterKey(ctx), filepath.Join(s.Root, "key.yaml")
	hook := must.Get(s.run(ctx, "helm template mq deploy/helm -s templates/key.yaml"))
	must.Do(os.WriteFile(file, []byte(hook), 0o600))
	must.Get(s.run(ctx, "kubectl create -f %s", file))
	must.Get(s.run(ctx, "kubectl wait pod/mq-keygen --for jsonpath={.status.phase}=Succeeded --timeout %v", patience))
	must.Get(s.run(ctx, "kubectl delete -f %s", file))
	kept := s.clusterKey(ctx) == before
	s.Check("the rendered hook keeps the cluster key", kept, "true", kept)
}
