package admin

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	"github.com/tandemlog/tandem/pkg/rights"
)

// Layout is where the nodes of a cluster are.
type Layout struct {
	// Clustered says that the addresses mean the whole cluster, and not one broker group. It may still have only one.
	Clustered bool
	// Brokers are sorted by name.
	Brokers []Nodes
	// Proxies are the given addresses at which a proxy answers.
	Proxies []string
	// Unplaced are given addresses that are silent and are taken for nodes of the only broker group, although that
	// misses no node. They may be another group's, or slaves outside of its ha.peers: no node names either kind.
	Unplaced []string

	from  []string // the addresses that have led to it
	mixed error    // ErrMixedClusters, or nil

	silentProxies []string // the given addresses that are taken for proxies that do not run
	// otherKeyProxies are the given addresses that are taken for proxies with another cluster key. No node knows those.
	otherKeyProxies []string
}

// Nodes are the addresses of one broker group. The given ones come first, then the master's.
type Nodes struct {
	// Name is the group's name at the proxies, else its brokerName. It is an address if nothing else is known.
	Name                  string
	Storages, ConfigSyncs []string
}

const (
	storageKind = clusterv1.NodeKind_NODE_KIND_STORAGE
	configKind  = clusterv1.NodeKind_NODE_KIND_CONFIG_SYNC
	proxyKind   = clusterv1.NodeKind_NODE_KIND_PROXY
)

// groupID is what the nodes of a broker group say alike; the zero value: none of them has answered.
type groupID struct{ cluster, name string }

func idOf(said *clusterv1.DescribeResponse) groupID {
	return groupID{said.GetNode().GetCluster(), said.GetNode().GetBrokerName()}
}

// sameNode reports whether two answers come from one process.
func sameNode(a, b *clusterv1.DescribeResponse) bool {
	return a != nil && b != nil && a.GetKind() == b.GetKind() && idOf(a) == idOf(b) &&
		a.GetNode().GetNodeId() == b.GetNode().GetNodeId() &&
		a.GetNode().GetStartedAt().AsTime().Equal(b.GetNode().GetStartedAt().AsTime())
}

// member is an address of a broker group.
type member struct {
	addr  string
	kind  clusterv1.NodeKind
	given bool
	said  *clusterv1.DescribeResponse // nil: it is silent
}

// placedGroup is a broker group while the layout is made.
type placedGroup struct {
	name    string
	id      groupID
	members []member
	proxies []*clusterv1.Proxy // that list it
	log     uint64             // of its given and listed nodes; a node that they name must have it too
}

// placing sorts the answers of a survey into broker groups. It is made anew as answers arrive, and calls no node.
type placing struct {
	*survey

	clustered bool
	groups    []*placedGroup
	unplaced  []string
	named     []string // all addresses that the answers lead to
	reporters []string // the config sync nodes whose reports of proxies count
	misplaced error

	silentProxies, otherKeyProxies []string
}

func (s *survey) place() *placing {
	p := s.placeAs(s.everyGroup || slices.ContainsFunc(s.given, s.isProxy) ||
		slices.ContainsFunc(s.given, s.isSilentProxy))
	if !p.clustered && (len(p.groups) > 1 || p.silentElsewhere()) {
		p = s.placeAs(true)
	}
	p.placeSilent()
	return p
}

func (s *survey) isProxy(addr string) bool { return s.answers[addr].GetKind() == proxyKind }

// isSilentProxy reports whether a silent address has the usual port of a proxy, and a config sync node can say whether
// other proxies run.
func (s *survey) isSilentProxy(addr string) bool {
	if s.answers[addr] != nil || s.names[addr] != "" || !strings.HasSuffix(addr, ":8081") {
		return false
	}
	for _, said := range s.answers {
		if said.GetKind() == configKind {
			return true
		}
	}
	return false
}

// placeAs takes reports of proxies only from members: a node of another cluster at an old address would lead to all
// broker groups of that one.
func (s *survey) placeAs(clustered bool) *placing {
	for reporters := []string(nil); ; {
		p := s.placeBy(clustered, reporters)
		for _, g := range p.groups {
			for _, m := range g.members {
				if m.kind == configKind && len(m.said.GetProxies()) > 0 {
					reporters = appendNew(reporters, m.addr)
				}
			}
		}
		if len(reporters) == len(p.reporters) {
			return p
		}
	}
}

