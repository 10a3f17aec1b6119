package parity

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/pkg/spawn"
)

// sample is the number of quick scenarios of seed 2 that the Makefile has CI play.
const sample = 24

// sideBySide is the number of scenarios that the clients' JVM plays at a time.
const sideBySide = 48

// parity is one run.
type parity struct {
	*rig.Run
	seed          uint64
	count         int
	only, ref     string
	quick, traces bool

	mu                     sync.Mutex
	played, replayed, late int
	facts                  map[string]int // of Tandem's outcomes, by kind
	failed                 []int
	listed                 map[string]int // scenarios by entry
}

func (p *parity) run(ctx context.Context) {
	p.facts, p.listed = map[string]int{}, map[string]int{}
	numbers := p.numbers()
	must.Hold(len(numbers) > 0, "there is no scenario to play")
	j := &judge{list: must.Get(readList(string(must.Get(os.ReadFile(listPage))), rules)), rocket: new(rocket)}
	if p.ref != "" {
		p.Bin = rig.Release(p.ref, cluster.Storage, cluster.ConfigSync, cluster.Proxy, "broker")
	}
	p.Say("seed %d, %d scenarios; starting RocketMQ %s and Tandem", p.seed, len(numbers), rocketVersion)
	defer j.rocket.close()
	p.Stage("tandem", func(l *cluster.Launcher) {
		if p.traces {
			l.Common = append(l.Common, "telemetry.tracesExporter=stdout", "telemetry.sampleRatio=0.5")
		}
		j.players = startPlayers(p.prepare(ctx, j, l, numbers), filepath.Join(p.Root, "clients.log"))
		defer j.players.process.Kill() //nolint:errcheck // it may have ended
		p.playAll(ctx, j, l, numbers)
	})
	p.report()
}

// numbers returns the numbers of the scenarios to play.
func (p *parity) numbers() (numbers []int) {
	for word := range strings.FieldsFuncSeq(p.only, func(r rune) bool { return r == ',' }) {
		n, err := strconv.Atoi(word)
		must.Hold(err == nil && n >= 0 && !slices.Contains(numbers, n),
			"-only: %q is not a further number of a scenario", word)
		numbers = append(numbers, n)
	}
	for n := 0; p.only == "" && len(numbers) < p.count; n++ {
		if !p.quick || generate(p.seed, n).quick() {
			numbers = append(numbers, n)
		}
	}
	return numbers
}

// prepare starts both servers with the topics and groups of all scenarios, and returns the command of the clients.
func (p *parity) prepare(ctx context.Context, j *judge, l *cluster.Launcher, numbers []int) (clients *exec.Cmd) {
	var t tables
	for _, n := range numbers {
		t.add(generate(p.seed, n), n, 0)
	}
	starts, started := errgroup.WithContext(ctx)
	starts.Go(func() error {
		return must.Try(func() {
			j.rocket.start(started, filepath.Join(p.Root, "rocketmq"), t.lite)
			j.rocket.create(started, t)
		})
	})
	starts.Go(func() error {
		return must.Try(func() {
			clients = compilePlayers(ctx, filepath.Join(p.Root, "clients"))
			j.tandem = startTandem(ctx, l, t)
		})
	})
	must.Do(starts.Wait())
	return clients
}

func (p *parity) playAll(ctx context.Context, j *judge, l *cluster.Launcher, numbers []int) {
	p.Say("playing")
	plays, ctx := errgroup.WithContext(ctx)
	plays.SetLimit(sideBySide)
	for _, n := range numbers {
		plays.Go(func() error {
			return must.Try(func() {
				v := j.play(ctx, generate(p.seed, n), n)
				must.Do(l.Deaths())
				mustRun(j.players.process)
				for _, server := range j.rocket.servers.All {
					mustRun(server.Process)
				}
				p.account(v, len(numbers))
			})
		})
		if ctx.Err() != nil {
			break
		}
	}
	must.Do(plays.Wait())
	must.Hold(p.played == len(numbers), "stopped after %d of %d scenarios", p.played, len(numbers))
}

func mustRun(p *spawn.Process) { must.Hold(!p.Ended(), "%s has ended; see %s", p.Name, p.Log) }

// account counts a verdict, and prints it if it is a failure or was asked for by its number.
func (p *parity) account(v verdict, of int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.played++
	p.late += len(v.tandem.late)
	p.replayed += min(1, len(v.rockets)-1)
	for s, facts := range v.tandem.facts {
		p.facts[s.kind] += len(facts)
	}
	entries := map[string]bool{}
	for _, d := range v.differences {
		if d.entry != "" && !entries[d.entry] {
			entries[d.entry] = true
			p.listed[d.entry]++
		}
	}
	failures := unlisted(v.differences)
	if len(failures) > 0 {
		p.failed = append(p.failed, v.number)
	}
	if len(failures) > 0 || p.only != "" {
		fmt.Printf("\nscenario %d of seed %d (make parity SEED=%[2]d ONLY=%[1]d)\n%[3]s\n",
			v.number, p.seed, v.scenario)
		fmt.Printf("-- RocketMQ, the first of %d plays\n%s\n-- Tandem\n%s\n", len(v.rockets), v.rockets[0], v.tandem)
		for _, d := range failures {
			fmt.Printf("DIFFERENCE in %d: %s\n", v.number, d)
		}
	}
	if p.played%max(10, of/50) == 0 {
		p.Say("%d of %d scenarios are played, %d differ", p.played, of, len(p.failed))
	}
}

func (p *parity) report() {
	p.Note("scenarios", "%d of seed %d", p.played, p.seed)
	// A run in which both servers show nothing of a kind has not compared it. A few scenarios may lack one by chance.
	for _, kind := range []string{sendKind, deliveryKind, checkKind, deadKind} {
		if what := "facts compared: " + kind; p.played >= sample {
			p.Check(what, p.facts[kind], "> 0", p.facts[kind] > 0)
		} else {
			p.Note(what, "%d", p.facts[kind])
		}
	}
	p.Note("scenarios that RocketMQ played again", "%d", p.replayed)
	p.Check("cancellations that came too late to be judged", p.late, fmt.Sprint("<= ", 3+p.played/50),
		p.late <= 3+p.played/50)
	for _, entry := range slices.Sorted(maps.Keys(p.listed)) {
		p.Note("listed: "+entry, "%d", p.listed[entry])
	}
	slices.Sort(p.failed)
	if len(p.failed) > 0 {
		p.Say("these scenarios differ: %s", strings.ReplaceAll(strings.Trim(fmt.Sprint(p.failed), "[]"), " ", ","))
	}
	p.Check("scenarios with a difference outside "+listPage, len(p.failed), "0", len(p.failed) == 0)
}
