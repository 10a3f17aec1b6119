package proxyfaults

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/rig/faults"
	"github.com/tandemlog/tandem/pkg/backoff"
)

// deck returns each step of the scene pairs once, in a random order. One broker group always has a master.
func (p *pairs) deck(ctx context.Context) []step {
	sync, async := p.brokers[0], p.brokers[1]
	first := p.dice.IntN(2)
	retired, restored := p.brokers[first], p.brokers[1-first]
	resize := func(topic string, read, write int32) func() {
		return func() { p.resizeBy(ctx, topic, read, write) }
	}
	all := []step{
		{"sync-master-down", func() { p.masterDown(ctx, sync, p.long, async) }},
		{"async-master-down", func() { p.lagging(ctx, async, p.long/3, nil) }},
		{"sync-slave-down", func() { p.slaveDown(ctx, sync) }},
		{"sync-promoted", func() { p.promoteInSync(ctx, sync) }},
		{"sync-forced", func() { p.lagging(ctx, sync, p.short, oneWay) }},
		{"async-forced", func() { p.lagging(ctx, async, p.short, func(message) bool { return true }) }},
		{"handover", func() {
			p.disturb()
			must.Do(sync.ChangeMaster(ctx, sync.master))
			must.Do(async.ChangeMaster(ctx, async.master))
		}},
		{"retire", func() { p.retire(ctx, retired) }},
		{"restore", func() { p.restore(ctx, restored) }},
		{"proxies-restarted", func() { p.restartProxies(ctx, p.nodes()...) }},
		{"proxies-killed", func() { p.killProxies(ctx) }},
		{"normal-grows", resize(push.Topic, 2, 2)},
		{"normal-shrinks", resize(push.Topic, -1, -1)},
		{"fifo-grows", resize(fifo.Topic, 1, 1)},
		{"fifo-shrinks", resize(fifo.Topic, 0, -2)},
		{"reset-back", func() { p.resetAll(ctx, p.short) }},
		{"reset-forward", func() { p.resetAll(ctx, 0) }},
	}
	p.dice.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}

// core returns the processes of a node's storage and config sync node. A separate proxy outlives them.
func core(n *cluster.Node) []*faults.Process {
	return slices.Compact([]*faults.Process{n.Storage(), n.Sync()})
}

func (b *broker) roles() (master, slave *cluster.Node) { return b.Nodes[b.master], b.Nodes[1-b.master] }

// masterDown kills a master and the other pair's slave. The proxy of the remaining slave starts anew in their absence.
func (p *pairs) masterDown(ctx context.Context, b *broker, d time.Duration, other *broker) {
	master, slave := b.roles()
	otherMaster, otherSlave := other.roles()
	down := append(core(master), core(otherSlave)...)
	p.kill(down...)
	backoff.Sleep(ctx, d/3)
	restarted := []*cluster.Node{slave}
	for _, n := range []*cluster.Node{master, otherMaster, otherSlave} {
		if n.Process(cluster.Proxy) != n.Storage() {
			restarted = append(restarted, n)
		}
	}
	for _, n := range restarted {
		p.restartProxy(ctx, n)
	}
	backoff.Sleep(ctx, d*2/3)
	must.Do(faults.Resume(down...))
}

// slaveDown kills a slave. Groups are reset in its absence, and listeners fail.
func (p *pairs) slaveDown(ctx context.Context, b *broker) {
	_, slave := b.roles()
	p.kill(core(slave)...)
	p.poison()
	backoff.Sleep(ctx, p.long/2)
	p.resetAll(ctx, p.short)
	backoff.Sleep(ctx, p.long/2)
	must.Do(faults.Resume(core(slave)...))
}

// poison sends some messages on which all listeners fail.
func (p *pairs) poison() {
	for _, c := range p.load.Clients {
		p.load.order(c, push.Topic, "poison")
		p.load.order(c, fifo.Topic, "poison")
	}
}

// lagging lets a slave fall behind, and kills its master. The slave stands in for so long. Then it is promoted by
// force, with mayLose for what it lacks; without mayLose the master returns.
func (p *pairs) lagging(ctx context.Context, b *broker, d time.Duration, mayLose func(message) bool) {
	master, slave := b.roles()
	p.poison() // the slave gets these messages, and lacks their retries
	backoff.Sleep(ctx, 200*time.Millisecond)
	p.kill(core(slave)...)
	backoff.Sleep(ctx, p.short)
	p.kill(core(master)...)
	must.Do(faults.Resume(core(slave)...))
	backoff.Sleep(ctx, d)
	if mayLose != nil {
		p.promote(ctx, b, mayLose, "--force")
	}
	must.Do(faults.Resume(core(master)...))
}

// promoteInSync replaces a killed sync master by its slave, which has all that was confirmed.
func (p *pairs) promoteInSync(ctx context.Context, b *broker) {
	master, _ := b.roles()
	p.kill(core(master)...)
	backoff.Sleep(ctx, p.short)
	p.promote(ctx, b, oneWay)
	must.Do(faults.Resume(core(master)...))
}

func (p *pairs) promote(ctx context.Context, b *broker, mayLose func(message) bool, flags ...string) {
	_, slave := b.roles()
	p.await(ctx, "the slave", func() bool { return b.Status(ctx, slave.ID) != nil })
	p.replace(ctx, b, slave, mayLose, func() {
		must.Do(p.ctl(ctx, append([]string{"promote", slave.Addr, "--yes", "--addr", slave.Addr}, flags...)...))
	})
}

