package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

// Cluster is a broker group and its clients.
type Cluster struct {
	*Launcher
	Nodes            []*Node
	Addrs, SyncAddrs []string
	Client           *client.Client // from Connect on
	Config           *config.Client
	Account          grpcx.Credentials // of Client; nil: root, where there is a cluster key
}

// Group returns so many nodes whose storages know each other and have these settings. Node 0 is the master, a
// synchronous one if it has slaves. They are not started.
func (l *Launcher) Group(nodes int, settings ...string) *Cluster {
	c := &Cluster{Launcher: l}
	for id := range nodes {
		n := l.Node(id, filepath.Join(l.Dir, fmt.Sprint("n", id)))
		c.Nodes, c.Addrs, c.SyncAddrs = append(c.Nodes, n), append(c.Addrs, n.Addr), append(c.SyncAddrs, n.SyncAddr)
	}
	for _, n := range c.Nodes {
		role := "ASYNC_MASTER"
		if nodes > 1 {
			n.SetPeers(c.Addrs)
			role = "SLAVE"
			if n.ID == 0 {
				role = "SYNC_MASTER"
			}
		}
		n.Set(Storage, append([]string{"brokerRole=" + role}, settings...)...)
		n.Set(ConfigSync, "peers="+strings.Join(c.SyncAddrs, ","))
		n.Set(Proxy, "storages="+strings.Join(c.Addrs, ","), "configsyncs="+strings.Join(c.SyncAddrs, ","))
	}
	return c
}

// AddSyncs gives each node its config sync node, with these settings.
func (c *Cluster) AddSyncs(settings ...string) {
	for _, n := range c.Nodes {
		n.Set(Storage, "configsync.address="+n.SyncAddr)
		n.Add(ConfigSync, settings...)
	}
}

// Connect makes the clients. The timeout is that of a call to a storage; 0: the default.
func (c *Cluster) Connect(ctx context.Context, timeout time.Duration) (err error) {
	o := c.ClientOptions(c.Addrs...)
	o.Timeout, o.Credentials = timeout, cmp.Or(c.Account, o.Credentials)
	if c.Client, err = client.Dial(ctx, o); err != nil {
		return err
	}
	c.closers = append(c.closers, c.Client.Close)
	if c.Config, err = config.Dial(c.ConfigOptions(c.SyncAddrs...)); err == nil {
		c.closers = append(c.closers, c.Config.Close)
	}
	return err
}

// Start launches a UsualGroup. It returns the group after an error too, to be closed.
func (l *Launcher) Start(ctx context.Context, nodes int, settings ...string) (*Cluster, error) {
	c := l.UsualGroup(nodes, settings...)
	return c, c.Launch(ctx)
}

// UsualGroup returns a Group in which each node has a config sync node. The master waits for one slave if there is
// any, and three or more nodes have ha.failover.
func (l *Launcher) UsualGroup(nodes int, settings ...string) *Cluster {
	if nodes > 1 {
		usual := []string{"ha.masterRole=SYNC_MASTER", "ha.required=1", "ha.refuseWithoutReplicas=true"}
		if nodes > 2 {
			usual = append(usual, "ha.failover=true")
		}
		settings = append(usual, settings...)
	}
	c := l.Group(nodes, settings...)
	c.AddSyncs()
	return c
}

// Launch starts the group's processes, makes its clients, and waits until it is ready.
func (c *Cluster) Launch(ctx context.Context) error {
	err := errors.Join(c.Heal(), c.Connect(ctx, 0))
	if err == nil {
		_, err = c.Ready(ctx)
	}
	return err
}

// AddProxy starts the proxy of a node, and returns when it listens. A broker is restarted if there are settings.
func (c *Cluster) AddProxy(ctx context.Context, n *Node, settings ...string) error {
	p := n.Add(Proxy, settings...)
	var stopped error
	if len(settings) > 0 {
		stopped = p.Terminate(Patience)
	}
	if err := errors.Join(stopped, p.Start()); err != nil {
		return err
	}
	return c.Await(ctx, p.Name, func() bool {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", n.ProxyAddr)
		return err == nil && conn.Close() == nil
	})
}

// AddTopic creates a topic of four queues for a type of messages, such as NORMAL or FIFO.
func (c *Cluster) AddTopic(ctx context.Context, name, messageType string) error {
	_, err := c.Config.Topics().Create(ctx, &config.Topic{
		Name: name, ReadQueues: 4, WriteQueues: 4, Attributes: map[string]string{"message.type": messageType},
	}, nil)
	return err
}

// AwaitWindows waits until each storage has so many topics with dedup.window, and has read its log for them.
func (c *Cluster) AwaitWindows(ctx context.Context, topics int32) error {
	return c.Await(ctx, "the windows of the topics at each storage", func() bool {
		for i := range c.Addrs {
			if d := c.Status(ctx, i).GetDedup(); d == nil || d.GetTopics() != topics || d.GetBuilding() {
				return false
			}
		}
		return true
	})
}

// Status returns the status of a storage; nil if it does not answer. It dials anew, so that no pause between two
// attempts to connect counts as the node's time.
func (c *Cluster) Status(ctx context.Context, i int) *client.NodeStatus {
	o := c.ClientOptions(c.Addrs[i])
	o.Timeout = time.Second
	fresh, err := client.Dial(ctx, o)
	if err != nil {
		return nil
	}
	defer fresh.Close() //nolint:errcheck // nothing is under way
	admin, err := fresh.Admin("")
	if err != nil {
		return nil
	}
	status, _ := admin.Status(ctx)
	return status
}

// Master waits for a storage that accepts writes and whose status is ok, and returns its number.
func (c *Cluster) Master(ctx context.Context, what string, ok func(*client.NodeStatus) bool) (master int, err error) {
	var last *client.NodeStatus
	err = c.Await(ctx, what, func() bool {
		for master = range c.Addrs {
			if s := c.Status(ctx, master); s.GetOpen() {
				last = s
				return ok(s)
			}
		}
		return false
	})
	if err != nil {
		err = fmt.Errorf("%w; last status of a master: %v", err, last)
	}
	return master, err
}

// Ready waits until all slaves are in sync and a config sync node leads. It returns the number of the master.
func (c *Cluster) Ready(ctx context.Context) (int, error) {
	return c.Master(ctx, "a group that is ready", func(s *client.NodeStatus) bool {
		failover := len(c.Addrs) > 2 || s.GetFailover().GetWitness() != nil
		if int(s.GetInSyncSlaves()) != len(c.Addrs)-1 || failover && !s.GetFailover().GetGroupReady() {
			return false
		}
		_, err := c.Config.FindMaster(ctx)
		return err == nil
	})
}

// KillMaster kills the storage of the master, and starts it again when another one accepts writes.
func (c *Cluster) KillMaster(ctx context.Context, master int) error {
	c.Nodes[master].Storage().Kill()
	if _, err := c.Master(ctx, "the next master", (*client.NodeStatus).GetOpen); err != nil {
		return err
	}
	return c.Nodes[master].Storage().Start()
}

// ChangeMaster promotes the node after the master, as an operator does.
func (c *Cluster) ChangeMaster(ctx context.Context, master int) error {
	admin, err := c.Client.Admin(c.Addrs[(master+1)%len(c.Addrs)])
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, Patience)
	defer cancel()
	_, err = admin.Promote(ctx, false)
	return err
}

// Memory returns a line of a process's status in MiB. RssAnon is without mapped files, which the system can drop.
func Memory(pid int, line string) (float64, error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(status), line+":")
	var kib float64
	_, err = fmt.Sscan(rest, &kib)
	return kib / 1024, err
}
