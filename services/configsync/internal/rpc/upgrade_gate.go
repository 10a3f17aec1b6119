package rpc

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

const (
	// surveyTimeout bounds the questions of one check. A classic request has 2.5 s in all.
	surveyTimeout = 1500 * time.Millisecond
	// maxAsked bounds the addresses of one check, and maxNamed the processes that a refusal names.
	maxAsked, maxNamed = 256, 16
)

// ErrOldRelease refuses a lite topic or a lite group.
var ErrOldRelease = errdefs.New(errdefs.FailedPrecondition, "OLD_RELEASE", "a node or a proxy is not upgraded")

type nodeDescription = clusterv1.DescribeResponse

// LiteUpgradeGate keeps lite topics and lite groups out of the tables while a known node or proxy is of 0.4.0 or
// older, and so could not serve them. It does not keep an old program from joining later.
//
// When an entry is to become a lite one, the gate asks the storages and config sync nodes that this node knows, the
// nodes that they know, and the nodes in the proxies' routes. Proxies are known by their announcements.
//
// A peer that does not answer may be an old one. It keeps the gate shut, unless it has answered as an upgraded one
// since this process started, or the tables have lite entries already. Other silent addresses do not count, as this
// node may have no way to reach them.
//
// The exported fields must be set before the first use.
type LiteUpgradeGate struct {
	// DescribeSelf describes this node and the proxies that it knows.
	DescribeSelf func() *nodeDescription
	// DescribeNode asks the process at an address. It may leave out the reports that this node has too.
	DescribeNode func(ctx context.Context, addr string) (*nodeDescription, error)
	// PeerAddrs are the other config sync nodes of the broker group.
	PeerAddrs []string
	// HasLiteEntries reports whether the tables have a lite topic or a lite group.
	HasLiteEntries func() bool

	mu            sync.Mutex
	upgradedPeers map[string]bool // whether each peer was upgraded at its last answer
}

// Run asks the peers until each has answered as an upgraded one, so that its later outage does not shut the gate.
func (g *LiteUpgradeGate) Run(ctx context.Context) error {
	for pause := (backoff.Backoff{Min: time.Second, Max: time.Minute}); pause.Wait(ctx); {
		round, cancel := context.WithTimeout(ctx, surveyTimeout)
		s := g.newSurvey()
		for _, addr := range g.PeerAddrs {
			if !g.wasUpgraded(addr) {
				s.pendingCalls.Go(func() { s.askIfUpgraded(round, addr) })
			}
		}
		s.pendingCalls.Wait()
		cancel()
		if !slices.ContainsFunc(g.PeerAddrs, func(addr string) bool { return !g.wasUpgraded(addr) }) {
			<-ctx.Done()
		}
	}
	return nil
}

func (g *LiteUpgradeGate) wasUpgraded(peer string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.upgradedPeers[peer]
}

func (g *LiteUpgradeGate) setPeerUpgraded(addr string, upgraded bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.upgradedPeers == nil {
		g.upgradedPeers = map[string]bool{}
	}
	g.upgradedPeers[addr] = upgraded
}

// Check returns ErrOldRelease, which names the processes, unless all known ones are upgraded.
func (g *LiteUpgradeGate) Check(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	s, self := g.newSurvey(), g.DescribeSelf()
	s.askedAddrs[self.GetNode().GetAddress()] = true
	s.askListedNodes(ctx, self)
	s.pendingCalls.Wait()
	for name, p := range s.newestProxyReports {
		if !p.GetKnowsLiteTopics() && !p.GetStopped() {
			s.notUpgraded["the proxy "+name] = true
		}
	}
	const prefix = "lite topics and lite groups need all nodes and proxies to be newer than release 0.4.0"
	if len(s.notUpgraded) > 0 {
		return ErrOldRelease.WithMsg("%s; not upgraded: %s", prefix, joinNames(slices.Collect(maps.Keys(s.notUpgraded)))).
			WithRemedy("upgrade them first")
	}
	if silent := slices.DeleteFunc(slices.Clone(g.PeerAddrs), g.wasUpgraded); len(silent) > 0 && !g.HasLiteEntries() {
		return ErrOldRelease.WithMsg("%s; the config sync at %s does not answer, and may not be upgraded",
			prefix, joinNames(silent)).WithRemedy("start it with this release, or remove it from the configuration")
	}
	return nil
}

func joinNames(names []string) string {
	slices.Sort(names)
	if len(names) > maxNamed {
		names = append(names[:maxNamed], "and more")
	}
	return strings.Join(names, ", ")
}

// upgradeSurvey is one round of questions.
type upgradeSurvey struct {
	gate         *LiteUpgradeGate
	pendingCalls sync.WaitGroup

	mu                 sync.Mutex // guards the following
	askedAddrs         map[string]bool
	notUpgraded        map[string]bool // the names of the processes that are not upgraded
	newestProxyReports map[string]*clusterv1.Proxy
}

