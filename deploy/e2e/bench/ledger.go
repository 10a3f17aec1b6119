package main

import (
	"context"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/cluster"
	"github.com/tandemlog/tandem/pkg/client/ledger"
)

// startLedger starts a ledger of three as users run it, on a new folder below v.disk or v.mem.
func (v *revision) startLedger(ctx context.Context, in *scope, below string) (cluster.Ledger, error) {
	l, err := v.launcher(ctx, in, below, "ledger")
	if err != nil {
		return nil, err
	}
	nodes := l.Ledger(l.Dir, "mappedFileSizeForEntryData=256MiB", "mappedFileSizeForEntryIndex=32MiB")
	c, err := ledger.Dial(ledger.Options{Addresses: nodes.Addrs()})
	if err != nil {
		return nil, err
	}
	defer c.Close() //nolint:errcheck // nothing is under way
	if err := l.Bootstrap(ctx, nodes); err != nil {
		return nil, err
	}
	return nodes, l.Await(ctx, "a leader", func() bool {
		_, err := c.Appender(ledger.AppenderOptions{}).Append(ctx, []byte("first"))
		return err == nil
	})
}

// appendBy measures appends of 200 bytes by a client to this round's ledger, so many under way at a time.
func appendBy(plain string, under int) measurement {
	return func(ctx context.Context, v *revision, name string) (map[string]float64, error) {
		nodes, err := shared(&v.inRound, "ledger of "+v.name, func() (cluster.Ledger, error) {
			return v.startLedger(ctx, &v.inRound, v.mem)
		})
		if err != nil {
			return nil, err
		}
		return v.appendTo(ctx, nodes, name, calls{plain, under, bodySize, v.time})
	}
}

func (v *revision) appendTo(ctx context.Context, g cluster.Ledger, name string, c calls) (map[string]float64, error) {
	all := processes{}
	for _, n := range g {
		all[n.Name] = service{n.Process}
	}
	return v.call(ctx, name, all, "append addrs="+strings.Join(g.Addrs(), ","), c)
}
