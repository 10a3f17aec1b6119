package failover

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/wait"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/rig/faults"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
)

const (
	queues = 4
	topic  = "Torture"
)

// settings are what differs between groups.
type settings struct {
	flush            string
	copies, required int
	logSize          int64 // maxLogSize; 0: no retention, and no messages that wait

	configSync  bool
	syncTimeout time.Duration // ha.configSyncTimeout
	smallDisk   bool          // n0 has a disk that can be filled

	// linked says that the nodes call each other over links that can be disturbed. These hide the death of a process, as
	// any TCP proxy does.
	linked bool
	secure bool // rights are enforced, and all ports have TLS
	plain  bool // the pair has neither a witness nor ha.failover yet
	spare  int  // further nodes, which are not of the group yet
}

// group is the nodes, the links between them and the connections of the clients.
type group struct {
	*cluster.Cluster
	settings
	links   cluster.Mesh   // gRPC
	raw     []*faults.Link // raw port of a node
	streams cluster.Mesh   // to the raw ports, so that one slave can be cut off
	disk    *faults.Disk   // of n0; nil: it has none of its own
	conns   []*grpc.ClientConn
	witness *witness // nil without one

	waiters waiters
}

// newGroup returns a group, which ends with its launcher. It is not started.
func newGroup(ctx context.Context, l *cluster.Launcher, s settings) *group {
	if s.secure {
		must.Do(l.Secure(cluster.Security{Rights: "enforce", TLS: "require"}))
	}
	refuse := s.copies > 2 // the master of a pair would not go on alone
	c := &group{settings: s, Cluster: l.Group(s.copies+s.spare, "brokerClusterName=torture", "flushDiskType="+s.flush,
		"mappedFileSizeCommitLog=1MiB", "mappedFileSizeConsumeQueue=6000", "maxMessageSize=64KiB",
		fmt.Sprint("defaultTopicQueueNums=", queues), "ha.masterRole=SYNC_MASTER",
		fmt.Sprint("ha.refuseWithoutReplicas=", refuse))}
	if s.configSync {
		c.AddSyncs("brokerClusterName=torture")
	}
	c.wire()
	if s.smallDisk {
		c.disk = must.Get(l.Mount(c.Nodes[0].Dir, faults.SmallDisk))
	}
	if s.secure {
		c.useAccount()
	}
	must.Do(c.Connect(ctx, 0))
	return c
}

// start starts the nodes of the group.
func (c *group) start() {
	for _, n := range c.Nodes[:c.copies] {
		c.configure(n)
		must.Do(faults.Resume(n.Processes()...))
	}
}

// useAccount gives the load an account that is neither root nor Super.
func (c *group) useAccount() {
	const name, secret = "torture", "a secret"
	setting := must.Get(c.AccountInFile(name, secret))
	for _, n := range c.Nodes {
		n.Set(cluster.Storage, setting)
	}
	c.Account = authz.Account(name, secret)
}

// wire makes what leads to and from the nodes.
func (c *group) wire() {
	c.links = must.Get(c.Mesh(c.Addrs))
	var rawPorts []string
	for _, n := range c.Nodes {
		raw := must.Get(c.Link(n.HAAddr))
		conn := must.Get(c.Dial(n.Addr))
		c.raw, c.conns, rawPorts = append(c.raw, raw), append(c.conns, conn), append(rawPorts, n.HAAddr)
		n.Set(cluster.Storage, "haAdvertise="+raw.Addr())
	}
	if len(c.Nodes) == 2 { // a raw port has one caller, so no address is rewritten, and TLS can be on
		c.streams = cluster.Mesh{{0, 1}: c.raw[1], {1, 0}: c.raw[0]}
		return
	}
	c.streams = must.Get(c.Mesh(rawPorts))
	for pair, link := range c.links {
		link.Translate(c.raw[pair[1]].Addr(), c.streams[pair].Addr())
	}
}

// configure gives a node the current settings for its next start.
func (c *group) configure(n *cluster.Node) {
	set := func(settings ...string) { n.Set(cluster.Storage, settings...) }
	peers := c.Addrs
	if c.linked {
		peers = c.links.From(n.ID, c.Addrs)
	}
	n.SetPeers(peers[:c.copies])
	n.Set(cluster.ConfigSync, "peers="+strings.Join(c.SyncAddrs[:c.copies], ","))
	set(fmt.Sprint("ha.required=", c.required))
	switch syncTimeout := fmt.Sprint("ha.configSyncTimeout=", c.syncTimeout); {
	case c.witness != nil:
		set("ha.witness="+c.witness.links[[2]int{n.ID, witnessID}].Addr(), syncTimeout)
	case !c.plain:
		set("ha.witness=", "ha.failover=true", syncTimeout)
	}
	if c.logSize > 0 {
		set(fmt.Sprint("maxLogSize=", c.logSize), "cleanResourceInterval=100ms",
			"transactionTimeOut=100ms", "transactionCheckInterval=100ms", "transactionCheckMax=10000")
	}
}

func (c *group) message(id int) storagev1.MessageServiceClient {
	return storagev1.NewMessageServiceClient(c.conns[id])
}

func (c *group) admin(id int) storagev1.StorageAdminServiceClient {
	return storagev1.NewStorageAdminServiceClient(c.conns[id])
}

func (c *group) status(ctx context.Context, id int) (*storagev1.StatusResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return c.admin(id).Status(ctx, &storagev1.StatusRequest{}, grpc.WaitForReady(true))
}

// healTime is how long the nodes may take to be in sync once nothing is in their way.
const healTime = 60 * time.Second

// inSync waits until all nodes have and serve the same. It returns the end of the log and the master.
func (c *group) inSync(ctx context.Context) (end int64, master int) {
	limit := wait.Limit{Patience: healTime, Pause: 20 * time.Millisecond}
	must.Do(limit.For(ctx, "nodes in sync after everything was healed", func(ctx context.Context) error {
		var why string
		end, master, why = c.unsettled(ctx)
		must.Do(c.Deaths())
		if why == "" {
			return nil
		}
		return errors.New(why)
	}))
	return end, master
}

// unsettled says what keeps the nodes from being in sync, or the end that they share.
func (c *group) unsettled(ctx context.Context) (end int64, master int, why string) {
	writable := 0
	for id, n := range c.Nodes[:c.copies] {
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

func (c *group) promote(ctx context.Context, id int) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	_, err := c.admin(id).Promote(ctx, &storagev1.PromoteRequest{})
	return err
}

func (c *group) demote(ctx context.Context, id int) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	_, err := c.admin(id).Demote(ctx, &storagev1.DemoteRequest{})
	return err
}
