package sim

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/sim/apps"
	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
)

// A topic's own retention is shorter than the restore window, or longer than any run.
const shortHours, longHours = 10, 365 * 24

// fallsBehind reports whether consumers stay away, and are reset, until only the archive has their next messages.
func (r *run) fallsBehind() bool { return r.longArchive && r.world.Retention }

// chooseRetentions gives the probes a short retention. With expiry most streams get one of their own too. In one such
// run of four none is long, so that whole segments expire.
func (r *run) chooseRetentions() map[string]int {
	if !r.world.Archive {
		return nil
	}
	own := map[string]int{probeTopic: shortHours}
	if !r.world.Expiry {
		return own
	}
	dice, choice := rand.New(rand.NewPCG(r.Seed, 0)), []int{0, shortHours, longHours, longHours}
	if r.Seed%16 == 0 {
		choice = choice[:2]
	}
	for _, s := range apps.Streams() {
		if hours := pick(dice, choice); hours > 0 {
			own[s.Topic] = hours
		}
	}
	return own
}

// keep returns the retention of a topic in the archive.
func (r *run) keep(topic string) time.Duration {
	return r.world.Hours(cmp.Or(r.ownHours[topic], world.KeepHours))
}

// readableUntil returns up to when consumers could certainly read a message that has left the local log, and whether
// they still must. The archive serves it until its topic's retention ends, unless it lies in a gap or a lite topic.
func (r *run) readableUntil(broker string, e entry) (_ time.Time, still bool) {
	if !r.servedByArchive(broker, e) {
		return e.seen, false
	}
	expires := e.stored.Add(r.keep(e.topic))
	return slices.MaxFunc([]time.Time{e.seen, expires}, time.Time.Compare), time.Now().Before(expires)
}

func (r *run) servedByArchive(broker string, e entry) bool {
	lite := func(s apps.Stream) bool { return s.Topic == e.topic && s.Type == v2.MessageType_LITE }
	inGap := func(gap world.Object) bool { return gap.Broker == broker && gap.From <= e.offset && e.offset < gap.To }
	defer r.restorer.lock()()
	return r.world.Archive && !slices.ContainsFunc(apps.Streams(), lite) && !slices.ContainsFunc(r.restorer.gaps, inGap)
}
