package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/faults"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/spawn"
)

// Patience bounds each wait. Only what hangs should reach it.
const Patience = 2 * time.Minute

// Cluster is a broker group and its clients. One goroutine directs it.
type Cluster struct {
	Storages, Syncs  []*faults.Process
	Addrs, SyncAddrs []string
	Client           *client.Client
	Config           *config.Client
	Ports            *spawn.Ports

	bin, dir string
	all      []*faults.Process
}

// Start starts so many nodes below dir, with these settings of the storages as key=value, and waits until they are
// ready. Node 0 is the master; it waits for one slave if there is any.
func Start(ctx context.Context, bin, dir string, nodes int, settings ...string) (*Cluster, error) {
	c := &Cluster{bin: bin, dir: dir, Ports: spawn.NewPorts()}
	if err := c.start(ctx, nodes, settings); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

func (c *Cluster) start(ctx context.Context, nodes int, settings []string) error {
	port, err := c.Ports.Take(3 * nodes)
	if err != nil {
		return err
	}
	for i := range nodes {
		c.Addrs, c.SyncAddrs = append(c.Addrs, spawn.Loopback(port+i)), append(c.SyncAddrs, spawn.Loopback(port+nodes+i))
	}
	for i := range nodes {
		if err := c.startNode(i, spawn.Loopback(port+2*nodes+i), settings); err != nil {
			return err
		}
	}
	if c.Client, err = client.Dial(ctx, client.Options{Addresses: c.Addrs}); err != nil {
		return err
	}
	if c.Config, err = config.Dial(config.Options{Addresses: c.SyncAddrs}); err != nil {
		return err
	}
	_, err = c.Ready(ctx)
	return err
}

func (c *Cluster) startNode(i int, raw string, settings []string) error {
	store := filepath.Join(c.dir, fmt.Sprint("node", i))
	if err := os.MkdirAll(store, 0o755); err != nil {
		return err
	}
	id, root, role := fmt.Sprint("brokerId=", i), "storePathRootDir="+store, "SLAVE"
	own := []string{id, root, "listen=" + c.Addrs[i], "haListen=" + raw, "configsync.address=" + c.SyncAddrs[i]}
	if len(c.Addrs) == 1 {
		role = "ASYNC_MASTER"
	} else if i == 0 {
		role = "SYNC_MASTER"
	}
	if own = append(own, "brokerRole="+role); len(c.Addrs) > 1 {
		own = append(own, "ha.peers="+strings.Join(c.Addrs, ","), "ha.masterRole=SYNC_MASTER", "ha.required=1",
			"ha.refuseWithoutReplicas=true", fmt.Sprint("ha.failover=", len(c.Addrs) > 2))
	}
	storage, err := c.Add("storage", i, append(own, settings...)...)
	if err != nil {
		return err
	}
	sync, err := c.Add("configsync", i, id, root,
		"listen="+c.SyncAddrs[i], "peers="+strings.Join(c.SyncAddrs, ","), "storage.address="+c.Addrs[i])
	c.Storages, c.Syncs = append(c.Storages, storage), append(c.Syncs, sync)
	return err
}

// Add starts the service with this number, which Close ends.
func (c *Cluster) Add(service string, i int, settings ...string) (*faults.Process, error) {
	port, err := c.Ports.Take(1)
	if err != nil {
		return nil, err
	}
	name, debug := fmt.Sprint(service, i), spawn.Loopback(port)
	p := &faults.Process{
		Name: name, Bin: filepath.Join(c.bin, service), Log: filepath.Join(c.dir, name+".log"),
		Settings: append(settings, "telemetry.debugListen="+debug), Debug: debug,
	}
	c.all = append(c.all, p)
	return p, p.Start()
}

// Close kills all processes.
func (c *Cluster) Close() {
	if c.Client != nil {
		_ = c.Client.Close() // nothing is sent any more
	}
	if c.Config != nil {
		_ = c.Config.Close()
	}
	for _, p := range c.all {
		p.Kill()
	}
	c.Ports.Release()
}

// Await asks until ok says yes. A process that has ended by itself ends the wait.
func (c *Cluster) Await(ctx context.Context, what string, ok func() bool) error {
	ctx, cancel := context.WithTimeoutCause(ctx, Patience, fmt.Errorf("waited %v for %s", Patience, what))
	defer cancel()
	for {
		var died error
		for _, p := range c.all {
			died = errors.Join(died, p.Death())
		}
		if died != nil || ok() {
			return died
		}
		if !backoff.Sleep(ctx, 20*time.Millisecond) {
			return context.Cause(ctx)
		}
	}
}

// Status returns the status of a storage; nil if it does not answer. It dials anew, so that no pause between two
// attempts to connect counts as the node's time.
func (c *Cluster) Status(ctx context.Context, i int) *client.NodeStatus {
	fresh, err := client.Dial(ctx, client.Options{Addresses: c.Addrs[i : i+1], Timeout: time.Second})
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
		if int(s.GetInSyncSlaves()) != len(c.Addrs)-1 || len(c.Addrs) > 2 && !s.GetFailover().GetGroupReady() {
			return false
		}
		_, err := c.Config.FindMaster(ctx)
		return err == nil
	})
}

// KillMaster kills the storage of the master, and starts it again when another one accepts writes.
func (c *Cluster) KillMaster(ctx context.Context, master int) error {
	c.Storages[master].Kill()
	if _, err := c.Master(ctx, "the next master", (*client.NodeStatus).GetOpen); err != nil {
		return err
	}
	return c.Storages[master].Start()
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

// Memory returns the anonymous resident memory of a process in MiB: without mapped files, which the system can drop.
func Memory(pid int) (float64, error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(status), "RssAnon:")
	var kib float64
	_, err = fmt.Sscan(rest, &kib)
	return kib / 1024, err
}
