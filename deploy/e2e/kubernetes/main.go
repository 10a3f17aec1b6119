package main

import (
	"context"
	"errors"
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/clients"
	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/rig"
	"github.com/tandemlog/tandem/deploy/e2e/internal/steady"
	"github.com/tandemlog/tandem/deploy/e2e/internal/wait"
)

// patience bounds each wait. It is above the minute for which a message in flight at a lost node can stay invisible.
const patience = 3 * time.Minute

// pair is the broker group that has two nodes and a witness.
const pair = "c"

// story is one run. One goroutine directs it.
type story struct {
	*rig.Run
	*kube
	load *steady.Load

	form         string
	brokerGroups []string
	endpoint     string // of the Service
}

func main() {
	s := &story{Run: &rig.Run{Name: "kubernetes"}, brokerGroups: []string{"a", "b"}}
	flag.StringVar(&s.form, "form", "broker", "what is installed first: broker or services")
	chosen := rig.ScenesFlag("all", "brokers", "pair", "ledger")
	s.Main(func(ctx context.Context) {
		must.Hold(s.form == "broker" || s.form == "services", "-form %s: write broker or services", s.form)
		var programs map[string][]string
		if slices.Contains(chosen(), "brokers") || slices.Contains(chosen(), "pair") {
			programs = clients.Steady(ctx, s.Root)
		}
		s.Say("starting the cluster")
		s.kube = &kube{dir: filepath.Join(s.Root, "cluster")}
		err := must.Try(func() { s.start(ctx, filepath.Join(s.Root, "cluster.log")) })
		if err == nil {
			err = s.playScenes(ctx, chosen(), programs)
		}
		must.Do(errors.Join(err, s.stop(ctx)))
	})
}

// playScenes saves the state of the pods after a failure.
func (s *story) playScenes(ctx context.Context, chosen []string, programs map[string][]string) error {
	err := must.Try(func() {
		if slices.Contains(chosen, "ledger") {
			s.playLedger(ctx)
		}
		if slices.Contains(chosen, "brokers") { // which has the steps of the pair too
			s.play(ctx, programs, s.brokerSteps())
		} else if slices.Contains(chosen, "pair") {
			s.brokerGroups = []string{pair}
			s.play(ctx, programs, s.pairSteps())
		}
	})
	if err != nil {
		state, _ := s.run(ctx, "kubectl describe pods") // the error above says more than this one
		err = errors.Join(err, os.WriteFile(filepath.Join(s.Root, "pods.txt"), []byte(state), 0o600))
	}
	return err
}

// step is something that the operator does while the clients work.
type step struct {
	name string
	do   func(context.Context)
}

func (s *story) brokerSteps() []step {
	return append([]step{
		{"a master's pod is deleted", func(ctx context.Context) { s.deleteMaster(ctx, "a", "") }},
		{"a master's pod is killed", func(ctx context.Context) { s.deleteMaster(ctx, "b", "--now") }},
		{"wrong upgrades", s.tryWrongUpgrades},
		{"an upgrade adds a pair", s.addBrokerGroup},
		{"a topic is extended to it", s.extendTopic},
	}, s.pairSteps()...)
}

func (s *story) pairSteps() []step {
	return []step{{"the pair loses its master twice", s.deletePairsMasters}, {"an upgrade changes the form", s.changeForm}}
}

func (s *story) play(ctx context.Context, programs map[string][]string, steps []step) {
	s.Say("helm install --wait, form %s", s.form)
	s.install(ctx)
	s.createTables(ctx)
	s.load = steady.NewLoad(s.Root, "history")
	s.load.Command = s.command
	defer s.load.Stop()
	start := step{"the clients start", func(ctx context.Context) { s.startClients(ctx, programs) }}
	for _, step := range slices.Insert(steps, 0, start) {
		s.Say("%s", step.name)
		began := time.Now()
		must.In(step.name, func() { step.do(ctx) })
		must.In("after "+step.name, func() {
			s.awaitBrokerGroups(ctx)
			s.audit(ctx, step.name, began)
			s.checkNoRestarts(ctx)
		})
	}
	s.load.Check()
	s.None("FIFO messages out of order", judge.Texts(s.load.OutOfOrder(consumerGroups...)))
	s.Note("consumptions", "%d, and %d repeats", s.load.Count("consumed")-s.load.Repeats(), s.load.Repeats())
	s.load.Stop()
	s.Say("helm uninstall and install")
	s.reinstall(ctx)
}

func (s *story) checkNoRestarts(ctx context.Context) {
	out := must.Get(s.run(ctx, "kubectl get pods -o jsonpath={..restartCount}"))
	must.Hold(strings.Trim(out, "0 ") == "", "a container has restarted; the counts: %s", out)
}

// await repeats try until it succeeds, or patience ends.
func await(ctx context.Context, what string, try func() error) error {
	limit := wait.Limit{Patience: patience, Pause: 500 * time.Millisecond}
	return limit.For(ctx, what, func(context.Context) error { return try() })
}
