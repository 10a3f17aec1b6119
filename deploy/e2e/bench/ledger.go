package main

import (
	"context"
	"fmt"
	"strings"

	client "github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/spawn"
	"github.com/tandemlog/tandem/pkg/testkit/worker"
)

// copies is how many nodes a replicated log has, the product's and those beside it.
const copies = 3

// ledger is a group of nodes as users run them.
type ledger struct {
	nodes   []*child
	addrs   []string
	folders []string
}

// group returns this round's ledger.
func (v *revision) group(ctx context.Context) (*ledger, error) {
	if v.ledger == nil {
		v.ledger = new(ledger)
		if err := v.ledger.open(ctx, v, v.folder); err != nil {
			return nil, err
		}
	}
	return v.ledger, nil
}

// open starts a new group. folder makes the name of a node's.
func (l *ledger) open(ctx context.Context, v *revision, folder func() string) error {
	addrs, err := v.addresses(copies)
	if err != nil {
		return err
	}
	l.addrs = addrs
	var ids, peers []string
	for i, addr := range l.addrs {
		ids = append(ids, fmt.Sprint("n", i))
		peers = append(peers, ids[i]+"-"+addr)
	}
	for i, addr := range l.addrs {
		dir := folder()
		l.folders = append(l.folders, dir)
		c, err := v.service(ctx, "ledger", "ledger", dir, "storePath: "+dir, "listen: "+addr, "selfId: "+ids[i],
			"peers: ["+strings.Join(peers, ", ")+"]", "mappedFileSizeForEntryData: 256MiB", "mappedFileSizeForEntryIndex: 32MiB")
		if err != nil {
			return err
		}
		l.nodes = append(l.nodes, c)
	}
	c, err := client.Dial(client.Options{Addresses: l.addrs})
	if err != nil {
		return err
	}
	defer c.Close() //nolint:errcheck // nothing is under way
	admin, err := c.Admin(l.addrs[0])
	if err != nil {
		return err
	}
	err = l.nodes[0].await(ctx, "the group's beginning", func() (bool, error) {
		_, err := admin.Bootstrap(ctx, ids)
		return err == nil, nil // it starts
	})
	if err != nil {
		return err
	}
	return l.nodes[0].await(ctx, "a leader", func() (bool, error) {
		_, err := c.Appender(client.AppenderOptions{}).Append(ctx, []byte("first"))
		return err == nil, nil // no node is elected yet
	})
}

// end kills all nodes.
func (l *ledger) end() error {
	if l == nil {
		return nil
	}
	for _, c := range l.nodes {
		c.end()
	}
	return removeAll(l.folders)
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
	for i, n := range l.nodes {
		all[fmt.Sprint("n", i)] = n
	}
	return v.watched(name, all, func() (worker.Answer, error) {
		return load.Do("append addrs=%s %v", strings.Join(l.addrs, ","), c)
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