func (s *survey) placeBy(clustered bool, reporters []string) *placing {
	p := &placing{survey: s, clustered: clustered, reporters: reporters}
	if clustered {
		for _, proxy := range p.proxies() {
			for _, r := range proxy.GetRoutes() {
				p.addRoute(proxy, r)
			}
		}
	}
	for _, addr := range s.given {
		if said := s.answers[addr]; said.GetNode() != nil {
			p.add(p.groupOf(said, s.names[addr], true), addr, said.GetKind(), true)
		}
	}
	for _, addr := range s.given {
		if name := s.names[addr]; name != "" && s.answers[addr] == nil {
			p.byName(name)
		}
	}
	for _, addr := range s.also {
		if said := s.answers[addr]; said.GetNode() != nil {
			if g := p.groupOf(said, "", false); g != nil {
				p.add(g, addr, said.GetKind(), true)
			}
		}
	}
	for _, g := range p.groups {
		p.expand(g)
	}
	return p
}

// proxies are those that answer, and then those that report to config sync nodes.
func (p *placing) proxies() (all []*clusterv1.Proxy) {
	var reports []*clusterv1.Proxy
	for _, addr := range p.given {
		if p.isProxy(addr) {
			all = append(all, p.answers[addr].GetProxies()...)
		}
	}
	if p.withinProxy() { // It takes its cluster key to no address that only a report names.
		return all
	}
	reporterOf := map[*clusterv1.Proxy]string{}
	for _, addr := range p.reporters {
		if !slices.Contains(p.also, addr) || p.besideGiven(addr) {
			for _, report := range p.answers[addr].GetProxies() {
				reports, reporterOf[report] = append(reports, report), addr
			}
		}
	}
	for _, proxy := range newestReports(reports) {
		if proxy.GetAge().AsDuration() <= proxySilence {
			all = append(all, reportSeenFrom(reporterOf[proxy], proxy))
		}
	}
	return all
}

// besideGiven reports whether a given node names addr as the one beside it. Discovery then finds addr by itself, so
// its being among Options.Also must not hide what it knows.
func (s *survey) besideGiven(addr string) bool {
	return slices.ContainsFunc(s.given, func(given string) bool { return s.answers[given].GetNode().GetBeside() == addr })
}

func (p *placing) byName(name string) *placedGroup {
	i := slices.IndexFunc(p.groups, func(g *placedGroup) bool { return g.name == name })
	if i < 0 {
		i, p.groups = len(p.groups), append(p.groups, &placedGroup{name: name})
	}
	return p.groups[i]
}

// addRoute adds a broker group of a proxy. Its nodes are those with its name, or else like most of those that the
// proxy uses.
func (p *placing) addRoute(proxy *clusterv1.Proxy, r *clusterv1.Route) {
	refused := func(addr string) bool { return slices.Contains(r.GetRefused(), addr) }
	storages := slices.DeleteFunc(slices.Clone(r.GetStorages()), refused)
	configSyncs := slices.DeleteFunc(slices.Clone(r.GetConfigSyncs()), refused)
	var id groupID
	var at string // a node of it
	votes := map[groupID]int{}
	for _, addr := range slices.Concat(storages, configSyncs) {
		if said := p.answers[addr]; said.GetNode() != nil {
			votes[idOf(said)]++
			if idOf(said).name == r.GetName() && !r.GetUnnamed() {
				votes[idOf(said)] += maxAsked
			}
			if votes[idOf(said)] > votes[id] {
				id, at = idOf(said), addr
			}
		}
	}
	name := r.GetName()
	if r.GetUnnamed() {
		name = cmp.Or(id.name, name)
	}
	g := p.byName(name)
	g.id, g.proxies = cmp.Or(g.id, id), append(g.proxies, proxy)
	if at != "" && id != g.id {
		p.misplace(at, id, g)
	}
	for _, addr := range storages {
		p.add(g, addr, storageKind, false)
	}
	for _, addr := range configSyncs {
		p.add(g, addr, configKind, false)
	}
}

