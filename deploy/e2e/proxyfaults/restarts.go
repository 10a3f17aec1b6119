package proxyfaults

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/rig/faults"
	"github.com/tandemlog/tandem/pkg/backoff"
)

// playRolling restarts all processes twice while the ordered group works off a backlog: first each node as a whole
// while messages are sent, then process by process while the log stands still.
func (r *run) playRolling(ctx context.Context) {
	for range 150 {
		for _, p := range r.load.Clients {
			r.load.order(p, fifo.Topic, "good")
		}
	}
	for _, together := range []bool{true, false} {
		r.load.pause(!together)
		for _, some := range r.restartOrder(together) {
			master := must.Get(r.Ready(ctx))
			r.Say("restart of %s and %d more (node %d leads)", some[0].Name, len(some)-1, master)
			restart(some...)
			r.awaitConsumption(ctx)
		}
	}
	r.audit(ctx)
	r.judgeOverlaps()
	repeats, _ := r.facts.Repeats(fifo, everyMessage)
	r.None("rolling: repeats", judge.Texts(repeats))
	refused := r.logged("INVALID_RECEIPT_HANDLE", cluster.Proxy)
	r.None("rolling: refused acknowledgements", refused)
}

// restartOrder returns the processes that are restarted at the same time: storage and config sync of each node,
// together or not, and then the witness and each proxy. A broker comes once.
func (r *run) restartOrder(together bool) (all [][]*faults.Process) {
	var proxies [][]*faults.Process
	for _, n := range r.Nodes {
		node := n.Processes()
		if len(node) == 3 {
			node, proxies = node[:2], append(proxies, node[2:])
		}
		if together || len(node) == 1 {
			all = append(all, node)
		} else {
			all = append(all, node[1:], node[:1])
		}
	}
	if r.witness != nil {
		all = append(all, []*faults.Process{r.witness.Process})
	}
	return append(all, proxies...)
}

// awaitConsumption waits until the ordered group has finished a message in each queue, on average.
func (r *run) awaitConsumption(ctx context.Context) {
	must.Get(r.Ready(ctx))
	h := r.history
	h.Read()
	had := h.Count("consumed")
	r.await(ctx, "the listeners", func() bool {
		return h.Count("consumed") >= min(had+8, len(h.Sent))
	})
}

// logged returns the lines with a text in the logs of a service and of brokers, those of earlier forms too.
func (r *run) logged(text, service string) (lines []string) {
	files := must.Get(os.ReadDir(r.dir))
	for _, f := range files {
		if !strings.HasPrefix(f.Name(), service) && !strings.HasPrefix(f.Name(), "broker") {
			continue
		}
		log := must.Get(os.ReadFile(filepath.Join(r.dir, f.Name())))
		for line := range strings.Lines(string(log)) {
			if strings.Contains(line, text) {
				lines = append(lines, line)
			}
		}
	}
	return lines
}

// playUpgrade upgrades node 1 and a proxy, moves the master to and fro, and then upgrades the rest.
func (r *run) playUpgrade(ctx context.Context) {
	upgrade := func(all ...*faults.Process) {
		for _, p := range all {
			p.Bin = filepath.Join(r.Bin, filepath.Base(p.Bin))
		}
		restart(all...)
	}
	upgradeProxy := func(i int) step {
		return step{fmt.Sprint("upgrade of proxy ", i), func() { upgrade(r.proxy(i)) }}
	}
	upgradeNode := func(i int) step {
		n := r.Nodes[i]
		if r.Form.Of(i) == cluster.Broker {
			return step{fmt.Sprintf("node %d becomes a broker", i), func() { must.Do(n.Turn(cluster.Broker, r.Bin)) }}
		}
		return step{fmt.Sprint("upgrade of node ", i), func() { upgrade(n.Storage(), n.Sync()) }}
	}
	promote := func(node int, release string) step {
		return step{fmt.Sprintf("node %d (%s) becomes master", node, release), func() {
			must.Do(r.ChangeMaster(ctx, (node+len(r.Nodes)-1)%len(r.Nodes)))
		}}
	}
	steps := []step{
		upgradeNode(1), promote(1, "new"), promote(2, "old"), upgradeProxy(0),
		promote(1, "new"), promote(0, "old"), upgradeNode(2), upgradeNode(0),
	}
	if r.Form.Of(1) != cluster.Broker {
		steps = append(steps, upgradeProxy(1))
	}
	for _, s := range steps {
		r.Say("%s", s.name)
		s.do()
		r.awaitClients(ctx)
		backoff.Sleep(ctx, calm/3)
	}
	unreadable := r.logged("cannot be read", cluster.ConfigSync)
	r.None("upgrade: snapshots that a node could not read", unreadable)
	r.audit(ctx)
}
