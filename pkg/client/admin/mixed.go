package admin

import (
	"slices"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// ErrMixedClusters refuses a change, and a call that concerns one broker group, as it could reach the wrong cluster.
var ErrMixedClusters = errdefs.New(errdefs.FailedPrecondition, "MIXED_CLUSTERS",
	"the addresses lead to nodes of different clusters").
	WithRemedy("name only nodes of the cluster that is meant, or one of its proxies; correct a proxy that lists the other")

func (m member) logID() uint64 { return m.said.GetNode().GetLogId() }

// otherLog reports whether a node is known to have another log than that with the id.
func (m member) otherLog(id uint64) bool { return id != 0 && m.logID() != 0 && m.logID() != id }

// first returns the first member that fits, or the zero value.
func (g *placedGroup) first(fits func(member) bool) member {
	if i := slices.IndexFunc(g.members, fits); i >= 0 {
		return g.members[i]
	}
	return member{}
}

func hasLog(m member) bool { return m.logID() != 0 }

func hasAnswered(m member) bool { return m.said != nil }

// misplace notes that the user or a proxy means a node of the group id, where another answer expects one of g.
func (p *placing) misplace(addr string, id groupID, g *placedGroup) {
	p.misplaced = ErrMixedClusters.WithMsg("%s is a node of %s in cluster %s, where one of %s in cluster %s is expected",
		addr, id.name, id.cluster, g.id.name, g.id.cluster)
}

// mixed returns ErrMixedClusters where the answers do not show which cluster is meant.
func (p *placing) mixed() error {
	if addr := p.entryToHalfDrill(); addr != "" {
		return ErrMixedClusters.WithMsg("only one of %s and %s runs a drill, so a command could reach the live broker group",
			addr, p.answers[addr].GetNode().GetBeside()).
			WithRemedy("set both drill of the standby's config sync node and ha.drill of its storage, or neither")
	}
	for i, g := range p.groups {
		a := g.first(hasLog)
		if b := g.first(func(m member) bool { return m.otherLog(a.logID()) }); b.addr != "" {
			return ErrMixedClusters.WithMsg("%s and %s both are nodes of %s, but of different logs: %016x and %016x",
				a.addr, b.addr, g.name, a.logID(), b.logID())
		}
		for _, o := range p.groups[:i] {
			a, b := o.first(hasAnswered), g.first(hasAnswered)
			together := slices.ContainsFunc(g.proxies, func(x *clusterv1.Proxy) bool { return slices.Contains(o.proxies, x) })
			if a.addr != "" && b.addr != "" && o.id.cluster != g.id.cluster && !together {
				return ErrMixedClusters.WithMsg("%s is a node of cluster %s, and %s of cluster %s",
					a.addr, o.id.cluster, b.addr, g.id.cluster)
			}
		}
	}
	return p.misplaced
}

// entryToHalfDrill returns a node in half a drill that is given, or that is a given proxy's only config sync node of a
// broker group. It returns "" if there is none. Other nodes do not count, so that the live site is not hindered.
func (s *survey) entryToHalfDrill() string {
	for _, addr := range s.given {
		if s.isInHalfDrill(addr) {
			return addr
		}
		if !s.isProxy(addr) {
			continue
		}
		for _, proxy := range s.answers[addr].GetProxies() {
			for _, r := range proxy.GetRoutes() {
				if listed := r.GetConfigSyncs(); len(listed) == 1 && s.isInHalfDrill(listed[0]) {
					return listed[0]
				}
			}
		}
	}
	return ""
}

// isInHalfDrill reports whether exactly one of a node and the node beside it runs a drill.
func (s *survey) isInHalfDrill(addr string) bool {
	node := s.answers[addr].GetNode()
	beside := s.answers[node.GetBeside()].GetNode()
	return beside != nil && node.GetDrill() != beside.GetDrill()
}
