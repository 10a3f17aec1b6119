package app

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/tandemlog/tandem/services/configsync/internal/registry"
	"github.com/tandemlog/tandem/services/configsync/internal/table"
	"github.com/tandemlog/tandem/services/configsync/internal/table/entry"
)

// oracle records what clients were answered, what tables each epoch began with, and what tables its master's polled peers had.
type oracle struct {
	acked   map[string]acked           // topics by name, as last answered
	deleted map[string][]entry.Version // when they were deleted
	unsure  map[string]bool            // nothing is promised about these, until their next change is acknowledged
	sure    map[string]entry.Version   // the version of that change
	offsets map[string]entry.QueueOffset
	delays  map[int32]entry.Delay
	top     int64 // the last epoch that was judged

	mu      sync.Mutex // guards the following, which nodes write down
	periods map[int64]*period
	begun   []*period // in the order in which they began
}

// acked is the answer to a change of a topic.
type acked struct {
	created bool
	version entry.Version // with it
}

// period is how an epoch began.
type period struct {
	epoch   int64
	topics  *table.Table // nil: it has not begun
	answers map[int]answer
	polled  []int // nodes that its master polled, as that says
}

// answer is what a node had when it answered the poll of a master whose epoch had not begun.
type answer struct {
	topics  *table.Table
	version entry.Version
}

// promised is what a node had when it answered a master's poll. From then on it takes nothing of a lower epoch, also after a restart.
type promised struct {
	epoch   int64
	version entry.Version
}

func newOracle() oracle {
	return oracle{
		acked: map[string]acked{}, deleted: map[string][]entry.Version{}, unsure: map[string]bool{},
		sure:    map[string]entry.Version{},
		offsets: map[string]entry.QueueOffset{}, delays: map[int32]entry.Delay{}, periods: map[int64]*period{},
	}
}

// period returns that of an epoch. o.mu is held.
func (o *oracle) period(epoch int64) *period {
	if o.periods[epoch] == nil {
		o.periods[epoch] = &period{epoch: epoch, answers: map[int]answer{}}
	}
	return o.periods[epoch]
}

// simTables are the tables as role, syncer and rpc change them. They write down how an epoch begins, and look after each change.
type simTables struct {
	*registry.Registry
	n *simNode
	p *simParts
}

func (t *simTables) Lead(ctx context.Context, epoch int64) error {
	w := t.n.w
	unpolled := t.p.role.State().Unpolled
	w.mu.Lock()
	r := w.period(epoch)
	if r.topics == nil {
		r.polled = nil
		for i := range w.nodes {
			if i != t.n.id && !slices.Contains(unpolled, simAddr(i)) {
				r.polled = append(r.polled, i)
			}
		}
	}
	w.mu.Unlock()
	err := t.Registry.Lead(ctx, epoch)
	w.found(t.n, t.Snapshot(entry.Topics))
	return err
}

func (t *simTables) Join(ctx context.Context, peer *table.Table) (table.Report, error) {
	r, err := t.Registry.Join(ctx, peer)
	t.n.checkPromise()
	return r, err
}

func (t *simTables) Follow(ctx context.Context, d *table.Delta, o table.FollowOptions) (table.Report, error) {
	r, err := t.Registry.Follow(ctx, d, o)
	t.n.checkPromise()
	return r, err
}

func (t *simTables) PutTopic(ctx context.Context, c *entry.TopicConfig, cond registry.Condition) (table.Entry, error) {
	e, err := t.Registry.PutTopic(ctx, c, cond)
	t.n.checkPromise()
	return e, err
}

func (t *simTables) DeleteTopic(ctx context.Context, name string, c registry.Condition) error {
	err := t.Registry.DeleteTopic(ctx, name, c)
	t.n.checkPromise()
	return err
}

// found notes the table of a node that has just stamped it, or comes back with it after a crash: so its epoch began.
func (w *world) found(n *simNode, topics *table.Table) {
	w.mu.Lock()
	defer w.mu.Unlock()
	epoch := topics.Version().State
	r := w.period(epoch)
	if r.topics != nil || w.owner[epoch] != n {
		return
	}
	r.topics = topics
	w.begun = append(w.begun, r)
	w.note("begun", "node", n.id, "epoch", epoch, "polled", fmt.Sprint(r.polled), "topics", topics.Version().String())
}

