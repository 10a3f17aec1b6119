package main

import (
	"context"
	"fmt"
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
