package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/internal/harness"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
)

// Each account has a topic of its name.
const (
	steady, noisy = "steady", "noisy"
	secret        = "a secret of this run"
)

const (
	excess     = 10  // times its quota that the neighbour offers
	goal       = 1.5 // times the p99 without it
	steadyRate = 500 // messages a second
	quota      = 300 // messages a second that the neighbour may send
	phase      = 2 * time.Second
	// leadIn lets the neighbour connect and empty its bucket. A flood does that once, and this run in every phase.
	leadIn = 300 * time.Millisecond
)

type run struct {
	*cluster.Cluster
	*harness.Run
	proxy  string
	rounds int
}

func main() {
	r := &run{Run: harness.New("quotas").WithForm()}
	flag.IntVar(&r.rounds, "rounds", 15, "pairs of phases for each protocol")
	flag.StringVar(&r.proxy, "proxy", "", "with -flood: the proxy's address")
	protocol := flag.String("flood", "", "be the neighbour, by this protocol")
	flag.Parse()
	if *protocol != "" {
		if err := must.Try(func() { flood(*protocol, r.proxy, excess*quota, phase) }); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	r.Main(func(ctx context.Context) {
		r.Stage("", func(l *cluster.Launcher) {
			r.start(ctx, l)
			r.compare(ctx, byGRPC)
			r.compare(ctx, byClassic)
		})
	})
}

func (r *run) start(ctx context.Context, l *cluster.Launcher) {
	must.Do(l.Secure(cluster.Security{Rights: authz.Enforce}))
	r.Cluster = must.Get(l.Start(ctx, 2))
	for name, most := range map[string]int{steady: 0, noisy: quota} {
		account := &config.Account{
			Name: name, Rules: cluster.Grants("Pub Topic:" + name), Quota: &configsyncv1.Quota{SendMessages: int64(most)},
		}
		must.Do(r.AddTopic(ctx, name, "NORMAL"))
		must.Do(r.AddAccount(ctx, account, secret))
	}
	r.proxy = r.Nodes[0].ProxyAddr
	must.Do(r.AddProxy(ctx, r.Nodes[0]))
}

// compare lets the two kinds of phases alternate, so that both meet the same machine. It takes many rounds: the p99
// of one phase rests on ten sends.
func (r *run) compare(ctx context.Context, protocol string) {
	s := must.Get(dial(protocol, r.proxy, steady))
	defer s.close()
	must.Do(r.Await(ctx, "a first send", func() bool { return s.send() == nil }))
	timeSends(s, phase/2) // warms up
	var alone, beside []time.Duration
	var total tally
	for round := range r.rounds {
		quiet := timeSends(s, phase)
		loud, t := r.besideNeighbour(ctx, protocol, s)
		fmt.Printf("%s, round %d of %d: p99 alone %v, beside the neighbour %v\n",
			protocol, round+1, r.rounds, p99(quiet), p99(loud))
		alone, beside = append(alone, quiet...), append(beside, loud...)
		total = tally{total.offered + t.offered, total.stored + t.stored, total.refused + t.refused, total.allowed + t.allowed}
	}
	r.judge(protocol, p99(alone), p99(beside), total)
}

// besideNeighbour is timeSends during a flood. The neighbour runs only on an idle CPU, as it stands for an application
// on another machine; the servers' work for it counts in full.
func (r *run) besideNeighbour(ctx context.Context, protocol string, s sender) (took []time.Duration, t tally) {
	self := must.Get(os.Executable())
	cmd := exec.CommandContext(ctx, "chrt", "--idle", "0", self, "-flood", protocol, "-proxy", r.proxy)
	cmd.Stderr = os.Stderr
	began := time.Now()
	out := must.Get(cmd.StdoutPipe())
	must.Do(cmd.Start())
	failed := must.Try(func() {
		must.Get(fmt.Fscanln(out, new(string))) // its leadIn is over
		took = timeSends(s, phase)
		must.Get(fmt.Fscanln(out, &t.offered, &t.stored, &t.refused))
	})
	t.allowed = int(float64(quota) * (time.Since(began) + time.Second).Seconds()) // its bucket was full
	must.Do(errors.Join(failed, cmd.Wait()))
	return took, t
}

func (r *run) judge(protocol string, alone, beside time.Duration, t tally) {
	seconds := (time.Duration(r.rounds) * (leadIn + phase)).Seconds()
	offered, ratio := float64(t.offered)/seconds/float64(quota), float64(beside)/float64(alone)
	r.Check(protocol+": the neighbour offers, times its quota", fmt.Sprintf("%.1f", offered), "9.5 or more", offered >= 9.5)
	r.Check(protocol+": of its messages are stored", t.stored, fmt.Sprint("1 to ", t.allowed),
		0 < t.stored && t.stored <= t.allowed)
	r.Check(protocol+": are refused for the quota", t.refused, "all others", t.stored+t.refused == t.offered)
	r.Note(protocol+": p99 of the other account, alone and beside it", "%v, %v", alone, beside)
	r.Check(protocol+": ratio", fmt.Sprintf("%.2f", ratio), fmt.Sprint(goal, " at most"), ratio <= goal)
}

// timeSends sends one message at a time, at steadyRate.
func timeSends(s sender, length time.Duration) (took []time.Duration) {
	tick := time.NewTicker(time.Second / steadyRate)
	defer tick.Stop()
	for end := time.Now().Add(length); time.Now().Before(end); <-tick.C {
		began := time.Now()
		must.Dof(s.send(), "a send of the account without a quota")
		took = append(took, time.Since(began))
	}
	return took
}

func p99(all []time.Duration) time.Duration {
	return harness.Percentile(all, 99).Round(time.Microsecond)
}