// noteAnswer records a node's answer to the master of an epoch that is about to begin.
func (w *world) noteAnswer(to *simNode, process *simParts, epoch int64, version entry.Version) {
	topics := process.registry.Snapshot(entry.Topics)
	w.mu.Lock()
	if r := w.period(epoch); r.topics == nil {
		r.answers[to.id] = answer{topics, version}
	}
	w.mu.Unlock()
	w.note("answer", "node", to.id, "epoch", epoch, "topics", version.String())
	own := to.role.Role()
	to.mu.Lock()
	if to.live == process && !to.dead.Load() && epoch > to.promised.epoch && (!own.Master || own.Epoch < epoch) {
		to.promised = promised{epoch, version}
	}
	to.mu.Unlock()
}

// checkPromise fails the test where a node has taken something of a lower epoch since it answered a master's poll.
func (n *simNode) checkPromise() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.live == nil {
		return
	}
	now := n.live.registry.Snapshot(entry.Topics).Version()
	if n.promised.epoch > now.State && n.promised.version != now {
		n.w.t.Errorf("schedule %d: node %d answered the master of epoch %d with topics at %v, and has %v now", n.w.seed, n.id, n.promised.epoch, n.promised.version, now)
		n.promised = promised{}
	}
}

// look compares the node's tables with what they were.
func (n *simNode) look() {
	p := n.parts()
	if p == nil || n.dead.Load() {
		return
	}
	n.checkPromise()
	for _, k := range entry.Kinds() {
		if err := p.registry.CheckComplete(k); err != nil {
			n.w.t.Errorf("node %d: %v", n.id, err)
		}
		now := p.registry.Snapshot(k)
		if before := n.seen[k]; before != nil {
			n.w.compare(n.id, before, now)
		}
		if k.Offsets() && now != n.seen[k] {
			n.w.logs.checkNoneSkipped(n.id, now)
		}
		n.seen[k] = now
	}
}

// compare fails the test where a table has lost an entry or an offset went back.
func (w *world) compare(id int, before, now *table.Table) {
	for e := range before.Ascend("") {
		next, ok := now.Get(e.Key)
		switch v := e.Value.(type) {
		case *entry.TopicConfig:
			deleted := slices.ContainsFunc(w.deleted[e.Key], func(v entry.Version) bool { return v.Compare(before.Version()) > 0 })
			// A node that led in the dark, from before a deletion, had stamped the topic with a version above the deletion's.
			if last, known := w.acked[e.Key]; known && !last.created {
				deleted = true
			}
			unsure := w.unsure[e.Key] || now.Version().Compare(w.sure[e.Key]) < 0
			if !ok && !unsure && !deleted {
				w.t.Errorf("node %d has lost topic %s: %v, before %v", id, e.Key, now.Version(), before.Version())
			}
		case *entry.Offsets:
			have, _ := next.Value.(*entry.Offsets)
			for q := range v.All() {
				if h, there := have.Get(q.Queue); !there || h.Join(q) != h {
					w.t.Errorf("node %d: %s goes from %v to %v, %v, before %v", id, e.Key, q, h, now.Version(), before.Version())
				}
			}
		case *entry.Delay:
			if have, there := next.Value.(*entry.Delay); !there || have.Join(v) != have {
				w.t.Errorf("node %d: delay level %s goes from %v to %v, %v, before %v", id, e.Key, v, have, now.Version(), before.Version())
			}
		}
	}
}

// judge checks epochs that have begun. An acknowledged change that the new master lacks is unsure from then on, and no peer that the
// master polled may have had it. An epoch that began after a higher one does not count.
func (w *world) judge() {
	w.mu.Lock()
	begun := w.begun
	w.begun = nil
	w.mu.Unlock()
	for _, r := range begun {
		if r.epoch <= w.top {
			continue
		}
		w.top = r.epoch
		w.counts.Opened++
		w.counts.Polled += len(r.polled)
		for name, last := range w.acked {
			if _, there := r.topics.Get(name); there == last.created || w.unsure[name] || last.version.State >= r.epoch {
				continue
			}
			if name == "Base" && w.hasTopics() {
				w.t.Errorf("schedule %d: epoch %d began without the tables that a node still has", w.seed, r.epoch)
			}
			w.unsure[name] = true
			for _, i := range r.polled {
				a := r.answers[i]
				if a.topics == nil {
					w.t.Errorf("schedule %d: epoch %d: node %d counts as polled and was not asked", w.seed, r.epoch, i)
					continue
				}
				if _, theirs := a.topics.Get(name); theirs == last.created && a.version.Compare(last.version) >= 0 {
					w.t.Errorf("schedule %d: epoch %d began without the change of topic %s to %+v, which node %d, at %v, had when it was polled", w.seed, r.epoch, name, last, i, a.version)
				}
			}
		}
	}
}

