package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/goccy/go-yaml"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/spawn"
)

// stopBudget is what a node gets to stop before it is killed; above the storage's own shutdownTimeout.
const stopBudget = 25 * time.Second

// playground is a master and its slaves, with a config sync node beside each; or the members of a ledger's group.
type playground struct {
	a         *app
	f         *playFlags
	bin       string
	configBin string // of config sync; "": there is none
	nodes     []*playNode
	configs   []*playNode
	proxies   []*playNode    // one or none
	master    *playNode      // the storage that accepts writes; set when all are in sync
	exits     chan *playNode // each node once, when its process has ended
	ports     *spawn.Ports   // held as long as the playground runs
}

// all are the nodes in the order in which they are started.
func (p *playground) all() []*playNode { return slices.Concat(p.nodes, p.configs, p.proxies) }

// playNode is one child process.
type playNode struct {
	*spawn.Process // nil until it is started

	name, bin                     string
	id                            int
	dir                           string // of the data
	config, logFile               string
	listen, haListen, debugListen string
}

// newNode makes the folder of a node, which others may share, and takes its addresses from its last configuration: whoever was
// pointed at them goes on.
func (p *playground) newNode(name, folder, service, bin string, id int) (*playNode, error) {
	root := filepath.Join(p.f.dir, folder)
	n := &playNode{
		name: name, id: id, bin: bin, dir: filepath.Join(root, "data"), config: filepath.Join(root, service+".yaml"),
		logFile: filepath.Join(root, service+".log"),
	}
	if err := os.MkdirAll(n.dir, 0o755); err != nil {
		return nil, fmt.Errorf("make a folder for %s: %w", name, err)
	}
	b, err := os.ReadFile(n.config)
	if errors.Is(err, fs.ErrNotExist) {
		return n, nil
	}
	var last nodeConfig // the keys of addresses are those of all services
	if err == nil {
		err = yaml.Unmarshal(b, &last)
	}
	if err != nil {
		return nil, fmt.Errorf("read where %s listened: %w", name, err)
	}
	n.listen, n.haListen, n.debugListen = last.Listen, last.HAListen, last.Telemetry.DebugListen
	return n, nil
}

// choosePorts gives addresses to the nodes that have none yet.
func (p *playground) choosePorts() error {
	var all []*string
	for _, n := range p.all() {
		all = append(all, &n.listen, &n.haListen, &n.debugListen)
	}
	var taken []string
	for _, addr := range all {
		taken = append(taken, *addr)
	}
	p.ports = spawn.NewPorts(taken...)
	for _, addr := range all {
		if *addr != "" {
			continue
		}
		port, err := p.ports.Take(1)
		if err != nil {
			return err
		}
		*addr = spawn.Loopback(port)
	}
	return nil
}

// write writes the configuration of a node.
func (n *playNode) write(config any) error {
	b, err := yaml.Marshal(config)
	if err == nil {
		err = os.WriteFile(n.config, b, 0o644)
	}
	if err != nil {
		return fmt.Errorf("write the configuration of %s: %w", n.name, err)
	}
	return nil
}

// defaultMaxMessageSize is a storage's, bytes.
const defaultMaxMessageSize = 4 << 20

// nodeConfig is the part of a storage's configuration that the playground sets.
type nodeConfig struct {
	BrokerClusterName       string           `yaml:"brokerClusterName"`
	BrokerName              string           `yaml:"brokerName"`
	BrokerID                int              `yaml:"brokerId"`
	BrokerRole              string           `yaml:"brokerRole"`
	StorePathRootDir        string           `yaml:"storePathRootDir"`
	Listen                  string           `yaml:"listen"`
	HAListen                string           `yaml:"haListen"`
	MappedFileSizeCommitLog int64            `yaml:"mappedFileSizeCommitLog,omitempty"`
	MaxMessageSize          int64            `yaml:"maxMessageSize,omitempty"`
	ConfigSync              *addressSection  `yaml:"configsync,omitempty"`
	HA                      haSection        `yaml:"ha"`
	Telemetry               telemetrySection `yaml:"telemetry"`
}

type addressSection struct {
	Address string `yaml:"address"`
}

type telemetrySection struct {
	DebugListen string `yaml:"debugListen"`
}

type haSection struct {
	Peers    []string `yaml:"peers"`
	Required int      `yaml:"required"`
	Failover bool     `yaml:"failover,omitempty"`
}

