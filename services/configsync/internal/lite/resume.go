package lite

import (
	"cmp"
	"slices"
)

// Origin says how far a coordinator can rely on the snapshot that it starts from.
type Origin struct {
	// HasCrashed says that the snapshot was not the last state of its coordinator.
	HasCrashed bool
	// WasAlone says that no other coordinator can have taken changes beside that one.
	WasAlone bool
	// LacksHistory says that any number of confirmed changes may be missing, as after a restore or a forced change of
	// the site.
	LacksHistory bool
}

// IsExact reports whether the snapshot has every change, as after a planned change of the master.
func (o Origin) IsExact() bool { return o.WasAlone && !o.HasCrashed && !o.LacksHistory }

// Resume gives a new, configured group the members that a snapshot has of it.
func (g *Group) Resume(from *Saved, now int64) {
	members := from.groups[g.o.Name]
	for id, saved := range members {
		g.resumeMember(g.Join(id, now), saved, now)
	}
	if !g.terms.Exclusive {
		return
	}
	for name, all := range g.subscribers.All {
		slices.SortFunc(all, func(a, b *Member) int {
			return cmp.Compare(members[a.id].names[name], members[b.id].names[name])
		})
	}
}

func (g *Group) resumeMember(m *Member, saved *savedMember, now int64) {
	origin := g.o.Origin
	isOutdated := origin.LacksHistory || saved.isChanging && origin.HasCrashed
	if !origin.LacksHistory {
		m.isExact, m.trusted = origin.IsExact(), saved.trusted
	}
	if m.trusted != anyCopy {
		m.changingSince = now
	}
	for name, row := range saved.names {
		if row == 0 {
			m.lost.Put(name, loss{at: now})
		} else if !isOutdated {
			g.add(m, name)
		}
	}
}
