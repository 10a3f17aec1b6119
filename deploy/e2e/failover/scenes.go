package failover

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/rig"
)

// scene is what happens to one cluster with ha.failover.
type scene struct {
	play   func(*trial)
	then   func(*trial) // after the check of the history, without load; may be nil
	on     []layout     // nil: three and five nodes
	ci     layout       // with -short; empty: left out
	layout layout       // of this run of the scene
	// separate says that the scene harms config sync nodes alone, which brokers do not allow.
	separate bool
	settings
}

// Bounds of the time without a master.
const (
	unnoticed = time.Second
	replaced  = 2 * timeout             // the master is gone
	resigned  = 2*timeout + time.Second // it may have to notice first that it cannot serve
	// medianOfKills bounds the median after kills of the master, each of which follows the start of a voter.
	medianOfKills = 4 * time.Second
)

// undisturbed are the bounds of a fault that clients do not notice.
var undisturbed = bounds{pause: unnoticed, sameEpoch: true}

// overLinks are the settings of a scene that disturbs the network.
var overLinks = settings{linked: true}

// handOver demotes the master, and waits for the next one.
func (t *trial) handOver() {
	old := t.role(0)
	t.must(t.demote(t.ctx, old))
	t.awaitSuccessor(old)
}

// pick returns the second value with -short.
func pick[V any](full, short V) V {
	if testing.Short() {
		return short
	}
	return full
}

// everyone returns all nodes, the master last.
func (t *trial) everyone() (ids []int) {
	for r := range t.copies {
		ids = append(ids, t.role(r+1))
	}
	return ids
}

func (t *trial) repeat(b bounds, do func()) {
	for range pick(5, 2) {
		t.step(b, do)
	}
}

// replace harms the master for a time, and at least until another one serves the clients; one step for each harm.
func (t *trial) replace(pause, lasts time.Duration, harms ...harm) {
	for _, h := range harms {
		t.step(bounds{changes: 1, pause: pause}, func() {
			old := t.role(0)
			defer t.inflict(h, old)()
			t.wait(pick(lasts, 0))
			t.awaitSuccessor(old)
			t.awaitClients()
		})
	}
}

// flap begins and ends a fault every one and a half timeouts.
func (t *trial) flap(b bounds, h harm, times int, ids ...int) {
	t.step(b, func() {
		for range pick(times, 3) {
			t.suffer(h, timeout*3/2, ids...)
			t.wait(timeout * 3 / 2)
		}
	})
}

func kills(t *trial) {
	times := 50
	if t.witness != nil {
		times = 20
	}
	for range pick(times, 5) {
		t.awaitGroup()
		t.wait(rand.N(timeout / 8)) // anywhere between two heartbeats
		t.replace(replaced, 0, dead)
	}
	t.within("the median time without a master", rig.Percentile(t.pauses, 50), medianOfKills)
}

func killTwo(t *trial) {
	t.repeat(bounds{changes: 1, pause: replaced}, func() {
		old := t.role(0)
		defer t.inflict(dead, old, t.role(1+rand.N(t.copies-1)))()
		t.awaitSuccessor(old)
	})
}

func oneWay(t *trial) {
	t.replace(resigned, 3*timeout, mute, deaf)
	if t.witness == nil {
		t.replace(resigned, 3*timeout, noCallsIn)
	} else { // this master still reaches its witness, so it may go on alone
		t.step(bounds{changes: 1, pause: resigned}, func() { t.suffer(noCallsIn, 4*timeout, t.role(0)) })
	}
	// Its slaves still stream from this master, so it may stay.
	t.step(bounds{changes: 1, pause: resigned}, func() { t.suffer(noCallsOut, 4*timeout, t.role(0)) })
}

func rollingRestart(t *trial) {
	for range pick(3, 1) {
		for id := range t.Nodes {
			t.restart(id)
		}
	}
}

// restart stops a node with SIGTERM and starts it again.
func (t *trial) restart(id int) {
	b := bounds{pause: unnoticed, planned: true}
	master := id == t.role(0)
	if master {
		b.changes = 1
	}
	t.step(b, func() {
		defer t.inflict(stopped, id)()
		if master {
			t.awaitSuccessor(id)
		}
		if t.witness != nil { // else a quick start would hide a master that does not go on alone
			t.awaitClients()
		}
	})
}

// changeRequired lowers ha.required and raises it again. Each node gets it by a kill, the master last. Halfway and
// after each change the master is killed too.
func changeRequired(t *trial) {
	for _, t.required = range []int{1, 2} {
		t.awaitGroup()
		for i, id := range t.everyone() {
			t.measure(bounds{changes: 1, pause: replaced}, func() {
				t.configure(t.Nodes[id])
				t.suffer(dead, 0, id)
				t.wait(time.Second)
			})
			if i == 1 { // the group need not elect now, but may lose nothing
				t.measure(bounds{changes: 1, pause: 2*timeout + replaced}, func() { t.suffer(dead, 2*timeout, t.role(0)) })
			}
		}
		t.replace(replaced, 0, dead)
	}
}