// replace gives up what the stopped master's log has beyond that of the next one, and then has begin make that the
// master. It fills the queues past their old ends at once, so a consumer that stays at its old offset skips messages.
func (p *pairs) replace(
	ctx context.Context, b *broker, next *cluster.Node, mayLose func(message) bool, begin func(),
) {
	_, end := readLog(next.Dir, b.name, 0)
	p.readLogs()
	p.history.Read()
	tail := p.truncate(b, end, mayLose)
	p.Say("  node %d of %s becomes master at offset %d, without %d records", next.ID, b.name, end, len(tail))
	p.tails, b.master = append(p.tails, tail...), next.ID
	begin()
	lost := map[place]int{}
	for _, e := range tail {
		lost[e.Queue]++
	}
	for at, count := range lost {
		if writable := p.writable[at.Topic]; at.ID < writable {
			p.fill(ctx, b, at, count+1)
		}
	}
	backoff.Sleep(ctx, p.short/2)
}

// restore makes a backup, and restores it a while later. Proxies of other nodes and all clients keep running.
func (p *pairs) restore(ctx context.Context, b *broker) {
	master, _ := b.roles()
	first, began := b.Nodes[0], time.Now()
	file := filepath.Join(p.dir, fmt.Sprint("backup-", began.Unix()))
	later := func(m message) bool { return oneWay(m) || !p.history.SentAt[m].Before(began) }
	all := append(core(first), core(b.Nodes[1])...)
	p.poison()
	must.Do(p.ctl(ctx, "backup", file+".tar", "--addr", master.Addr))
	backoff.Sleep(ctx, p.short)
	p.disturb()
	must.Do(faults.Terminate(cluster.Patience, all...))
	p.readLogs()
	for _, n := range b.Nodes {
		must.Do(os.Rename(n.Dir, file+"-"+n.Name))
	}
	must.Do(p.ctl(ctx, "restore", file+".tar", first.Dir))
	p.replace(ctx, b, first, later, func() {
		must.Do(faults.Resume(all...))
		b.ready(ctx)
	})
}

// retire retires a broker group, and takes that back. A short scene does not wait until the group can be removed.
func (p *pairs) retire(ctx context.Context, b *broker) {
	p.remaps = append(p.remaps, time.Now())
	command := []string{"retire", b.name, "--addr", p.nameServer, "--yes", "--force"}
	wait := func(limit time.Duration) (over bool, _ error) {
		waiting, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		err := p.ctl(waiting, append(command, "--wait")...)
		return err != nil && waiting.Err() != nil, err
	}
	over, err := wait(p.long)
	if over && p.duration >= fullLength { // on a busy machine the slowest group catches up only without load
		paused := p.load.pause(true)
		_, err = wait(closeWithin)
		p.load.pause(paused)
	}
	switch {
	case err == nil:
		p.Say("  %s can be removed", b.name)
		p.checkRemovable(ctx, b)
	case !over || p.duration >= fullLength:
		must.Do(err)
	}
	p.remaps = append(p.remaps, time.Now())
	must.Do(p.ctl(ctx, append(command, "--undo")...))
}

// checkRemovable notes what a group has not finished in a retired broker group, and what that stores from now on.
func (p *pairs) checkRemovable(ctx context.Context, b *broker) {
	p.history.Read()
	p.readLogs()
	for _, e := range b.log {
		for _, g := range p.groups {
			s := p.history.Handling(g.Name, e.message)
			// The retry of a failed message may wait in the other broker group.
			if g.Topic == e.Queue.Topic && s.Failed == 0 && p.facts.Waits(g, e.message, e.QueueCopy) {
				p.afterRetirement = append(p.afterRetirement, fmt.Sprintf("%v waits for %s", e.message, g.Name))
			}
		}
	}
	had := len(b.log)
	backoff.Sleep(ctx, p.short/2)
	p.readLogs()
	for _, e := range b.log[had:] {
		p.afterRetirement = append(p.afterRetirement, fmt.Sprintf("%v is stored in %v", e.message, e.Queue))
	}
}

// restartProxies is a rolling restart. A broker takes its node with it.
func (p *pairs) restartProxies(ctx context.Context, nodes ...*cluster.Node) {
	for _, n := range nodes {
		if n.Process(cluster.Proxy) == n.Storage() {
			p.disturb()
		}
		p.restartProxy(ctx, n)
		p.awaitClients(ctx)
	}
}

func (p *pairs) restartProxy(ctx context.Context, n *cluster.Node) {
	must.Do(n.Process(cluster.Proxy).Terminate(cluster.Patience))
	must.Do(p.AddProxy(ctx, n))
}

// killProxies kills the proxies of both slaves, and so the slaves that are brokers.
func (p *pairs) killProxies(ctx context.Context) {
	var all []*faults.Process
	for _, b := range p.brokers {
		_, slave := b.roles()
		all = append(all, slave.Process(cluster.Proxy))
	}
	p.kill(all...)
	backoff.Sleep(ctx, p.short/2)
	must.Do(faults.Resume(all...))
}

// resizeBy changes the numbers of a topic's queues, which stay within 2 and 8.
func (p *pairs) resizeBy(ctx context.Context, topic string, read, write int32) {
	if topic == fifo.Topic {
		p.remaps = append(p.remaps, time.Now())
	}
	read = min(max(p.readQueues[topic]+read, 2), 8)
	p.writable[topic] = min(max(p.writable[topic]+write, 2), read)
	p.resize(ctx, topic, read, p.writable[topic])
}

func (p *pairs) resetAll(ctx context.Context, back time.Duration) {
	for _, g := range p.groups {
		p.reset(ctx, g, back)
	}
}

// ctl runs tandemctl.
func (p *pairs) ctl(ctx context.Context, words ...string) error {
	out, err := cluster.Output(ctx, "", p.Tandemctl(p.Bin, words...)...)
	if err != nil {
		return fmt.Errorf("%w\n%s", err, out)
	}
	return nil
}
