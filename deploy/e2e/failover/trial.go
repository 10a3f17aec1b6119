package failover

import (
	"context"
	"fmt"
	"log"
	"sync"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/wait"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	"github.com/tandemlog/tandem/deploy/e2e/rig/faults"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

const (
	// timeout is the default of ha.failoverTimeout.
	timeout = 3 * time.Second
	// probeEvery is the pause between two puts to each node, and so the resolution of the time without a master.
	probeEvery = 100 * time.Millisecond
	// What a producer and a reader of pkg/client may take, beyond the bound of the group, to find the next master.
	producerLag, readerLag = 2 * time.Second, 5 * time.Second
)

// trial is a cluster under load on which one goroutine plays a scene. After abort all waits return at once, so scenes
// handle no errors.
type trial struct {
	*group
	*outcome
	ctx   context.Context //nolint:containedctx // the trial is one call
	abort context.CancelCauseFunc
	log   *log.Logger // what was done when, beside the logs of the nodes
	slack time.Duration

	neighbour *trial // the other pair of the layout mutual

	puts    *rig.Puts
	probes  timeline
	writers []*timeline
	reader  *timeline

	hit       map[int]bool         // nodes under a fault
	disturbed map[*faults.Link]int // by so many faults
	quorate   []span               // of this step: when a quorum was under no fault; the last may have no end yet
	faults    int                  // that this step has begun
	changed   time.Time            // the last begin or end of a fault
	// When a master that served was harmed. A client may miss a master that lasts a moment: its pause counts anew.
	felled []time.Time

	mu      sync.Mutex
	masters []int // the nodes that answered PUT_OK, one after the other
	newest  int64 // offset of the last such put
}

// outcome is what a scene has shown.
type outcome struct {
	history
	pauses             []time.Duration // longest time without a master, by step
	classicPauses      []time.Duration // of sends at a proxy, by step; most scenes have none
	producers, readers time.Duration   // longest pause of any
	changes, confirmed int
}

func newTrial(c *group, o *outcome, l *log.Logger) *trial {
	return &trial{
		group: c, outcome: o, log: l, puts: &rig.Puts{Topic: topic, Queues: queues},
		hit: map[int]bool{}, disturbed: map[*faults.Link]int{}, masters: []int{0}, slack: rig.Flags.Slack,
	}
}

// perform plays a scene with all its checks. In the layout mutual, the outcome is that of both pairs.
func (t *trial) perform(s scene) {
	play := s.play
	if other := t.neighbour; other != nil {
		defer t.addOutcome(other)
		play = func(*trial) { other.bad.Try(func() { other.play(func(*trial) { s.play(t) }) }) }
	}
	t.bad.Try(func() {
		t.play(play)
		if s.then != nil {
			s.then(t)
			must.Do(context.Cause(t.ctx))
		}
	})
}

// play runs a scene under load and checks the history.
func (t *trial) play(scene func(*trial)) {
	must.In("a fresh cluster", func() { t.prepare(t.ctx) })
	rd := startReaders(t.ctx, t.group)
	defer rd.Cancel()
	ld := startLoad(t.ctx, t.group, t.puts)
	t.writers, t.reader = ld.writers, &rd.all[len(rd.all)-1].progress
	for id := range t.Nodes {
		ld.Go(t.ctx, func(ctx context.Context) {
			for i := 0; !ld.ended(ctx); i++ {
				if i%5 == 0 || id == t.role(0) || !t.serves() { // refusals cost CPU too
					t.probe(id)
				}
				backoff.Sleep(ctx, probeEvery)
			}
		})
	}
	t.awaitClients()
	scene(t)
	ld.Stop()
	t.confirmed = t.puts.Count(judge.MustBeStored)
	must.Do(context.Cause(t.ctx))
	t.check(t.ctx, t.group, t.puts, rd)
}

// put puts a message of the history to one node. It returns nil unless the answer is PUT_OK.
func (t *trial) put(id int, acks *int32) *client.Result {
	ctx, cancel := context.WithTimeout(t.ctx, timeout)
	defer cancel()
	n, m := t.puts.Next()
	r, err := t.message(id).Put(ctx, &storagev1.PutRequest{Message: m, Acks: acks})
	if err != nil && errdefs.ReasonOf(grpcx.FromStatus(err)) != "NOT_MASTER" {
		err = client.ErrOutcomeUnknown.Wrap(err)
	}
	if !t.puts.Note(n, r.GetResult(), err) {
		return nil
	}
	return r.GetResult()
}

// probe puts a message to one node, master or not. So the time without a master does not depend on how clients search,
// and a master that was replaced keeps getting puts.
func (t *trial) probe(id int) {
	r := t.put(id, nil)
	if r == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if at := r.GetOffset(); at >= t.newest {
		t.newest = at
		if t.masters[len(t.masters)-1] != id {
			t.masters = append(t.masters, id)
			t.log.Printf("n%d answers PUT_OK", id)
		}
	}
	t.probes.mark()
}

func (t *trial) serves() bool { return t.probes.movedSince(time.Now().Add(-probeEvery * 3 / 2)) }

// role returns the node that answered PUT_OK last for 0, and the others for 1 and up.
func (t *trial) role(r int) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return (t.masters[len(t.masters)-1] + r) % t.copies
}

func (t *trial) masterCount() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.masters)
}

