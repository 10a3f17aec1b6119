package interop

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/pkg/client"
)

// housekeeping is when a silent slave counts as gone: haHousekeepingInterval; slack is what a busy machine may add.
const (
	housekeeping = 20 * time.Second
	slack        = 4 * time.Second
)

// How long a put waits for slaves: briefly while the slave is stopped, so that the change of status is seen closely, and
// longer than any pause of a JVM on a busy machine while it should be PUT_OK.
const (
	putWait     = time.Second
	patientWait = 20 * time.Second
)

// gone freezes and ends the only slave of a Tandem sync master.
func gone(ctx context.Context, s *stage, version string) string {
	n := s.writable(ctx, filepath.Join(s.dir, "tandem"),
		withFileSizes("brokerRole=SYNC_MASTER", "haHousekeepingInterval="+housekeeping.String(), legacySlaves, legacyPeers)...)
	slave := s.javaSlave(ctx, s.q, n.at.HAAddr)
	s.inSync(ctx, n)
	p := &putter{stage: s, topic: newTopic, p: n.Producer(client.ProducerOptions{SlaveTimeout: patientWait})}
	p.all(ctx, 500, client.StatusOK)
	s.say("its RocketMQ slave follows: 500 SYNC puts, all PUT_OK")
	var after time.Duration
	brief := &putter{stage: s, topic: newTopic, p: n.Producer(client.ProducerOptions{SlaveTimeout: putWait}), n: p.n}
	frozen(ctx, slave.Process, func() { after = brief.until(ctx, client.StatusSlaveNotAvailable) })
	s.inSync(ctx, n)
	p.all(ctx, 500, client.StatusOK)
	s.say("the JVM goes on (SIGCONT): it connected again, caught up, and 500 puts are PUT_OK")
	stop(ctx, slave, n)
	all := sameStores(n.at.Dir, slave.store)
	return fmt.Sprintf("PUT_OK with the slave, FLUSH_SLAVE_TIMEOUT while it was stopped, SLAVE_NOT_AVAILABLE after %.1f s, PUT_OK when it was back; %v equal",
		after.Seconds(), all)
}

// putter puts numbered messages one after the other.
type putter struct {
	*stage
	p     *client.Producer
	topic string
	n     int
}

func (p *putter) put(ctx context.Context) client.Status {
	p.n++
	r, err := p.p.Put(ctx, message(p.n, p.topic))
	must.Hold(r != nil, "put %d has no answer: %v", p.n, err)
	return r.GetStatus()
}

// all checks that each of n puts is answered so.
func (p *putter) all(ctx context.Context, n int, want client.Status) {
	for range n {
		got := p.put(ctx)
		must.Hold(got == want, "put %d is answered %s, due is %s", p.n, client.StatusName(got), client.StatusName(want))
	}
}

// until puts until the answer is last; before that every answer must be FLUSH_SLAVE_TIMEOUT, and the change must come when
// the slave, which reported just before, has been silent for the housekeeping interval.
func (p *putter) until(ctx context.Context, last client.Status) time.Duration {
	began := time.Now()
	timeouts := 0
	for {
		asked := time.Since(began)
		got := p.put(ctx)
		switch {
		case got == client.StatusFlushSlaveTimeout && asked <= housekeeping+slack:
			timeouts++
		case got == last && timeouts > 0 && asked >= housekeeping-slack:
			p.say("while the JVM was stopped (SIGSTOP): %d x FLUSH_SLAVE_TIMEOUT, then, after %.1f s, %s", timeouts, asked.Seconds(), client.StatusName(got))
			p.all(ctx, 20, last)
			return asked
		default:
			must.Fail("%.1f s after the slave was stopped a put is answered %s, after %d x FLUSH_SLAVE_TIMEOUT",
				asked.Seconds(), client.StatusName(got), timeouts)
		}
	}
}