func (p *playground) configOf(n *playNode) nodeConfig {
	c := nodeConfig{
		BrokerClusterName: "playground", BrokerName: "broker-a", BrokerID: n.id, BrokerRole: "SLAVE",
		StorePathRootDir: n.dir, Listen: n.listen, HAListen: n.haListen,
		HA:        haSection{Required: max(p.f.acks, 1), Failover: p.f.failover()},
		Telemetry: telemetrySection{DebugListen: n.debugListen},
	}
	if len(p.configs) > 0 {
		c.ConfigSync = &addressSection{Address: p.configs[n.id].listen}
	}
	for _, peer := range p.nodes {
		c.HA.Peers = append(c.HA.Peers, peer.listen)
	}
	if n.id == 0 {
		if c.BrokerRole = "SYNC_MASTER"; p.f.async {
			c.BrokerRole = "ASYNC_MASTER"
		}
		if !hasLog(n.dir) { // files that exist say their size themselves
			c.MappedFileSizeCommitLog = p.f.fileSize
			if p.f.fileSize <= defaultMaxMessageSize { // a storage refuses a limit that its files cannot hold
				c.MaxMessageSize = p.f.fileSize - 1
			}
		}
	}
	return c
}

// prepareStorages makes folders, copies the store to begin with, and writes a configuration for each node.
func (p *playground) prepareStorages() error {
	for id := range p.f.slaves + 1 {
		name := "master"
		if id > 0 {
			name = fmt.Sprintf("slave-%d", id)
		}
		n, err := p.newNode(name, name, "storage", p.bin, id)
		if err != nil {
			return err
		}
		p.nodes = append(p.nodes, n)
		if p.configBin == "" {
			continue
		}
		// The tables are in the storage's folder, where RocketMQ has them.
		if n, err = p.newNode(name+"'s config sync", name, "configsync", p.configBin, id); err != nil {
			return err
		}
		p.configs = append(p.configs, n)
	}
	if err := p.addProxy(); err != nil {
		return err
	}
	if p.f.from != "" {
		if err := p.takeOver(); err != nil {
			return err
		}
	}
	err := p.choosePorts()
	for _, n := range p.nodes {
		err = errors.Join(err, n.write(p.configOf(n)))
	}
	for _, n := range p.configs {
		err = errors.Join(err, n.write(p.configSyncOf(n)))
	}
	for _, n := range p.proxies {
		err = errors.Join(err, n.write(p.proxyOf(n)))
	}
	return err
}

func (p *playground) addresses() string {
	var all []string
	for _, n := range p.nodes {
		all = append(all, n.listen)
	}
	return strings.Join(all, ",")
}

// start starts a node's process.
func (p *playground) start(n *playNode) (err error) {
	cmd := exec.Command(n.bin, "-config", n.config) //nolint:gosec,noctx // the binary that the user means; stopped by stop
	cmd.Env = childEnv(os.Environ())
	// A group of its own: Ctrl-C reaches tandemctl only, which stops the nodes in order; should it be killed they stop as well.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
	if n.Process, err = spawn.Start(n.name, n.logFile, cmd); err != nil {
		return errdefs.Newf(errdefs.Internal, "START_FAILED", "cannot start %s", n.bin).Wrap(err).
			WithRemedy("name another binary with --storage-bin, --configsync-bin, --proxy-bin or --ledger-bin")
	}
	go func() {
		n.Wait()
		p.exits <- n
	}()
	return nil
}

// childEnv leaves out what would override the nodes' configurations.
func childEnv(env []string) []string {
	var out []string
	for _, kv := range env {
		of := func(service string) bool { return strings.HasPrefix(kv, "TANDEM_"+service+"_") }
		if !of("STORAGE") && !of("LEDGER") && !of("CONFIGSYNC") && !of("PROXY") {
			out = append(out, kv)
		}
	}
	return out
}

// lastRun says which node of a playground that was killed has not ended yet.
func (p *playground) lastRun(string) (string, error) {
	for _, n := range p.all() {
		if running, err := spawn.Running(n.logFile); running || err != nil {
			return n.name + " of the last run has not stopped yet", err
		}
	}
	return "", nil
}

// awaitSync waits until a node accepts writes and all others are in sync with it, and tells what is new meanwhile.
func (p *playground) awaitSync(ctx context.Context) error {
	c, err := p.a.dial(ctx, strings.Split(p.addresses(), ",")...)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }() // nothing is lost by a failed goodbye
	return p.await(ctx, "not all nodes were in sync in time", func(shown string) (string, error) {
		all := p.a.storages(c).ask(ctx)
		if longest, none := masterless(all); none && p.f.failover() {
			return "the nodes elect a master", nil
		} else if none {
			return p.promote(ctx, c, longest)
		}
		return p.progress(all, shown), nil
	})
}

// noAnswer is what the playground waits for at first, which is no news.
const noAnswer = "-"