// answered notes the answer to a change of a topic.
func (w *world) answered(n *simNode, name string, created bool, err error, epoch int64, version entry.Version) {
	w.note("change", "node", n.id, "epoch", epoch, "topic", name, "created", created, "err", err, "version", version.String())
	w.judge()
	epoch = max(epoch, version.State)
	switch {
	case n.dead.Load() || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, registry.ErrFaulted):
		w.unsure[name] = true // it may have happened
	case err != nil:
	case epoch < max(w.top, n.forgot): // a former master, or one whose disk has not kept the higher epoch
		w.unsure[name] = true
	default:
		w.acked[name] = (acked{created, version})
		if w.unsure[name] {
			delete(w.unsure, name)
			w.sure[name] = version
		}
		if !created {
			w.deleted[name] = append(w.deleted[name], version)
		}
	}
}

// has reports whether some node's table fits.
func (w *world) has(k entry.Kind, fits func(*table.Table) bool) bool {
	return slices.ContainsFunc(w.nodes[:], func(n *simNode) bool { return n.seen[k] != nil && fits(n.seen[k]) })
}

// hasTopics reports whether some node has the topic that all nodes began with.
func (w *world) hasTopics() bool {
	return w.has(entry.Topics, func(t *table.Table) bool { _, there := t.Get("Base"); return there })
}

// giveUpLastCopies ends the promises about what no node has any more after a wipe.
func (w *world) giveUpLastCopies() {
	for name, last := range w.acked {
		if !w.has(entry.Topics, func(t *table.Table) bool { return t.Version().Compare(last.version) >= 0 }) {
			w.unsure[name] = true
		}
	}
	for key, q := range w.offsets {
		topic, group, _ := entry.SplitOffsetKey(key)
		covers := func(t *table.Table) bool { h, ok := t.Offset(topic, group, 0); return ok && h.Join(q) == h }
		if !w.has(entry.ConsumerOffsets, covers) {
			delete(w.offsets, key)
		}
	}
	for level, d := range w.delays {
		covers := func(t *table.Table) bool { h, ok := t.Delay(level); return ok && *h.Join(&d) == h }
		if !w.has(entry.DelayOffsets, covers) {
			delete(w.delays, level)
		}
	}
}

// holds notes an offset that was answered as durable.
func (w *world) holds(n *simNode, topic string) {
	if q, ok := n.parts().registry.Offset(topic, "G", 0); ok && !n.dead.Load() {
		key := entry.OffsetKey(topic, "G")
		w.offsets[key] = w.offsets[key].Join(q)
	}
}

// holdsDelay notes the offset of a delay level that was answered.
func (w *world) holdsDelay(n *simNode, level int32) {
	if d, ok := n.parts().registry.Snapshot(entry.DelayOffsets).Delay(level); ok && !n.dead.Load() {
		old := w.delays[level]
		w.delays[level] = *old.Join(&d)
	}
}

// equal says what differs.
func (w *world) equal() string {
	for _, n := range w.nodes {
		p := n.parts()
		if p == nil {
			return fmt.Sprintf("node %d is down", n.id)
		}
		for _, k := range entry.Kinds() {
			a, b := w.nodes[0].parts().registry.Snapshot(k), p.registry.Snapshot(k)
			if a.Sum() != b.Sum() || a.Version() != b.Version() {
				return fmt.Sprintf("%v of node 0 at %v, of node %d at %v: %v", k, a.Version(), n.id, b.Version(), p.syncer.State(k))
			}
		}
	}
	return ""
}

// check holds what all have in the end against what was answered.
func (w *world) check() {
	r := w.nodes[0].parts().registry
	w.counts.Topics, w.counts.Unsure, w.counts.Offsets = len(w.acked), len(w.unsure), len(w.offsets)
	w.logs.checkLowered(r.Snapshot(entry.ConsumerOffsets))
	w.logs.checkLowered(r.Snapshot(entry.DelayOffsets))
	for name, last := range w.acked {
		if _, there := r.Snapshot(entry.Topics).Get(name); there != last.created && !w.unsure[name] {
			w.t.Errorf("schedule %d: topic %s: answered %+v, there %v", w.seed, name, last, there)
		}
	}
	for level, d := range w.delays {
		if have, ok := r.Snapshot(entry.DelayOffsets).Delay(level); !ok || *have.Join(&d) != have {
			w.t.Errorf("schedule %d: delay level %d: answered %v, in the end %v", w.seed, level, d, have)
		}
	}
	for key, q := range w.offsets {
		topic, group, _ := entry.SplitOffsetKey(key)
		if have, ok := r.Snapshot(entry.ConsumerOffsets).Offset(topic, group, 0); !ok || have.Join(q) != have {
			w.t.Errorf("schedule %d: %s: answered as durable %v, in the end %v", w.seed, key, q, have)
		}
	}
}
