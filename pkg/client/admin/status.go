package admin

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin/diagnosis"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/statusdelta"
)

// Status is a cluster at one moment.
type Status struct {
	At      time.Time
	Brokers []BrokerStatus
	Proxies []ProxyStatus
	// Ledger has the members of Options.Ledger, in that order. The leader's Followers have each member's lag.
	Ledger []diagnosis.Member
	// Problems has one entry for each cause, and then the notices. FindingsOf returns the details of an entry.
	Problems []Problem

	details     map[Problem][]Problem
	withinProxy bool // A proxy has asked the nodes, and not the user's machine.
}

// BrokerStatus is a broker group at one moment.
type BrokerStatus struct {
	Name string
	// Master and Leader are the addresses of the storage and the config sync node that accept writes; empty: none.
	Master, Leader string
	// Epoch is the newest in any of its logs.
	Epoch int64
	// Failover says in a sentence whether the group would survive the loss of its master; empty: no storage answers.
	Failover string
	// Witness is what the master, or without one another node, knows of the pair's witness; nil: there is none.
	Witness *storagev1.WitnessStatus
	// Storages and ConfigSyncs are sorted by address. Each has its Status, or the Err that says why not.
	Storages    []StorageStatus
	ConfigSyncs []diagnosis.ConfigSync
}

// StorageStatus is a storage: what it says, and the outline of that.
type StorageStatus struct {
	diagnosis.Storage

	// Epoch is the newest in its log.
	Epoch int64
	// Follows is the address of the storage that it copies, as this group's Storages have it where that is known.
	Follows string
	// Link is the state of that link, and LagBytes how far it is behind; as the followed node sees it, if that answers.
	Link     storagev1.LinkState
	LagBytes int64
	Lag      time.Duration
}

// Problem is something that is wrong, and what to do about it. Commands in a remedy stand in back quotes.
type Problem struct {
	// Code is a stable name for programs. A problem has the code of the finding that is closest to its cause.
	Code string `json:"-"`
	// Group is the consumer group that a notice is about, if it is about one.
	Group string `json:"-"`
	// Broker and Address say where; either may be empty.
	Broker  string `json:"broker,omitempty"`
	Address string `json:"address,omitempty"`
	// Reason has the reasons of all findings of the problem, with "; " between them.
	Reason string `json:"reason"`
	Remedy string `json:"remedy,omitempty"`
	// Notice marks what is worth knowing while all that is configured works, such as damage that is served around.
	Notice bool `json:"notice,omitempty"`
	// Summary is the first line for people: what is wrong and where, and, except in a notice, whether applications are
	// served. The findings of a problem have none.
	Summary string `json:"summary,omitempty"`

	kind findingKind
}

// FindingsOf returns what the nodes report because of an entry of Problems; nil: its Summary says all.
func (s *Status) FindingsOf(p Problem) []Problem { return s.details[p] }

// Healthy reports whether all that is configured works: there are no problems but notices.
func (s *Status) Healthy() bool {
	return !slices.ContainsFunc(s.Problems, func(p Problem) bool { return !p.Notice })
}

func (s *Status) fault(code, broker, addr, reason, remedy string) {
	s.finding(ownCause, code, broker, addr, reason, remedy)
}

func (s *Status) finding(kind findingKind, code, broker, addr, reason, remedy string) {
	s.Problems = append(s.Problems,
		Problem{Code: code, Broker: broker, Address: addr, Reason: reason, Remedy: remedy, kind: kind})
}

// refreshEvery is how often Status looks for new nodes and broker groups.
const refreshEvery = 2 * time.Second

