package kubernetes

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/clients"
	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/steady"
	"github.com/tandemlog/tandem/deploy/e2e/internal/wait"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
)

// patience bounds each wait. It is above the minute for which a message in flight at a lost node can stay invisible.
const patience = 3 * time.Minute

// pair is the broker group that has two nodes and a witness.
const pair = "c"

// story is one scene. One goroutine directs it.
type story struct {
	*rig.Run
	*kube
	load *steady.Load

	old          string // the tree of 0.9.0, while helm is to use its chart and images
	form         string
	brokerGroups []string
	endpoint     string // of the Service
}

// step is something that the operator does while the clients work.
type step struct {
	name string
	do   func(context.Context)
}

func (s *story) brokerSteps() []step {
	return append([]step{
		{"a master's pod is deleted", func(ctx context.Context) { s.deleteMaster(ctx, "a") }},
		{"a master's pod is killed", func(ctx context.Context) { s.killMaster(ctx, "b") }},
		{"wrong upgrades", s.tryWrongUpgrades},
		{"an upgrade adds a pair", s.addBrokerGroup},
		{"a topic is extended to it", s.extendTopic},
	}, s.pairSteps()...)
}

func (s *story) pairSteps() []step {
	return []step{{"the pair loses its master twice", s.deletePairsMasters}, {"an upgrade changes the form", s.changeForm}}
}

func (s *story) play(ctx context.Context, steps []step) {
	programs := clients.Steady(ctx, s.Root)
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
