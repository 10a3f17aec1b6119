package main

import (
	"context"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/cluster"
	client "github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/spawn"
	"github.com/tandemlog/tandem/pkg/testkit/worker"
)

// copies is how many nodes a replicated log has, the product's and those beside it.
const copies = 3

// ledger is a group of nodes as users run them.
type ledger struct {
	*cluster.Launcher
	nodes cluster.Ledger
}

// group returns this round's ledger.
func (v *revision) group(ctx context.Context) (_ *ledger, err error) {
	if v.ledger == nil {
		v.ledger, err = v.newLedger(ctx, v.folder())
	}
	return v.ledger, err
}

// newLedger starts a group below a new folder. It has to be ended after an error too.
func (v *revision) newLedger(ctx context.Context, dir string) (*ledger, error) {
	launcher, err := v.launcher(ctx, dir, "ledger")
	if err != nil {
		return nil, err
	}
	l := &ledger{launcher, launcher.Ledger(dir, "mappedFileSizeForEntryData=256MiB", "mappedFileSizeForEntryIndex=32MiB")}
	c, err := client.Dial(client.Options{Addresses: l.nodes.Addrs()})
	if err != nil {
		return l, err
	}
	defer c.Close() //nolint:errcheck // nothing is under way
	if err := l.Bootstrap(ctx, l.nodes); err != nil {
		return l, err
	}
	return l, l.Await(ctx, "a leader", func() bool {
		_, err := c.Appender(client.AppenderOptions{}).Append(ctx, []byte("first"))
		return err == nil
	})
}

// end kills all nodes.
func (l *ledger) end() error {
	if l == nil {
		return nil
	}
	return discard(l.Launcher)
}

// appendBy measures appends of 200 bytes by a client, so many under way at a time: over one stream or, plain, by as many
// callers.
func appendBy(plain string, under int) measurement {
	return func(ctx context.Context, v *revision, name string) (map[string]float64, error) {
		l, err := v.group(ctx)
		if err != nil {
			return nil, err
		}
		return l.measure(ctx, v, name, calls{plain: plain, under: under, body: bodySize, time: v.time})
	}
}

func (l *ledger) measure(ctx context.Context, v *revision, name string, c calls) (map[string]float64, error) {
	load, err := v.load(ctx)
	if err != nil {
		return nil, err
	}
	all := map[string]process{"client": helper{load}}
	for _, n := range l.nodes {
		all[n.Name] = service{n.Process}
	}
	return v.watched(name, all, func() (worker.Answer, error) {
		return load.Do("append addrs=%s %v", strings.Join(l.nodes.Addrs(), ","), c)
	})
}

// addresses returns free ones on this machine.
func (r *rig) addresses(n int) ([]string, error) {
	port, err := r.ports.Take(n)
	if err != nil {
		return nil, err
	}
	var all []string
	for i := range n {
		all = append(all, spawn.Loopback(port+i))
	}
	return all, nil
}
