package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/tandemlog/tandem/deploy/e2e/faults"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/spawn"
)

const (
	queues = 4
	topic  = "Torture"
)

// cluster is the nodes, the proxies between them and the connections of the clients.
type cluster struct {
	settings
	nodes   []*node
	links   map[[2]int]*faults.Link // gRPC, from a node to another
	raw     []*faults.Link          // raw port of a node
	streams map[[2]int]*faults.Link // with failover: from a node to the raw port of another
	disk    *faults.Disk            // of n0; nil: it has none of its own
	conns   []*grpc.ClientConn
	client  *client.Client
	served  sync.WaitGroup

	waiters waiters
	checked image // at the last check; retention removes only such messages
}

func newCluster(ctx context.Context, bin, dir string, p *spawn.Ports, s settings) (*cluster, error) {
	c := &cluster{settings: s, links: map[[2]int]*faults.Link{}, streams: map[[2]int]*faults.Link{}}
	for id := range s.copies {
		port, err := p.Take(portsOfNode)
		if err != nil {
			return nil, err
		}
		n := newNode(bin, dir, id, port)
		c.nodes = append(c.nodes, n)
		if err := os.MkdirAll(n.dir, 0o755); err != nil {
			return nil, err
		}
	}
	var addrs []string
	for _, n := range c.nodes {
		if err := c.wire(n); err != nil {
			c.close()
			return nil, err
		}
		addrs = append(addrs, n.addr)
	}
	if err := c.start(ctx, addrs); err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

var errNoDisk = errors.New("no tmpfs may be mounted here")

func (c *cluster) start(ctx context.Context, addrs []string) (err error) {
	o := client.Options{Addresses: addrs}
	if !c.failover {
		o.Timeout = 2 * time.Second
	} else if err := c.wireStreams(); err != nil {
		return err
	}
	if c.client, err = client.Dial(ctx, o); err != nil {
		return err
	}
	if c.smallDisk {
		if c.disk, err = faults.MountDisk(c.nodes[0].dir); c.disk == nil {
			return cmp.Or(err, errNoDisk)
		}
	}
	return c.heal()
}

// wire makes what leads to and from one node.
func (c *cluster) wire(n *node) error {
	raw, err := c.proxy(n.ha)
	if err != nil {
		return err
	}
	c.raw = append(c.raw, raw)
	n.haAdvertise, n.peers = raw.Addr(), []string{n.addr}
	for _, other := range c.nodes {
		if other == n {
			continue
		}
		p, err := c.proxy(other.addr)
		if err != nil {
			return err
		}
		c.links[[2]int{n.id, other.id}] = p
		n.peers = append(n.peers, p.Addr())
	}
	conn, err := grpcx.Dial(n.addr, grpcx.ClientOptions{MaxBackoff: 100 * time.Millisecond})
	if err != nil {
		return err
	}
	c.conns = append(c.conns, conn)
	if c.configSync {
		if err := n.writeSyncConfig(c.syncAddrs()); err != nil {
			return err
		}
	}
	return n.configure(c.settings)
}

// wireStreams gives each pair of nodes a proxy for the raw stream, so that one slave can be cut off.
func (c *cluster) wireStreams() error {
	for pair, link := range c.links {
		to := c.nodes[pair[1]]
		p, err := c.proxy(to.ha)
		if err != nil {
			return err
		}
		c.streams[pair] = p
		link.Translate(to.haAdvertise, p.Addr())
	}
	return nil
}

func (c *cluster) syncAddrs() []string {
	var addrs []string
	for _, n := range c.nodes {
		addrs = append(addrs, n.syncAddr)
	}
	return addrs
}

func (c *cluster) proxy(target string) (*faults.Link, error) {
	p, err := faults.NewLink(0, target)
	if err == nil {
		c.served.Go(p.Run)
	}
	return p, err
}

func (c *cluster) close() {
	if c.waiters.stop != nil {
		c.waiters.stop()
	}
	for _, n := range c.nodes {
		n.Freeze(false)
		n.Kill()
		n.sync.Kill()
	}
	if c.disk != nil {
		_ = c.disk.Close() // the removal of its folder reports it
	}
	if c.client != nil {
		_ = c.client.Close() // nothing is sent any more
	}
	for _, conn := range c.conns {
		_ = conn.Close()
	}
	for _, p := range c.links {
		p.Close()
	}
	for _, p := range c.raw {
		p.Close()
	}
	for _, p := range c.streams {
		p.Close()
	}
	c.served.Wait()
}

func (c *cluster) message(id int) storagev1.MessageServiceClient {
	return storagev1.NewMessageServiceClient(c.conns[id])
}

func (c *cluster) admin(id int) storagev1.StorageAdminServiceClient {
	return storagev1.NewStorageAdminServiceClient(c.conns[id])
}

func (c *cluster) status(ctx context.Context, id int) (*storagev1.StatusResponse, error) {
	limit := 300 * time.Millisecond
	if c.failover { // groups side by side share the machine
		limit = timeout
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return c.admin(id).Status(ctx, &storagev1.StatusRequest{}, grpc.WaitForReady(true))
}

// master returns the writable master; without one, false.
func (c *cluster) master(ctx context.Context) (int, bool) {
	var all sync.WaitGroup
	epochs := make([]int64, len(c.nodes))
	for id := range c.nodes {
		all.Go(func() {
			st, err := c.status(ctx, id)
			if e := st.GetEpochs(); err == nil && st.GetOpen() && len(e) > 0 {
				epochs[id] = e[len(e)-1].GetEpoch()
			}
		})
	}
	all.Wait()
	best := 0
	for id, e := range epochs {
		if e > epochs[best] {
			best = id
		}
	}
	return best, epochs[best] > 0
}

// healTime is how long the nodes may take to be in sync once nothing is in their way.
const healTime = 60 * time.Second

// heal undoes all faults.
func (c *cluster) heal() error {
	for _, p := range c.links {
		p.Heal()
	}
	for _, p := range c.raw {
		p.Heal()
	}
	for _, n := range c.nodes {
		for _, p := range c.machine(n.id) {
			p.Freeze(false)
			if err := p.Start(); err != nil {
				return err
			}
		}
	}
	return nil
}

// machine returns the processes of a node, the storage first.
func (c *cluster) machine(id int) []*faults.Process {
	n := c.nodes[id]
	if c.configSync {
		return []*faults.Process{&n.Process, &n.sync}
	}
	return []*faults.Process{&n.Process}
}

// inSync waits until all nodes have and serve the same. It returns the end of the log and the master.
func (c *cluster) inSync(ctx context.Context) (int64, int, error) {
	ctx, cancel := context.WithTimeout(ctx, healTime)
	defer cancel()
	promote := time.Now().Add(3 * time.Second)
	for next := 0; ; {
		end, master, why := c.unsettled(ctx)
		for _, n := range c.nodes {
			if err := errors.Join(n.Death(), n.sync.Death()); err != nil {
				return 0, 0, err
			}
		}
		if why == "" {
			return end, master, nil
		}
		if _, ok := c.master(ctx); !ok && !c.failover && time.Now().After(promote) {
			// A demotion may have left the cluster without a master.
			_ = c.promote(ctx, next)
			next, promote = (next+1)%c.copies, time.Now().Add(3*time.Second)
		}
		if !backoff.Sleep(ctx, 20*time.Millisecond) {
			return 0, 0, fmt.Errorf("not in sync %v after everything was healed: %s", healTime, why)
		}
	}
}

// unsettled says what keeps the nodes from being in sync, or the end that they share.
func (c *cluster) unsettled(ctx context.Context) (end int64, master int, why string) {
	writable := 0
	for id, n := range c.nodes {
		st, err := c.status(ctx, id)
		if err != nil {
			return 0, 0, fmt.Sprintf("%s: %v", n.Name, err)
		}
		w := st.GetWatermarks()
		if id == 0 {
			end = w.GetWrittenOffset()
		}
		if w.GetWrittenOffset() != end || w.GetDispatchedOffset() != end || w.GetReadableOffset() != end {
			return 0, 0, fmt.Sprintf("%s: the end is %d on n0; %v", n.Name, end, st)
		}
		if what := c.pending(st); what != "" {
			return 0, 0, fmt.Sprintf("%s: %s: %v", n.Name, what, st)
		}
		if st.GetOpen() {
			writable, master = writable+1, id
			if int(st.GetInSyncSlaves()) != c.copies-1 {
				return 0, 0, fmt.Sprintf("%s: master with %d slaves in sync: %v", n.Name, st.GetInSyncSlaves(), st)
			}
		} else if s := st.GetUpstream().GetState(); s != storagev1.LinkState_LINK_STATE_IN_SYNC {
			why = fmt.Sprintf("%s: its link is %v: %v", n.Name, s, st)
		}
	}
	if writable != 1 {
		return 0, 0, fmt.Sprintf("%d writable masters; %s", writable, why)
	}
	return end, master, why
}

func (c *cluster) promote(ctx context.Context, id int) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	_, err := c.admin(id).Promote(ctx, &storagev1.PromoteRequest{})
	return err
}

func (c *cluster) demote(ctx context.Context, id int) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	_, err := c.admin(id).Demote(ctx, &storagev1.DemoteRequest{})
	return err
}
