package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/faults"
	"github.com/tandemlog/tandem/pkg/backoff"
)

// release2 is the commit that the scene upgrade starts from.
const release2 = "a6b26c9"

// playRolling restarts all processes twice while the ordered group works off a backlog: first each node as a whole
// while messages are sent, then process by process while the log stands still.
func (r *run) playRolling(ctx context.Context) error {
	for range 150 {
		for _, p := range r.load.clients {
			r.load.order(p, fifo.topic, "good")
		}
	}
	for _, together := range []bool{true, false} {
		r.load.pause(!together)
		var all [][]*faults.Process
		for _, n := range r.Nodes {
			if node := []*faults.Process{n.Storage(), n.Sync()}; together {
				all = append(all, node)
			} else {
				all = append(all, node[1:], node[:1])
			}
		}
		for _, some := range append(all, []*faults.Process{r.proxy(0)}, []*faults.Process{r.proxy(1)}) {
			master, err := r.Ready(ctx)
			r.Say("restart of %s and %d more (node %d leads)", some[0].Name, len(some)-1, master)
			if err = errors.Join(err, restart(some...), r.awaitConsumption(ctx)); err != nil {
				return err
			}
		}
	}
	if err := r.audit(ctx); err != nil {
		return err
	}
	r.judgeOverlaps()
	repeats, _ := r.repeats(fifo, func(message, story) bool { return true })
	r.None("rolling: repeats", repeats)
	refused, err := logged("INVALID_RECEIPT_HANDLE", r.proxy(0), r.proxy(1))
	r.None("rolling: refused acknowledgements", refused)
	return err
}

// awaitConsumption waits until the ordered group has finished a message in each queue, on average.
func (r *run) awaitConsumption(ctx context.Context) error {
	if _, err := r.Ready(ctx); err != nil {
		return err
	}
	h := r.history
	h.read()
	had := h.counts["consumed"]
	return r.await(ctx, "the listeners", func() bool {
		return h.counts["consumed"] >= min(had+8, len(h.sent))
	})
}

// logged returns the lines with a text in the logs of processes.
func logged(text string, all ...*faults.Process) (lines []string, err error) {
	for _, p := range all {
		log, readErr := os.ReadFile(p.Log)
		for line := range strings.Lines(string(log)) {
			if strings.Contains(line, text) {
				lines = append(lines, line)
			}
		}
		err = errors.Join(err, readErr)
	}
	return lines, err
}

// playUpgrade upgrades node 1 and a proxy, moves the master to and fro, and then upgrades the rest.
func (r *run) playUpgrade(ctx context.Context) error {
	upgrade := func(all ...*faults.Process) step {
		return step{"upgrade of " + all[0].Name, func() error {
			for _, p := range all {
				p.Bin = filepath.Join(r.bin, filepath.Base(p.Bin))
			}
			return restart(all...)
		}}
	}
	upgradeNode := func(i int) step { return upgrade(r.Nodes[i].Storage(), r.Nodes[i].Sync()) }
	promote := func(node int, release string) step {
		return step{fmt.Sprintf("node %d (%s) becomes master", node, release), func() error {
			return r.ChangeMaster(ctx, (node+len(r.Nodes)-1)%len(r.Nodes))
		}}
	}
	copied := step{"node 2 (release 2) copies the snapshots", func() error { return r.awaitSnapshot(ctx, 2) }}
	for _, s := range []step{
		upgradeNode(1), promote(1, "new"), copied, promote(2, "release 2"), upgrade(r.proxy(0)),
		promote(1, "new"), copied, promote(0, "release 2"), upgradeNode(2),
		upgradeNode(0), upgrade(r.proxy(1)),
	} {
		r.Say("%s", s.name)
		if err := errors.Join(s.do(), r.awaitClients(ctx)); err != nil {
			return err
		}
		backoff.Sleep(ctx, r.calm/3)
	}
	unreadable, err := logged("cannot be read", r.Nodes[0].Sync(), r.Nodes[1].Sync(), r.Nodes[2].Sync())
	r.None("upgrade: snapshots that a node could not read", unreadable)
	return errors.Join(err, r.audit(ctx))
}

// awaitSnapshot waits until a node of release 2 has saved two further snapshots. It saves none that it cannot read.
func (r *run) awaitSnapshot(ctx context.Context, node int) error {
	var last []byte
	changes := -1
	return r.await(ctx, "snapshots at a node of release 2", func() bool {
		data, _ := os.ReadFile(filepath.Join(r.Nodes[node].Dir, "config/tandem/inflight")) // or none yet
		if bytes.Contains(data, []byte(simple.name)) && !bytes.Equal(data, last) {
			last, changes = data, changes+1
		}
		return changes >= 2
	})
}