// groupOf returns the broker group of a node that has answered; name is what the user calls it, if anything.
func (p *placing) groupOf(said *clusterv1.DescribeResponse, name string, create bool) *placedGroup {
	id := idOf(said)
	for _, fits := range []func(*placedGroup) bool{
		func(g *placedGroup) bool {
			return name == "" && slices.ContainsFunc(g.members, func(m member) bool { return sameNode(m.said, said) })
		},
		func(g *placedGroup) bool { return g.id == id && (name == "" || g.name == name) },
		func(g *placedGroup) bool { return g.id == groupID{} && g.name == cmp.Or(name, id.name) },
	} {
		if i := slices.IndexFunc(p.groups, fits); i >= 0 {
			p.groups[i].id = id
			return p.groups[i]
		}
	}
	if !create {
		return nil
	}
	name = cmp.Or(name, id.name)
	if slices.ContainsFunc(p.groups, func(g *placedGroup) bool { return g.name == name }) {
		name = id.cluster + "/" + id.name
	}
	p.groups = append(p.groups, &placedGroup{name: name, id: id})
	return p.groups[len(p.groups)-1]
}

// add makes an address a member, unless another service or group answers there, or the node has an address already.
// A given address replaces a named one.
func (p *placing) add(g *placedGroup, addr string, kind clusterv1.NodeKind, given bool) {
	if addr == "" {
		return
	}
	p.named = append(p.named, addr)
	m := member{addr, kind, given, p.answers[addr]}
	if m.said.GetKind() == kind && idOf(m.said) != g.id && slices.Contains(p.given, addr) {
		p.misplace(addr, idOf(m.said), g)
	}
	if m.said != nil && (m.said.GetKind() != kind || idOf(m.said) != g.id || m.otherLog(g.log)) {
		return
	}
	i := slices.IndexFunc(g.members, func(o member) bool {
		return o.addr == addr && o.kind == kind || sameNode(o.said, m.said) && (!o.given || !given)
	})
	if i < 0 {
		g.members = append(g.members, m)
	} else if given && !g.members[i].given {
		g.members = append(slices.Delete(g.members, i, i+1), m)
	}
}

// expand adds the nodes that the members name, or leaves only the given ones where advertised addresses are of no use.
func (p *placing) expand(g *placedGroup) {
	mapped := false
	for _, m := range g.members {
		if own := m.said.GetNode().GetAddress(); m.given && own != "" && own != m.addr {
			p.named = append(p.named, own)
			mapped = mapped || !sameNode(p.answers[own], m.said)
		}
	}
	if mapped {
		g.members = slices.DeleteFunc(g.members, func(m member) bool { return !m.given })
		return
	}
	g.log = g.first(hasLog).logID()
	for i := 0; i < len(g.members); i++ { // the list grows
		m := g.members[i]
		for _, peer := range m.said.GetNode().GetPeers() {
			p.add(g, peer, m.kind, false)
		}
		p.add(g, m.said.GetNode().GetBeside(), storageKind+configKind-m.kind, false)
	}
}

// silentElsewhere reports whether a proxy lists a silent given address under another group than the nodes that answer.
func (p *placing) silentElsewhere() bool {
	var routes []*clusterv1.Route
	for _, proxy := range p.proxies() {
		routes = append(routes, proxy.GetRoutes()...)
	}
	return slices.ContainsFunc(routes, func(r *clusterv1.Route) bool {
		listed := slices.Concat(r.GetStorages(), r.GetConfigSyncs())
		ours := func(addr string) bool { return len(p.groups) > 0 && p.groups[0].kindOf(addr) != 0 }
		silent := func(addr string) bool { return p.answers[addr] == nil && slices.Contains(p.given, addr) }
		return len(p.groups) > 0 && r.GetName() != p.groups[0].name && !r.GetUnnamed() &&
			!slices.ContainsFunc(listed, ours) && slices.ContainsFunc(listed, silent)
	})
}

