package scale

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/light"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
)

const (
	excess        = 2   // times the best rate that is offered
	leastShare    = 0.8 // of the best rate that is still confirmed
	mostAboveBest = 1.3 // times the best rate, beyond which that rate was not the best
	trialTime     = 4 * time.Second
	recoverWithin = 10 * time.Second
)

// pressure is a kind of load.
type pressure struct {
	name    string
	clients int
	body    int   // bytes
	pulls   int   // that each client keeps parked
	trials  []int // numbers of sends under way, one of which gives the best rate
	// backlog is how many sends of one client may lack an answer. It is far more than fits into the timeout.
	backlog int
	// warmUps is the number of trials that do not count. Large sends are slower until retention frees memory for reuse.
	warmUps int
}

func manyClients(clients int) pressure {
	// Sends cost less when one read finds several, as in the overload. So the best rate needs such trials too.
	trials := []int{64, 256, 1024, 4 * clients, 8 * clients, 16 * clients}
	return pressure{name: "clients", clients: clients, body: 1 << 10, pulls: 4, trials: trials, backlog: 256, warmUps: 1}
}

// largeBodies leaves room for the properties within the default limit of a message.
var largeBodies = pressure{
	name: "large", clients: 64, body: 4<<20 - 1<<10, trials: []int{2, 4, 8}, backlog: 16, warmUps: 6,
}

func (r *run) overload(ctx context.Context, l *cluster.Launcher, p pressure) {
	r.onSite(ctx, l, 3, overloadCores, func(s *site) {
		ctx, leave := context.WithCancel(ctx)
		defer leave()
		awaitSend(ctx, newProducer(liveTopic, liveQueues, 8, light.NewConn(ctx, s.proxy())))
		epoch := s.epoch(ctx)
		conns, pulls := s.connect(ctx, p)
		best, callers := s.bestRate(ctx, conns, p)
		r.Note(p.name+": best rate", "%.0f a second, with %d under way", best, callers)

		var offered, confirmed int
		s.profiled(ctx, rig.Flags.Duration, func() { offered, confirmed = s.press(ctx, conns, p, excess*best) })
		must.Do(context.Cause(ctx))
		seconds := rig.Flags.Duration.Seconds()
		r.checkShare(p.name+": offered", float64(offered)/seconds, best, 0.95*excess)
		r.checkShare(p.name+": confirmed within "+sendTimeout.String(), float64(confirmed)/seconds, best, leastShare)
		r.Note(p.name+": largest folder of a node at the end", "%d MiB", s.largestFolder())
		if p.pulls > 0 {
			r.Note(p.name+": refused pulls", "%d", pulls.Take().Failed)
		}

		ended := time.Now()
		if err := confirmedWithin(ctx, newProducer(liveTopic, liveQueues, p.body, conns...), 3*recoverWithin); err != nil {
			r.Say("after the load: %v", err)
		}
		r.Within(p.name+": next confirmed send after the load", time.Since(ended), recoverWithin)
		// The first trial competes with the sends that were still queued when the load ended.
		after := s.trial(ctx, conns, p, callers, trialTime)
		for after < leastShare*best && time.Since(ended)+trialTime <= recoverWithin {
			after = s.trial(ctx, conns, p, callers, trialTime)
		}
		r.checkShare(fmt.Sprintf("%s: rate within %v after the load", p.name, recoverWithin), after, best, leastShare)
		// A best rate that was measured too low would ease both the overload and its goal.
		highest := max(after, float64(confirmed)/seconds) / best
		r.Check(p.name+": highest later rate over the best", fmt.Sprintf("%.2f", highest), fmt.Sprint("<= ", mostAboveBest),
			highest <= mostAboveBest)
		elections := s.epoch(ctx) - epoch
		r.Check(p.name+": elections", elections, "0", elections == 0)
	})
}

func (r *run) checkShare(what string, rate, best, least float64) {
	r.Check(what, fmt.Sprintf("%.0f a second, %.2f of the best", rate, rate/best), fmt.Sprint(">= ", least),
		rate >= least*best)
}

