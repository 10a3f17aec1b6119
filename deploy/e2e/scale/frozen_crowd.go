package scale

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tandemlog/tandem/deploy/e2e/clients"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
)

const (
	frozenTopic, frozenQueues = "frozen", 4
	// Each queue gets frozenBatch messages of frozenBody bytes, which is as many as one batch takes.
	frozenBatch, frozenBody = 15, 256 << 10
	// frozenMemory is the proxy's limit in MiB. A broker gets twice as much, as it gives its proxy half.
	frozenMemory = 512
	// gatherAtOnce consumers start within the time of one answer.
	gatherAtOnce = 50
	// A healthy application sends healthyRate messages of healthyBody bytes a second.
	healthyRate, healthyBody = 50, 1 << 10
	// besideFrozen outlasts a pull's timeout, and the time after which a proxy asks for a silent client.
	besideFrozen = 45 * time.Second
	healthyP99   = time.Second
)

// besideFrozenCrowd times an application of each Java client while the consumers of a backlog are frozen.
func (r *run) besideFrozenCrowd(ctx context.Context, l *cluster.Launcher) {
	rig.Need("java", "javac", "mvn")
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	startBoth := func(role string) []javaApplication {
		return []javaApplication{ // The classic consumers come last, as they take most of the processor while idle.
			r.startJava(ctx, l, role+"-grpc", clients.Java), r.startJava(ctx, l, role+"-classic", clients.Classic),
		}
	}
	healthy, crowds := startBoth("healthy"), startBoth("frozen")
	r.lowerMemory = map[string]int{cluster.Proxy: frozenMemory, "broker": 2 * frozenMemory}
	r.onSite(ctx, l, 1, 0, func(s *site) {
		for _, a := range healthy {
			must.Do(s.AddTopic(ctx, a.name, "NORMAL"))
			must.Get(s.Config.Groups().Create(ctx, &config.Group{Name: a.name}, nil))
			defer a.open(ctx, s.proxy(), healthyBody)()
		}
		timeHealthy(ctx, healthy, timeAlone) // warms the compilers up
		for i, alone := range timeHealthy(ctx, healthy, timeAlone) {
			r.Note("crowd: "+healthy[i].name+" without them", "%d failed sends; p99 %v, and %v to the listener",
				alone.failed, alone.send, alone.delivery)
		}
		s.gather(ctx, crowds)
		r.Say("freezing %d consumers; %s", frozenConsumers, s.memory())
		for _, a := range crowds {
			must.Do(a.process.Signal(syscall.SIGSTOP))
		}
		// The backlog must come while the consumers' last requests wait, which are over after 5 s with gRPC.
		var filling errgroup.Group
		for queue := range int32(frozenQueues) {
			filling.Go(func() error { return s.putFrozen(ctx, queue, frozenBatch, frozenBody) })
		}
		defer every(ctx, progressEvery, func() { r.Say("%s", s.memory()) })()
		var timings []timing
		s.profiled(ctx, besideFrozen, func() { timings = timeHealthy(ctx, healthy, besideFrozen) })
		for i, t := range timings {
			r.judgeHealthy("crowd: "+healthy[i].name, t)
		}
		must.Dof(filling.Wait(), "send the backlog")
		closed := s.stalledConnections(ctx)
		r.Check("crowd: connections that the proxy has closed for their memory", closed, "> 0", closed > 0)
	})
}

var stalledMetric = regexp.MustCompile(`(?m)^proxy_stalled_connections_total\S* (\d+)$`)

// stalledConnections shows whether the crowd has really used up the memory for answers.
func (s *site) stalledConnections(ctx context.Context) (closed int) {
	for _, p := range s.Nodes[0].Processes() {
		if found := stalledMetric.FindStringSubmatch(must.Get(rig.Fetch(ctx, "http://"+p.Debug+"/metrics"))); found != nil {
			closed += must.Get(strconv.Atoi(found[1]))
		}
	}
	return closed
}

// gather starts the consumers, each in a group of its own. It returns when each has got a first message.
func (s *site) gather(ctx context.Context, crowds []javaApplication) {
	each := frozenConsumers / len(crowds)
	topic := &config.Topic{Name: frozenTopic, ReadQueues: frozenQueues, WriteQueues: frozenQueues}
	must.Get(s.Config.Topics().Create(ctx, topic, nil))
	inParallel(frozenConsumers, func(i int) error {
		_, err := s.Config.Groups().Create(ctx, &config.Group{Name: fmt.Sprint(crowds[i/each].name, "-", i%each)}, nil)
		return err
	})
	must.Do(s.putFrozen(ctx, 0, 1, healthyBody))
	for _, a := range crowds {
		s.run.Say("starting %d consumers of %s", each, a.name)
		for first := 0; first < each; first += gatherAtOnce {
			_, _, err := a.Ask(ctx, "%s %s %d gather %s %d", s.proxy(), frozenTopic, gatherAtOnce, a.name, first)
			must.Do(err)
		}
	}
	for _, a := range crowds {
		_, _, err := a.Ask(ctx, "- - 0 await")
		must.Do(err)
	}
}

// putFrozen makes one batch of its messages, so that a consumer that waits finds them all.
func (s *site) putFrozen(ctx context.Context, queue int32, count, size int) error {
	batch := make([]*client.Message, count)
	for i := range batch {
		batch[i] = &client.Message{Topic: frozenTopic, QueueId: &queue, Body: make([]byte, size)}
	}
	_, err := s.Client.Producer(client.ProducerOptions{}).PutBatch(ctx, batch)
	return err
}

// timing is what a healthy application has seen. The times are the p99 from a send to its answer, and to the listener.
type timing struct {
	begun, failed, unconsumed int
	send, delivery            time.Duration
	firstFailure              string
}

// timeHealthy lets all applications send at the same time.
func timeHealthy(ctx context.Context, applications []javaApplication, lasts time.Duration) []timing {
	all := make([]timing, len(applications))
	inParallel(len(all), func(i int) error {
		answer, _, err := applications[i].Ask(ctx, "- - 0 time %d %.0f", healthyRate, lasts.Seconds())
		if err != nil {
			return err
		}
		t := &all[i]
		if _, err := fmt.Sscan(answer, &t.begun, &t.failed, &t.unconsumed, &t.send, &t.delivery); err != nil {
			return fmt.Errorf("read the answer %q: %w", answer, err)
		}
		t.send, t.delivery = rounded(t.send), rounded(t.delivery)
		t.firstFailure = strings.Join(strings.Fields(answer)[5:], " ")
		return nil
	})
	return all
}

func (r *run) judgeHealthy(what string, t timing) {
	want := int(healthyRate * besideFrozen.Seconds())
	r.Check(what+": sends", t.begun, fmt.Sprint("95 % of ", want), t.begun*100 >= want*95)
	if r.Check(what+": failed sends", t.failed, "0", t.failed == 0); t.failed > 0 {
		r.Say("%s, the first failure: %.250s", what, t.firstFailure)
	}
	r.Check(what+": confirmed and not consumed", t.unconsumed, "0", t.unconsumed == 0)
	r.Within(what+": p99 of a send", t.send, healthyP99)
	r.Within(what+": p99 from a send to the listener", t.delivery, healthyP99)
}
