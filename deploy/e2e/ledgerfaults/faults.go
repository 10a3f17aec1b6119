package ledgerfaults

import (
	"context"
	"errors"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/rig/faults"
	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
)

func (t *torture) inflict(ctx context.Context, f fault) {
	c, count := t.group, t.faults.count
	leader, term, _ := c.leader(ctx)
	id := (leader + f.Role) % copies
	if f.Kind == fullDisk && c.disk == nil {
		count(string(f.Kind) + " (not done: no tmpfs may be mounted)")
		return
	}
	if (f.Kind == wipe || f.Kind == relapse || f.Kind == replace) && t.diskLost.Swap(true) {
		count(string(f.Kind) + " (not done: a group spares one disk at a time)")
		return
	}
	count(string(f.Kind))
	switch f.Kind {
	case kill, killTwo, killAll:
		c.kill(ctx, f, id)
	case freeze:
		c.nodes[id].Freeze(true)
		backoff.Sleep(ctx, f.Lasts)
		c.nodes[id].Freeze(false)
	case usurp:
		c.nodes[leader].Freeze(true)
		wait, cancel := context.WithTimeout(ctx, 4*c.most)
		_, _, _ = c.awaitLeader(wait, term) // or no node can be elected while other faults last
		cancel()
		backoff.Sleep(ctx, f.Lasts/4)
		c.nodes[leader].Freeze(false)
	case transfer:
		call, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		_, err := ledgerv1.NewElectionServiceClient(c.conns[leader]).TransferLeadership(call, &ledgerv1.TransferLeadershipRequest{Target: c.nodes[id].Name})
		if err != nil {
			count("transfers refused")
		}
	case purge:
		t.purge(ctx, id)
	case outrun:
		c.nodes[id].Kill()
		backoff.Sleep(ctx, f.Lasts)
		t.purge(ctx, (id+1)%copies)
		c.start(id)
	case replace:
		t.beginReplacing(ctx, id)
	case wipe, relapse:
		t.fail(c.loseDisk(ctx, f, id))
	case intrude:
		t.fail(c.intrude(ctx, id, f.Lasts))
	case fullDisk:
		c.nodes[0].Excuse(true)
		_ = c.disk.Fill() // heal reports what is wrong with the disk
		backoff.Sleep(ctx, f.Lasts)
		_ = c.disk.Free()
	case cutOff, isolate, deafen, mute, slow:
		links := c.disturb(f, id)
		backoff.Sleep(ctx, f.Lasts)
		for _, p := range links {
			p.Heal()
		}
	}
}

// fail notes what has gone wrong during a fault, if anything has.
func (t *torture) fail(err error) {
	t.bookMu.Lock()
	defer t.bookMu.Unlock()
	t.badLog = errors.Join(t.badLog, err)
}

// purge writes what a node has committed into the book, and then has the group purge it.
func (t *torture) purge(ctx context.Context, id int) {
	t.bookMu.Lock()
	defer t.bookMu.Unlock()
	t.group.folders.RLock() // the node at the address is the member
	defer t.group.folders.RUnlock()
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	st, err := t.group.admin(id).Status(ctx, &ledgerv1.StatusRequest{})
	var log []entry
	if err == nil {
		log, err = t.group.readLog(ctx, id, t.book.next(), st.GetCommittedIndex())
	}
	if err == nil {
		t.badLog = errors.Join(t.badLog, t.book.add(log))
		_, err = t.group.admin(id).Purge(ctx, &ledgerv1.PurgeRequest{Before: t.book.next()})
	}
	if err != nil { // other faults are in the way
		t.faults.count("purges refused")
	}
}

func (c *group) kill(ctx context.Context, f fault, id int) {
	n := map[faultKind]int{kill: 1, killTwo: 2, killAll: 3}[f.Kind]
	for i := range n {
		c.nodes[(id+i)%copies].Kill()
	}
	backoff.Sleep(ctx, f.Lasts)
	for i := range n {
		c.start((id + i) % copies)
	}
}

func (c *group) start(id int) {
	c.folders.RLock()
	defer c.folders.RUnlock()
	_ = c.nodes[id].Start() // heal starts it again and reports why not
}

// disturb does to the links of a node what the fault says, and returns those to heal.
func (c *group) disturb(f fault, id int) []*faults.Link {
	var all []*faults.Link
	for pair, p := range c.links {
		away := pair[0] == id // it dialled
		if !away && pair[1] != id {
			continue
		}
		all = append(all, p)
		to, back := faults.Up, faults.Down // the ways to and from the node
		if away {
			to, back = faults.Down, faults.Up
		}
		switch f.Kind {
		case cutOff:
			p.Cut()
		case isolate:
			p.Hold(to, back)
		case deafen:
			p.Hold(to)
		case mute:
			p.Hold(back)
		case slow:
			p.Slow(time.Duration(f.Amount) * time.Millisecond)
		default: // The other faults do not touch links.
		}
	}
	return all
}