// Status asks all nodes at once. It returns what it has after Options.Patience or when ctx ends; a node that was silent
// for the last Status is not waited for again. It is meant to be polled.
func (c *Cluster) Status(ctx context.Context) *Status {
	c.refreshSoon()
	brokers := c.Brokers()
	s := &Status{Brokers: make([]BrokerStatus, len(brokers)), withinProxy: c.ownReport != nil}
	storages := make([][]diagnosis.Storage, len(brokers))
	var all sync.WaitGroup
	describers := slices.Clone(c.Layout().Proxies)
	for i, b := range brokers {
		storages[i] = askAll(ctx, c, &all, "storage", slices.Sorted(slices.Values(b.Storages)), c.storageStatus)
		s.Brokers[i].ConfigSyncs = askAll(ctx, c, &all, "config", slices.Sorted(slices.Values(b.ConfigSyncs)),
			c.configStatus)
		s.Brokers[i].Name, describers = b.Name, append(describers, b.ConfigSyncs...)
	}
	reported := c.askAllForReports(ctx, &all, describers)
	s.Ledger = askAll(ctx, c, &all, "ledger", c.o.Ledger, c.ledgerStatus)
	all.Wait()
	s.At = time.Now()
	if e := errdefs.As(c.Layout().mixed); e != nil {
		s.fault(e.Reason, "", "", e.Msg, e.Remedy)
	}
	for i := range s.Brokers {
		c.hideNames(storages[i], s.Brokers[i].ConfigSyncs)
		s.Brokers[i].outline(storages[i])
		s.examineBroker(&s.Brokers[i], storages[i])
	}
	var reports []*clusterv1.Proxy
	if c.ownReport != nil {
		reports = append(reports, c.ownReport())
	}
	s.Proxies = proxiesOf(append(reports, slices.Concat(reported...)...))
	s.examineProxies()
	s.examineSilentProxies(c.Layout().silentProxies)
	for _, addr := range c.Layout().otherKeyProxies {
		s.fault(rights.ErrWrongKey.Reason, "", addr, "the proxy has another cluster key", rights.ErrWrongKey.Remedy)
	}
	c.examineTables(ctx, s, brokers)
	for i := range s.Brokers {
		s.examineSettings(&s.Brokers[i], s.Brokers[i].ConfigSyncs, s.Proxies)
	}
	s.examineLedger()
	s.examineRights()
	s.examineCertificates()
	s.examineStorageVersions(slices.Concat(storages...))
	s.examineOtherVersions()
	s.sumUp()
	return s
}

// StatusOf judges storages that the caller has asked. It knows only what they report of the other services, and it
// leaves out a storage that has neither answered nor failed yet.
func StatusOf(storages []diagnosis.Storage) *Status {
	s := examineStorages(storages)
	for i := range s.Brokers {
		s.examineSettings(&s.Brokers[i], nil, nil)
	}
	s.examineStorageVersions(storages)
	s.sumUp()
	return s
}

// StatusOf is the function StatusOf, and also reports what only the config sync nodes of a broker group know: that
// none leads yet, topics that are closed to sends, a disk that hangs, and how the processes check rights.
func (c *Cluster) StatusOf(ctx context.Context, storages []diagnosis.Storage) *Status {
	s := examineStorages(storages)
	var nodes []diagnosis.ConfigSync
	var proxies []ProxyStatus
	if brokers := c.Brokers(); len(brokers) == 1 && len(s.Brokers) == 1 && s.Healthy() {
		var all sync.WaitGroup
		nodes = askAll(ctx, c, &all, "config", brokers[0].ConfigSyncs, c.configStatus)
		reported := c.askAllForReports(ctx, &all, brokers[0].ConfigSyncs)
		all.Wait()
		led := &Status{Brokers: []BrokerStatus{{Name: s.Brokers[0].Name, ConfigSyncs: nodes}}}
		c.examineTables(ctx, led, brokers)
		proxies = proxiesOf(slices.Concat(reported...))
		processes := &Status{Proxies: proxies, Brokers: []BrokerStatus{
			{Name: s.Brokers[0].Name, Storages: s.Brokers[0].Storages, ConfigSyncs: nodes},
		}}
		processes.examineRights()
		processes.examineOtherVersions()
		s.Problems = append(s.Problems, processes.Problems...)
		for _, n := range nodes { // a storage does not notice that the disk of its config sync node hangs
			if diskFaults[n.Status.GetReason()] != "" {
				led.examineConfigSync(&led.Brokers[0], n)
			}
		}
		if leader := led.Brokers[0].leader(); leader != nil {
			s.Brokers[0].ConfigSyncs = slices.DeleteFunc(slices.Clone(nodes),
				func(n diagnosis.ConfigSync) bool { return n.Err != nil })
			s.Brokers[0].Leader = leader.Addr
		} else {
			s.examineNodeBesideMaster(&s.Brokers[0], nodes)
		}
		for _, p := range led.Problems {
			p.Broker = s.Brokers[0].Name
			s.Problems = append(s.Problems, p)
		}
	}
	for i := range s.Brokers {
		s.examineSettings(&s.Brokers[i], nodes, proxies)
	}
	s.examineStorageVersions(storages)
	s.sumUp()
	return s
}