// await waits until there is nothing left to wait for, and tells what that is when it is new. A node that ends is the end of it.
func (p *playground) await(ctx context.Context, late string, progress func(shown string) (string, error)) error {
	shown := noAnswer
	for {
		now, err := progress(shown)
		if err != nil || now == "" {
			return err
		}
		if now != shown && ctx.Err() == nil {
			say(p.a.errOut, "  "+now)
			shown = now
		}
		select {
		case n := <-p.exits:
			return errdefs.Newf(errdefs.Internal, "NODE_ENDED", "%s has ended: %v%s", n.name, n.Wait(), n.LastLines()).
				WithRemedy("see %s and %s", n.logFile, n.config)
		case <-ctx.Done():
			return errdefs.Newf(errdefs.DeadlineExceeded, "NOT_IN_SYNC", "%s: %s", late, shown).
				WithRemedy("give it more with --ready-timeout; the logs are under %s", p.f.dir)
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// progress says what the playground waits for; shown is returned where nothing is known.
func (p *playground) progress(all []storageNode, shown string) string {
	for i, v := range all {
		st := v.status
		switch {
		case v.err != nil || st.GetRole() == storagev1.Role_ROLE_SLAVE:
		case !st.GetOpen():
			shown = strings.TrimSpace("the master accepts no writes yet " + st.GetReason())
		case int(st.GetInSyncSlaves()) < len(p.nodes)-1:
			shown = linkProgress(st, len(p.nodes)-1)
		case slices.ContainsFunc(all, func(v storageNode) bool { return groupReason(v.status) != "" }):
			shown = "failover is not ready yet"
		default:
			p.master = p.nodes[i]
			return ""
		}
	}
	return shown
}

// linkProgress says which slaves are not in sync yet.
func linkProgress(st *client.NodeStatus, slaves int) string {
	parts := []string{fmt.Sprintf("%d of %d slaves in sync", st.GetInSyncSlaves(), slaves)}
	for _, s := range st.GetSlaves() {
		if !s.GetInSync() {
			parts = append(parts, strings.TrimSpace(fmt.Sprintf("node %d %s, %s behind %s", s.GetNodeId(), linkName(s.GetState()), sizeText(s.GetLagBytes()), s.GetReason())))
		}
	}
	return strings.Join(parts, "; ")
}

// masterless returns the node with the longest log where all answer and are slaves: the master was demoted before the last stop.
func masterless(all []storageNode) (longest storageNode, none bool) {
	for _, v := range all {
		if v.err != nil || v.status.GetRole() != storagev1.Role_ROLE_SLAVE {
			return v, false
		}
		if v.status.GetWatermarks().GetWrittenOffset() >= longest.status.GetWatermarks().GetWrittenOffset() {
			longest = v
		}
	}
	return longest, true
}

// promote makes a node master. One that cannot be it yet is asked again.
func (p *playground) promote(ctx context.Context, c *client.Client, v storageNode) (string, error) {
	admin, err := c.Admin(v.addr)
	if err != nil {
		return "", err
	}
	if _, err := admin.Promote(ctx, false); err != nil {
		return "no node is master: " + errdefs.As(err).Reason, nil
	}
	return fmt.Sprintf("%s/%d was promoted, as no node was master", v.status.GetBrokerName(), v.status.GetNodeId()), nil
}

// masterSearch is how long a stop waits for the nodes to say which of them is the master.
const masterSearch = 500 * time.Millisecond

// stopOrder is proxy, config sync, slaves, then the present master: so that has no node to hand over to, and is master
// again at the next start.
func (p *playground) stopOrder(ctx context.Context) []*playNode {
	order := p.all()
	if p.f.failover() {
		i := max(p.findMaster(ctx), 0)
		order[0], order[i] = order[i], order[0]
	}
	slices.Reverse(order)
	return order
}

// findMaster returns the index of the storage that accepts writes now, -1 when none says so.
func (p *playground) findMaster(ctx context.Context) int {
	ctx, cancel := context.WithTimeout(ctx, masterSearch)
	defer cancel()
	c, err := p.a.dial(ctx, strings.Split(p.addresses(), ",")...)
	if err != nil {
		return -1
	}
	defer func() { _ = c.Close() }() // nothing is lost by a failed goodbye
	return slices.IndexFunc(p.a.storages(c).ask(ctx), func(v storageNode) bool { return writable(v.status) })
}

// stop ends all nodes and waits for each. What has not stopped is killed when the user asks a second time.
func (p *playground) stop(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		select {
		case <-p.a.hurry:
			cancel(errors.New("asked to stop a second time"))
		case <-ctx.Done():
		}
	}()
	var failed error
	for _, n := range p.stopOrder(ctx) {
		if n.Process == nil || n.Ended() {
			continue
		}
		one, end := context.WithTimeout(ctx, stopBudget)
		if err := n.Stop(one); err != nil && one.Err() != nil { // one that ended by itself was reported
			failed = errors.Join(failed, errdefs.New(errdefs.Aborted, "KILLED", "a node was killed").Wrap(err).
				WithRemedy("its log is %s; it recovers at the next start", n.logFile))
		}
		end()
	}
	return failed
}
