package main

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"time"

	"google.golang.org/grpc"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/wait"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/testkit/spantest"
)

// nodes runs units by their names.
type nodes interface {
	start(names ...string)
	stop(names ...string) // SIGTERM, and waits
	kill(names ...string) // -9
	stopAll()
	spans() spantest.Spans // all that the units have exported
}

// site is the units and the connections to them.
type site struct {
	nodes
	names   []string // storages
	configs []string // the config sync nodes beside them
	ledgers []string
	archive string // the folder of the group's archive
	group   *cluster.Cluster
	units   map[string]*unit
	conns   map[string]*grpc.ClientConn
}

func newSite(ctx context.Context, l *cluster.Launcher, compose string) *site {
	archive := filepath.Join(l.Dir, "archive")
	must.Do(os.MkdirAll(archive, 0o755))
	c := &site{
		names: []string{"master", "slave1", "slave2"}, ledgers: []string{"ledger0", "ledger1", "ledger2"},
		units: map[string]*unit{}, conns: map[string]*grpc.ClientConn{},
		archive: archive,
		group: l.Group(3, "brokerClusterName=demo", "ha.required=1", "ha.failover=true",
			"archive.url="+archive, "archive.interval=250ms"),
	}
	c.group.AddSyncs("brokerClusterName=demo")
	for i, n := range c.group.Nodes {
		c.configs = append(c.configs, configOf(c.names[i]))
		c.units[c.names[i]], c.units[c.configs[i]] = &unit{n.Storage(), n.Dir, n.Addr}, &unit{n.Sync(), n.Dir, n.SyncAddr}
	}
	for i, m := range l.Ledger(l.Dir, "group=demo", "mappedFileSizeForEntryData=4MiB", "mappedFileSizeForEntryIndex=1MiB") {
		c.units[c.ledgers[i]] = &unit{m.Process, m.Dir, m.Addr}
	}
	first := c.group.Nodes[0]
	c.units["proxy"] = &unit{first.Add(cluster.Proxy, "autoCreateTopicEnable=true"), l.Dir, first.ProxyAddr}
	if compose == "" {
		c.nodes = newProcesses(ctx, l, c.units)
	} else {
		d := &containers{file: compose, archive: archive, units: c.units}
		d.shareKey(l)
		c.nodes = d
	}
	for name, u := range c.units {
		must.Do(os.MkdirAll(u.folder, 0o755))
		c.conns[name] = must.Get(l.Dial(u.addr))
	}
	must.Do(c.group.Connect(ctx, 0))
	return c
}

func without(units []string, unit string) []string {
	return slices.DeleteFunc(slices.Clone(units), func(n string) bool { return n == unit })
}

// configOf is the config sync node beside a storage.
func configOf(storage string) string { return "config-" + storage }

func (c *site) folder(name string) string { return c.units[name].folder }

func (c *site) addr(name string) string { return c.units[name].addr }

func (c *site) admin(name string) storagev1.StorageAdminServiceClient {
	return storagev1.NewStorageAdminServiceClient(c.conns[name])
}

func (c *site) message(name string) storagev1.MessageServiceClient {
	return storagev1.NewMessageServiceClient(c.conns[name])
}

func (c *site) offsets(name string) configsyncv1.OffsetServiceClient {
	return configsyncv1.NewOffsetServiceClient(c.conns[name])
}

// patience is how long whatever is awaited may take on a busy machine.
const patience = 30 * time.Second

// await asks for a status until ok says yes; ok also gets every answer to show progress.
func await[T any](ctx context.Context, what string, ask func(context.Context) (T, error), ok func(T) bool) T {
	return must.Get(wait.Status(ctx, wait.Limit{Patience: patience, Pause: 20 * time.Millisecond}, what, ask, ok))
}

// await waits for a storage's status.
func (c *site) await(ctx context.Context, name, what string, ok func(*storagev1.StatusResponse) bool) {
	await(ctx, name+": "+what, func(ctx context.Context) (*storagev1.StatusResponse, error) {
		return c.admin(name).Status(ctx, &storagev1.StatusRequest{})
	}, ok)
}

// awaitConfig waits for a config sync node's status.
func (c *site) awaitConfig(ctx context.Context, name, what string, ok func(*configsyncv1.StatusResponse) bool) {
	await(ctx, name+": "+what, func(ctx context.Context) (*configsyncv1.StatusResponse, error) {
		return configsyncv1.NewConfigAdminServiceClient(c.conns[name]).Status(ctx, &configsyncv1.StatusRequest{})
	}, ok)
}

func (c *site) ledgerAdmin(name string) ledgerv1.LedgerAdminServiceClient {
	return ledgerv1.NewLedgerAdminServiceClient(c.conns[name])
}

// awaitLedger waits for a ledger's status.
func (c *site) awaitLedger(ctx context.Context, name, what string, ok func(*ledgerv1.StatusResponse) bool) *ledgerv1.StatusResponse {
	return await(ctx, name+": "+what, func(ctx context.Context) (*ledgerv1.StatusResponse, error) {
		return c.ledgerAdmin(name).Status(ctx, &ledgerv1.StatusRequest{})
	}, ok)
}