// examineStorages sorts storages into broker groups by their names. The silent ones count for the first group.
func examineStorages(storages []diagnosis.Storage) *Status {
	var names []string
	for _, v := range storages {
		if !diagnosis.WitnessOnly(v.Status) {
			names = appendNew(names, v.Status.GetBrokerName())
		}
	}
	if len(names) == 0 {
		names = []string{""}
	}
	s := &Status{At: time.Now(), Brokers: make([]BrokerStatus, len(names))}
	for i, name := range names {
		group := slices.DeleteFunc(slices.Clone(storages), func(v diagnosis.Storage) bool {
			return v.Status == nil && v.Err == nil || diagnosis.WitnessOnly(v.Status) ||
				cmp.Or(v.Status.GetBrokerName(), names[0]) != name
		})
		if s.Brokers[i].Name = name; len(group) > 0 {
			s.Brokers[i].outline(group)
			s.examineBroker(&s.Brokers[i], group)
		}
	}
	s.examineCertificates()
	return s
}

// refreshSoon finds the nodes again in the background, unless that was just done.
func (c *Cluster) refreshSoon() {
	c.mu.Lock()
	due := time.Since(c.refreshed) > refreshEvery
	c.mu.Unlock()
	if due {
		c.probes.sweep()
		c.probes.start("refresh", 0, func(ctx context.Context) (any, error) { return nil, c.Refresh(ctx) })
	}
}

// askAll begins to ask nodes. The list is filled when all is done.
func askAll[S any](
	ctx context.Context, c *Cluster, all *sync.WaitGroup, question string, addresses []string,
	ask func(context.Context, *grpc.ClientConn) (S, error),
) []diagnosis.Node[S] {
	nodes, patience := make([]diagnosis.Node[S], len(addresses)), c.statusPatience()
	for i, addr := range addresses {
		all.Go(func() {
			c.o.awaitNames(ctx, addr)
			st, err := await(ctx, &c.probes, question+" "+addr, patience, func(ctx context.Context) (none S, _ error) {
				conn, err := c.conns.Get(addr)
				if err != nil {
					return none, err
				}
				return ask(ctx, conn)
			})
			nodes[i] = diagnosis.Node[S]{Addr: addr, Status: st}
			if err != nil {
				nodes[i].Err = explainSilence(cmp.Or(c.o.lookupError(ctx, addr), err), addr)
			}
		})
	}
	return nodes
}

// askAllForReports begins to ask for the reports of the proxies. The lists are filled when all is done.
func (c *Cluster) askAllForReports(ctx context.Context, all *sync.WaitGroup, addresses []string) [][]*clusterv1.Proxy {
	reported := make([][]*clusterv1.Proxy, len(addresses))
	for i, addr := range addresses {
		all.Go(func() { reported[i], _ = c.askForReports(ctx, addr) }) // Other nodes have the reports too.
	}
	return reported
}

func proxiesOf(reports []*clusterv1.Proxy) (proxies []ProxyStatus) {
	for _, report := range newestReports(reports) {
		proxies = append(proxies, proxyStatus(proto.CloneOf(report)))
	}
	return proxies
}