func (g *LiteUpgradeGate) newSurvey() *upgradeSurvey {
	return &upgradeSurvey{
		gate: g, askedAddrs: map[string]bool{}, notUpgraded: map[string]bool{},
		newestProxyReports: map[string]*clusterv1.Proxy{},
	}
}

// askListedNodes records the proxies in a description, and asks the nodes that it names.
func (s *upgradeSurvey) askListedNodes(ctx context.Context, d *nodeDescription) {
	s.mu.Lock()
	defer s.mu.Unlock()
	addrs := append(slices.Clone(d.GetNode().GetPeers()), d.GetNode().GetBeside())
	for _, p := range d.GetProxies() {
		name := p.GetListen() + " on " + p.GetHost()
		if other := s.newestProxyReports[name]; other == nil || p.GetAge().AsDuration() < other.GetAge().AsDuration() {
			s.newestProxyReports[name] = p
		}
		for _, r := range p.GetRoutes() {
			refused := func(addr string) bool { return p.GetStopped() || slices.Contains(r.GetRefused(), addr) }
			addrs = append(addrs, slices.DeleteFunc(slices.Concat(r.GetStorages(), r.GetConfigSyncs()), refused)...)
		}
	}
	for _, addr := range addrs {
		if addr != "" && !s.askedAddrs[addr] && len(s.askedAddrs) < maxAsked {
			s.askedAddrs[addr] = true
			s.pendingCalls.Go(func() { s.askListedNodes(ctx, s.askIfUpgraded(ctx, addr)) })
		}
	}
}

// askIfUpgraded records whether the node at an address is upgraded. It returns nil if the node does not describe
// itself.
func (s *upgradeSurvey) askIfUpgraded(ctx context.Context, addr string) *nodeDescription {
	d, err := s.gate.DescribeNode(ctx, addr)
	if err != nil && errdefs.ClassOf(err) != errdefs.Unimplemented { // versions 0.1.0 and 0.2.0 lack the call
		return nil
	}
	upgraded := d.GetNode().GetKnowsLiteTopics()
	if slices.Contains(s.gate.PeerAddrs, addr) {
		s.gate.setPeerUpgraded(addr, upgraded)
	}
	if !upgraded && d.GetKind() != clusterv1.NodeKind_NODE_KIND_PROXY {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.notUpgraded[nodeKindName(d.GetKind())+addr] = true
	}
	return d
}

func nodeKindName(kind clusterv1.NodeKind) string {
	switch kind {
	case clusterv1.NodeKind_NODE_KIND_STORAGE:
		return "the storage "
	case clusterv1.NodeKind_NODE_KIND_CONFIG_SYNC:
		return "the config sync "
	default:
		return "the node "
	}
}

// isLiteParentOrGroup reports whether a config is a parent of lite topics, or a lite group.
func isLiteParentOrGroup(config any) bool {
	switch c := config.(type) {
	case *topicConfig:
		return rocketmq.TopicType(c.Attributes) == rocketmq.TypeLite
	case *groupConfig:
		return c.Attributes[rocketmq.AttributeLiteParent] != ""
	}
	return false
}

// HasLiteEntries reports whether the tables have a parent of lite topics, or a lite group.
func HasLiteEntries(snapshot func(entry.Kind) *table.Table) bool {
	for _, kind := range []entry.Kind{entry.Topics, entry.Groups} {
		for e := range snapshot(kind).Ascend("") {
			if isLiteParentOrGroup(e.Value) {
				return true
			}
		}
	}
	return false
}

// checkLiteGate asks the gate if a change makes an entry a lite one. An entry that is one already stays changeable.
func (s *entryService[C, M]) checkLiteGate(ctx context.Context, old table.Entry, next C) error {
	if s.CheckLiteAllowed == nil || !isLiteParentOrGroup(next) || isLiteParentOrGroup(old.Value) {
		return nil
	}
	if _, _, err := s.role.LeadingEpoch(); err != nil { // the caller goes on to the leader
		return err
	}
	return s.CheckLiteAllowed(ctx)
}

// checkLiteGate asks the gate if an import makes an entry a lite one. An import that repairs a table is not held up.
func (s *Admin) checkLiteGate(ctx context.Context, imported []*table.Table) error {
	if s.CheckLiteAllowed == nil || s.isMasterWithBrokenTable() {
		return nil
	}
	for _, t := range imported {
		for e := range t.Ascend("") {
			if !isLiteParentOrGroup(e.Value) {
				continue
			}
			if old, _ := s.tables.Snapshot(t.Kind()).Get(e.Key); !isLiteParentOrGroup(old.Value) {
				return s.CheckLiteAllowed(ctx)
			}
		}
	}
	return nil
}
