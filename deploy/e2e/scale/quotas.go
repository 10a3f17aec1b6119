package scale

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
)

// Each account has a topic of its name.
const (
	calmAccount, noisyAccount = "steady", "noisy"
	accountSecret             = "a secret of this run"
)

const (
	quotaExcess       = 10  // times its quota that the neighbour offers
	mostQuotaSlowdown = 1.5 // times the p99 without it
	calmRate          = 500 // messages a second
	quota             = 300 // messages a second that the neighbour may send
	quotaPhase        = 2 * time.Second
	// leadIn lets the neighbour connect and empty its bucket. A flood does that once, and this run in every phase.
	leadIn = 300 * time.Millisecond
)

// quotaRun is the scene quotas.
type quotaRun struct {
	*cluster.Cluster
	*rig.Run
	proxy string
}

func (r *run) playQuotas(ctx context.Context, l *cluster.Launcher) {
	q := &quotaRun{Run: r.Run}
	q.start(ctx, l)
	q.compare(ctx, byGRPC)
	q.compare(ctx, byClassic)
}

func (r *quotaRun) start(ctx context.Context, l *cluster.Launcher) {
	must.Do(l.Secure(cluster.Security{Rights: authz.Enforce}))
	r.Cluster = must.Get(l.Start(ctx, 2))
	for name, most := range map[string]int{calmAccount: 0, noisyAccount: quota} {
		account := &config.Account{
			Name: name, Rules: cluster.Grants("Pub Topic:" + name), Quota: &configsyncv1.Quota{SendMessages: int64(most)},
		}
		must.Do(r.AddTopic(ctx, name, "NORMAL"))
		must.Do(r.AddAccount(ctx, account, accountSecret))
	}
	r.proxy = r.Nodes[0].ProxyAddr
	must.Do(r.AddProxy(ctx, r.Nodes[0]))
}

// compare lets the two kinds of phases alternate, so that both meet the same machine. It takes many rounds: the p99
// of one phase rests on ten sends.
func (r *quotaRun) compare(ctx context.Context, protocol string) {
	ctx, disconnect := context.WithCancel(ctx)
	defer disconnect()
	send := newSender(ctx, protocol, r.proxy, calmAccount)
	must.Do(r.Await(ctx, "a first send", func() bool { return send() == nil }))
	timeSends(send, quotaPhase/2) // warms up
	var alone, beside []time.Duration
	var total floodCounts
	for round := range quotaRounds {
		quiet := timeSends(send, quotaPhase)
		loud, t := r.besideNeighbour(ctx, protocol, send)
		fmt.Printf("%s, round %d of %d: p99 alone %v, beside the neighbour %v\n",
			protocol, round+1, quotaRounds, p99(quiet), p99(loud))
		alone, beside = append(alone, quiet...), append(beside, loud...)
		total = floodCounts{
			total.offered + t.offered, total.stored + t.stored, total.refused + t.refused, total.allowed + t.allowed,
		}
	}
	r.judge(protocol, p99(alone), p99(beside), total)
}

// besideNeighbour is timeSends during a flood. The neighbour runs only on an idle CPU, as it stands for an application
// on another machine; the servers' work for it counts in full.
func (r *quotaRun) besideNeighbour(
	ctx context.Context, protocol string, send sender,
) (took []time.Duration, t floodCounts) {
	self := must.Get(os.Executable())
	cmd := exec.CommandContext(ctx, "chrt", "--idle", "0", self, "flood", protocol, r.proxy)
	cmd.Stderr = os.Stderr
	began := time.Now()
	out := must.Get(cmd.StdoutPipe())
	must.Do(cmd.Start())
	failed := must.Try(func() {
		must.Get(fmt.Fscanln(out, new(string))) // its leadIn is over
		took = timeSends(send, quotaPhase)
		must.Get(fmt.Fscanln(out, &t.offered, &t.stored, &t.refused))
	})
	t.allowed = int(float64(quota) * (time.Since(began) + time.Second).Seconds()) // its bucket was full
	must.Do(errors.Join(failed, cmd.Wait()))
	return took, t
}

func (r *quotaRun) judge(protocol string, alone, beside time.Duration, t floodCounts) {
	seconds := (quotaRounds * (leadIn + quotaPhase)).Seconds()
	offered, ratio := float64(t.offered)/seconds/float64(quota), float64(beside)/float64(alone)
	r.Check(protocol+": the neighbour offers, times its quota", fmt.Sprintf("%.1f", offered), "9.5 or more",
		offered >= 9.5)
	r.Check(protocol+": of its messages are stored", t.stored, fmt.Sprint("1 to ", t.allowed),
		0 < t.stored && t.stored <= t.allowed)
	r.Check(protocol+": are refused for the quota", t.refused, "all others", t.stored+t.refused == t.offered)
	r.Note(protocol+": p99 of the other account, alone and beside it", "%v, %v", alone, beside)
	r.Check(protocol+": ratio", fmt.Sprintf("%.2f", ratio), fmt.Sprint(mostQuotaSlowdown, " at most"),
		ratio <= mostQuotaSlowdown)
}

// timeSends sends one message at a time, at calmRate.
func timeSends(send sender, length time.Duration) (took []time.Duration) {
	tick := time.NewTicker(time.Second / calmRate)
	defer tick.Stop()
	for end := time.Now().Add(length); time.Now().Before(end); <-tick.C {
		began := time.Now()
		must.Dof(send(), "a send of the account without a quota")
		took = append(took, time.Since(began))
	}
	return took
}

func p99(all []time.Duration) time.Duration {
	return rig.Percentile(all, 99).Round(time.Microsecond)
}
