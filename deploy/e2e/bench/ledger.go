package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/pkg/client/ledger"
)

// startLedger starts a ledger of three as users run it, on a new folder.
func (v *revision) startLedger(ctx context.Context, in *scope, settings ...string) cluster.Ledger {
	l := v.launcher(ctx, in, "ledger")
	nodes := l.Ledger(l.Dir, append(settings, "mappedFileSizeForEntryData=256MiB", "mappedFileSizeForEntryIndex=32MiB")...)
	c := must.Get(ledger.Dial(ledger.Options{Addresses: nodes.Addrs()}))
	defer c.Close() //nolint:errcheck // nothing is under way
	must.Do(l.Bootstrap(ctx, nodes))
	must.Do(l.Await(ctx, "a leader", func() bool {
		_, err := c.Appender(ledger.AppenderOptions{}).Append(ctx, []byte("first"))
		return err == nil
	}))
	return nodes
}

// appendBy measures appends of 200 bytes by a client to this round's ledger with these settings, so
// many under way at a time.
func appendBy(plain string, under int, settings ...string) measurement {
	return func(ctx context.Context, v *revision, name string) figures {
		nodes := shared(&v.inRound, fmt.Sprint("ledger of ", v.name, settings), func() cluster.Ledger {
			return v.startLedger(ctx, &v.inRound, settings...)
		})
		return v.appendTo(ctx, nodes, name, calls{plain, under, bodySize, v.time})
	}
}

func (v *revision) appendTo(ctx context.Context, g cluster.Ledger, name string, c calls) figures {
	all := processes{}
	for _, n := range g {
		all[n.Name] = service{n.Process}
	}
	return v.call(ctx, name, all, "append addrs="+strings.Join(g.Addrs(), ","), c)
}

// tailBy measures a command of the load program that tails a follower of this round's ledger for tails.
func tailBy(command string) measurement {
	return func(ctx context.Context, v *revision, name string) figures {
		nodes := shared(&v.inRound, "tailed ledger of "+v.name, func() cluster.Ledger { return v.startTailed(ctx) })
		all := processes{}
		for _, n := range nodes {
			all[n.Name] = service{n.Process}
		}
		return v.call(ctx, name, all, command+" addrs="+strings.Join(nodes.Addrs(), ","), calls{"", 1, bodySize, v.time})
	}
}

// oldEntries is how many entries a ledger for tails begins with.
const oldEntries = 100_000

// startTailed starts a ledger with entries. Its first member is a follower, so all revisions read from the same role.
func (v *revision) startTailed(ctx context.Context) cluster.Ledger {
	nodes := v.startLedger(ctx, &v.inRound)
	c := must.Get(ledger.Dial(ledger.Options{Addresses: nodes.Addrs()}))
	defer c.Close() //nolint:errcheck // nothing is under way
	batch := slices.Repeat([][]byte{make([]byte, bodySize)}, 1000)
	for range oldEntries / len(batch) {
		must.Get(c.Appender(ledger.AppenderOptions{}).AppendBatch(ctx, batch))
	}
	if must.Get(c.FindLeader(ctx)) == nodes[0].Addr {
		slices.Reverse(nodes)
	}
	return nodes
}