// kindOf is the service of a member; 0 for another address.
func (g *placedGroup) kindOf(addr string) clusterv1.NodeKind {
	if i := slices.IndexFunc(g.members, func(m member) bool { return m.addr == addr }); i >= 0 {
		return g.members[i].kind
	}
	return 0
}

// placeSilent finds the groups of the given addresses that have not answered.
func (p *placing) placeSilent() {
	i := slices.IndexFunc(p.given, func(addr string) bool { return p.answers[addr].GetNode() != nil })
	likely := storageKind // lists have nodes of one service
	if i >= 0 {
		likely = p.answers[p.given[i]].GetKind()
	}
	for _, addr := range p.given {
		if p.answers[addr] != nil {
			continue
		}
		knows := slices.IndexFunc(p.groups, func(g *placedGroup) bool { return g.kindOf(addr) != 0 })
		misses := slices.IndexFunc(p.groups, func(g *placedGroup) bool { return g.misses(likely) })
		switch {
		case knows >= 0:
			p.add(p.groups[knows], addr, p.groups[knows].kindOf(addr), true)
		case p.names[addr] != "":
			p.add(p.byName(p.names[addr]), addr, likely, true)
		case errors.Is(p.failures[addr], rights.ErrWrongKey) && slices.ContainsFunc(p.given, p.isProxy):
			p.otherKeyProxies = append(p.otherKeyProxies, addr)
		case p.isSilentProxy(addr):
			p.silentProxies = append(p.silentProxies, addr)
		case misses >= 0:
			p.add(p.groups[misses], addr, likely, true)
		case slices.ContainsFunc(p.given, p.isProxy) || len(p.groups) == 0: // another proxy, most likely
		case p.clustered:
			p.add(p.byName(addr), addr, likely, true)
		default:
			p.unplaced = append(p.unplaced, addr)
			p.add(p.groups[0], addr, likely, true)
		}
	}
}

// misses reports whether an address that no node names can belong to a silent node of the group.
func (g *placedGroup) misses(kind clusterv1.NodeKind) bool {
	size, placed, otherNames := 0, 0, false
	for _, m := range g.members {
		n := m.said.GetNode()
		size = max(size, len(n.GetPeers()))
		if m.kind == kind && (m.given || n != nil) {
			placed++
			otherNames = otherNames || n != nil && (n.GetAddress() != m.addr || len(n.GetPeers()) < 2)
		}
	}
	return otherNames && placed < size
}

func (p *placing) layout() Layout {
	l := Layout{Clustered: p.clustered, Unplaced: p.unplaced, from: p.entries, mixed: p.mixed()}
	l.silentProxies, l.otherKeyProxies = p.silentProxies, p.otherKeyProxies
	for _, addr := range p.given {
		if p.isProxy(addr) && addr != ownAddress {
			l.Proxies = append(l.Proxies, addr)
		}
	}
	for _, g := range p.groups {
		l.Brokers = append(l.Brokers,
			Nodes{Name: g.name, Storages: p.addresses(g, storageKind), ConfigSyncs: p.addresses(g, configKind)})
	}
	slices.SortFunc(l.Brokers, func(a, b Nodes) int { return cmp.Compare(a.Name, b.Name) })
	return l
}

// addresses lists the nodes of one service: the given ones in their order, the master, the slaves, the silent ones.
func (p *placing) addresses(g *placedGroup, kind clusterv1.NodeKind) (all []string) {
	given := slices.Concat(p.given, p.also)
	rank := func(m member) int {
		if m.given {
			return slices.Index(given, m.addr) - len(given)
		}
		return slices.Index([]bool{m.said.GetNode().GetMaster(), m.said != nil, true}, true)
	}
	members := slices.DeleteFunc(slices.Clone(g.members), func(m member) bool { return m.kind != kind })
	slices.SortStableFunc(members, func(a, b member) int { return cmp.Compare(rank(a), rank(b)) })
	explicit := !p.clustered && len(members) > 1 && members[1].given
	for _, m := range members {
		if m.given || !explicit {
			all = append(all, m.addr)
		}
	}
	return all
}