// epoch returns the highest epoch that a node has promised, which each election raises.
func (s *site) epoch(ctx context.Context) (highest int64) {
	ctx, cancel := context.WithTimeout(ctx, cluster.Patience)
	defer cancel()
	for i, n := range s.Nodes {
		for n.Storage().PID() != 0 {
			if status := s.Status(ctx, i); status != nil {
				highest = max(highest, status.GetPromisedEpoch())
				break
			}
			s.run.Say("waiting for the status of %s", n.Name)
			must.Sleep(ctx, time.Second)
		}
	}
	return highest
}

// connect starts the clients.
func (s *site) connect(ctx context.Context, p pressure) ([]*light.Conn, *light.Audience) {
	s.run.Say("starting %d clients", p.clients)
	conns, pulls := make([]*light.Conn, p.clients), new(light.Audience)
	inParallel(p.clients, func(i int) error {
		conns[i] = light.NewConn(ctx, s.proxy())
		if p.pulls == 0 {
			return nil
		}
		firstWait := time.Second + light.PullWait*time.Duration(i)/time.Duration(p.clients)
		return idleConsumer(conns[i], i, p.pulls, firstWait, pulls)
	})
	return conns, pulls
}

// trial returns the rate of confirmed sends with so many under way.
func (s *site) trial(ctx context.Context, conns []*light.Conn, p pressure, callers int, length time.Duration) float64 {
	sender := newProducer(liveTopic, liveQueues, p.body, conns...)
	before := s.usage()
	took := sender.Flood(ctx, callers, math.MaxInt, length)
	c := sender.Take()
	rate := float64(c.Good) / took.Seconds()
	s.run.Say("%d sends under way: %.0f confirmed a second, p99 %v%s",
		callers, rate, rounded(c.Percentile(99)), failures(c))
	s.sayUsage(before, s.usage(), c.Good)
	return rate
}

func (s *site) bestRate(ctx context.Context, conns []*light.Conn, p pressure) (best float64, callers int) {
	for range p.warmUps {
		s.trial(ctx, conns, p, p.trials[0], trialTime)
	}
	for _, n := range p.trials {
		if rate := s.trial(ctx, conns, p, n, trialTime); rate > best {
			best, callers = rate, n
		}
	}
	// A virtual machine may be a third faster for half a minute, so the short trials only choose the number of callers.
	best = s.trial(ctx, conns, p, callers, max(trialTime, rig.Flags.Duration/5))
	must.Hold(best > 0, "no send is confirmed, even without an overload")
	return best, callers
}

// press offers a rate of sends for the duration. What is confirmed only after its end does not count.
func (s *site) press(ctx context.Context, conns []*light.Conn, p pressure, rate float64) (offered, confirmed int) {
	s.run.Say("offering %.0f sends a second for %v", rate, rig.Flags.Duration)
	sender := newProducer(liveTopic, liveQueues, p.body, conns...)
	sender.MostUnderWay = p.backlog
	last := s.usage()
	take := func() {
		c, seconds := sender.Take(), time.Since(last.at).Seconds()
		confirmed += c.Good
		before := last
		last = s.usage()
		s.run.Say("%.0f confirmed a second, p99 %v; %s; %d MiB on the disk%s",
			float64(c.Good)/seconds, rounded(c.Percentile(99)), s.memory(), s.largestFolder(), failures(c))
		s.sayUsage(before, last, c.Good)
	}
	stop := every(ctx, min(max(progressEvery, rig.Flags.Duration/30), 20*time.Second), take)
	paced, cancel := context.WithTimeout(ctx, rig.Flags.Duration)
	defer cancel()
	sender.Pace(paced, rate)
	stop()
	return sender.Begun(), confirmed + sender.Good()
}

func failures(c light.Counts) string {
	if c.Failed == 0 {
		return ""
	}
	return fmt.Sprintf("; %d failed, the first with %.160v", c.Failed, c.FirstError.Error())
}