// askForReports returns the reports that a proxy or a config sync node has. Their contents get a patience of their own.
func (c *Cluster) askForReports(ctx context.Context, addr string) ([]*clusterv1.Proxy, error) {
	var asking sync.WaitGroup
	answers := askAll(ctx, c, &asking, "describe", []string{addr}, describeOn)
	asking.Wait()
	said := answers[0].Status
	if len(said.GetListedReports()) == 0 {
		return said.GetProxies(), answers[0].Err
	}
	complete := func(ctx context.Context) ([]*clusterv1.Proxy, error) {
		return c.reports.reportsOf(ctx, addr, said), nil
	}
	return await(ctx, &c.probes, "reports "+addr, c.statusPatience(), complete)
}

// storageStatus fetches a storage's epochs and settings only when they have changed.
func (c *Cluster) storageStatus(ctx context.Context, conn *grpc.ClientConn) (*client.NodeStatus, error) {
	kept, _ := c.admins.LoadOrStore(conn, statusdelta.NewClient(conn))
	storage, _ := kept.(storagev1.StorageAdminServiceClient) // The map has no other type.
	return storage.Status(ctx, &storagev1.StatusRequest{KnownSettingsDigest: new(uint64(0))})
}

func (c *Cluster) configStatus(ctx context.Context, conn *grpc.ClientConn) (*config.NodeStatus, error) {
	known := c.settings.Of(conn.Target())
	status, err := configsyncv1.NewConfigAdminServiceClient(conn).Status(ctx,
		&configsyncv1.StatusRequest{WithProcesses: true, KnownSettingsDigest: new(known.GetDigest())})
	if err == nil {
		status.Settings = c.settings.Restore(conn.Target(), known, status.GetSettings())
	}
	return status, err
}

func (c *Cluster) ledgerStatus(ctx context.Context, conn *grpc.ClientConn) (*ledger.NodeStatus, error) {
	known := c.settings.Of(conn.Target())
	status, err := ledgerv1.NewLedgerAdminServiceClient(conn).Status(ctx,
		&ledgerv1.StatusRequest{KnownSettingsDigest: new(known.GetDigest())})
	if err == nil {
		status.Settings = c.settings.Restore(conn.Target(), known, status.GetSettings())
	}
	return status, err
}

// outline fills in what follows from the answers of the group's nodes.
func (b *BrokerStatus) outline(storages []diagnosis.Storage) {
	masterEpoch := int64(-1)
	for _, v := range storages {
		s := StorageStatus{Storage: v, Epoch: diagnosis.LastEpoch(v.Status)}
		s.link(storages)
		b.Storages, b.Epoch = append(b.Storages, s), max(b.Epoch, s.Epoch)
		if diagnosis.Writable(v.Status) && s.Epoch > masterEpoch {
			b.Master, masterEpoch = v.Addr, s.Epoch
		}
		if b.Witness == nil || b.Master == v.Addr {
			b.Witness = v.Status.GetFailover().GetWitness()
		}
	}
	if leader := b.leader(); leader != nil {
		b.Leader = leader.Addr
	}
	if groups := diagnosis.Groups(storages); len(groups) > 0 {
		b.Failover = groups[0].Failover
	}
}

// leader is the config sync node that takes changes in the highest epoch; nil: none does.
func (b *BrokerStatus) leader() (best *diagnosis.ConfigSync) {
	for i, n := range b.ConfigSyncs {
		if n.Status.GetOpen() && (best == nil || n.Status.GetEpoch() > best.Status.GetEpoch()) {
			best = &b.ConfigSyncs[i]
		}
	}
	return best
}

// link describes the link to the node that a slave follows.
func (s *StorageStatus) link(group []diagnosis.Storage) {
	u := s.Status.GetUpstream()
	if u.GetAddress() == "" {
		return
	}
	s.Follows, s.Link, s.LagBytes = u.GetAddress(), u.GetState(), u.GetLagBytes()
	for _, other := range group {
		for _, l := range other.Status.GetSlaves() {
			if l.GetNodeId() == s.Status.GetNodeId() && l.GetState() != storagev1.LinkState_LINK_STATE_DISCONNECTED {
				s.Follows, s.Link = other.Addr, cmp.Or(l.GetState(), s.Link)
				s.LagBytes, s.Lag = l.GetLagBytes(), l.GetLag().AsDuration()
			}
		}
	}
}