func (t *trial) must(err error) {
	if err != nil {
		t.abort(err)
	}
}

func (t *trial) wait(d time.Duration) { backoff.Sleep(t.ctx, d) }

// await ends the trial unless something comes true within healTime.
func (t *trial) await(what string, done func() bool) {
	err := wait.Limit{Patience: healTime, Pause: probeEvery}.Until(t.ctx, what, func() bool {
		t.must(t.Deaths())
		return done()
	})
	if err != nil && t.ctx.Err() == nil {
		for id := range t.copies {
			st, err := t.status(t.ctx, id)
			t.log.Printf("n%d: %v, error %v", id, st, err)
		}
		t.abort(err)
	}
}

func (t *trial) awaitClients() {
	now := time.Now()
	t.await("a master", func() bool { return t.probes.movedSince(now) })
	for _, w := range t.writers {
		t.await("the producers", func() bool { return w.movedSince(now) })
	}
	t.await("the readers", func() bool { return t.reader.movedSince(now) })
}

func (t *trial) awaitSuccessor(old int) {
	t.await("another master", func() bool { return t.role(0) != old })
}

// awaitGroup waits until all nodes follow the master and the group says that it is ready.
func (t *trial) awaitGroup() {
	for _, g := range []*trial{t, t.neighbour} {
		if g == nil {
			continue
		}
		if g.witness != nil { // the master may not know yet what has become of its witness
			g.await("both nodes in the witness's record", func() bool { return len(g.witnessed()) == 2 })
		}
		g.awaitSlaves(true)
	}
}

// awaitSlaves waits until all nodes follow the master, and with ready until the group says that it is ready.
func (t *trial) awaitSlaves(ready bool) {
	t.await(fmt.Sprintf("all slaves (with group_ready: %t)", ready), func() bool {
		for id := range t.copies {
			st, _ := t.status(t.ctx, id) // without an answer it is not ready
			if id != t.role(0) {
				if st.GetUpstream().GetState() != storagev1.LinkState_LINK_STATE_IN_SYNC {
					return false
				}
			} else if int(st.GetInSyncSlaves()) != t.copies-1 || ready && !st.GetFailover().GetGroupReady() {
				return false
			}
		}
		return true
	})
}

// promised returns the highest epoch that a node has promised, of those that respond.
func (t *trial) promised() (epoch int64) {
	for id := range t.copies {
		if !t.hit[id] {
			st, _ := t.status(t.ctx, id)
			epoch = max(epoch, st.GetPromisedEpoch())
		}
	}
	return epoch
}

// bounds are what a step may do to the group. The other pair of the layout mutual must be undisturbed.
type bounds struct {
	changes   int           // of the master
	pause     time.Duration // without a master while a quorum is under no fault
	sameEpoch bool
	planned   bool // producers keep to pause too
}

// step does something to a group that is ready, waits until it is so again, and holds what happened against the bounds.
func (t *trial) step(b bounds, do func()) {
	t.awaitGroup()
	t.measure(b, func() {
		epoch := t.promised()
		do()
		t.awaitGroup()
		if now := t.promised(); b.sameEpoch && now > epoch && !t.noisy() {
			t.bad.Add("step %d: epoch %d became %d", len(t.pauses)+1, epoch, now)
		}
	})
}

// measure is step for a group in any state.
func (t *trial) measure(b bounds, do func()) {
	if t.neighbour == nil {
		t.measureOwn(b, do)
		return
	}
	t.measureOwn(b, func() { t.neighbour.measureOwn(undisturbed, do) })
}

// measureOwn is measure without the other pair.
func (t *trial) measureOwn(b bounds, do func()) {
	if t.ctx.Err() != nil {
		return
	}
	masters := t.masterCount()
	t.quorate, t.faults = []span{{from: time.Now()}}, 0
	do()
	t.awaitClients()
	t.quorate[len(t.quorate)-1].to = time.Now()
	t.judge(b, t.masterCount()-masters)
}

func (t *trial) judge(b bounds, changes int) {
	group, readers, producers := t.probes.pause(t.quorate), t.reader.pause(t.quorate, t.felled...), time.Duration(0)
	for _, w := range t.writers {
		producers = max(producers, w.pause(t.quorate, t.felled...))
	}
	t.pauses, t.changes = append(t.pauses, group), t.changes+changes
	t.producers, t.readers = max(t.producers, producers), max(t.readers, readers)
	step := fmt.Sprintf("step %d", len(t.pauses))
	t.log.Printf("%s: %d changes; pauses: group %v, producers %v, readers %v", step, changes, group, producers, readers)
	if t.noisy() {
		b.changes++
	}
	if changes > b.changes {
		t.bad.Add("%s: the master changed %d times, at most %d are allowed", step, changes, b.changes)
	}
	t.within(step+": the time without a master", group, b.pause)
	t.within(step+": the pause of a reader", readers, b.pause+readerLag)
	if !b.planned {
		b.pause += producerLag
	}
	t.within(step+": the pause of a producer", producers, b.pause)
}

func (t *trial) within(what string, took, bound time.Duration) {
	bound += t.slack
	if took > bound {
		t.bad.Add("%s is %v, at most %v are allowed", what, took.Round(time.Millisecond), bound)
	}
}

// noisy reports whether -slack has declared the machine busy. A stalled master may then be replaced without a fault.
func (t *trial) noisy() bool { return t.slack > 0 }
