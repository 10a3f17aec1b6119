package lite

import (
	"cmp"
	"slices"
)

// SnapshotOrigin says how far a coordinator can rely on the snapshot that it starts from.
type SnapshotOrigin struct {
	// HasCrashed says that the snapshot was not the last state of its coordinator.
	HasCrashed bool
	// WasSoleCoordinator says that no other coordinator can have taken changes beside that one. It is unrelated to the
	// master of a pair that confirms sends alone.
	WasSoleCoordinator bool
	// LacksHistory says that any number of confirmed changes may be missing, as after a restore or a forced change of
	// the site.
	LacksHistory bool
	// LacksPeers says that so many nodes were silent that they may have a newer snapshot with safe changes.
	LacksPeers bool
	// IsActingMaster says that the coordinator runs at a slave, whose snapshot may be behind the master's.
	IsActingMaster bool
	// TakenAt is when a master took the snapshot. It is before the start of the coordinator, and so negative.
	TakenAt int64
}

// IsExact reports whether the snapshot has every change, as after a planned change of the master.
func (o SnapshotOrigin) IsExact() bool {
	return o.WasSoleCoordinator && !o.HasCrashed && !o.LacksHistory
}

// Resume gives a new, configured group the members that a snapshot has of it.
func (g *Group) Resume(from *Saved, now int64) {
	if g.o.Origin.LacksHistory {
		return
	}
	members := from.groups[g.o.Name]
	for id, saved := range members {
		g.resumeMember(g.Join(id, now), saved, now)
	}
	if !g.settings.Exclusive {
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
	mayLackRemovals := origin.HasCrashed && saved.isChanging && (origin.LacksPeers || !saved.hasRemovals)
	m.isExact, m.isIntact = origin.IsExact(), origin.WasSoleCoordinator && !origin.LacksPeers && !mayLackRemovals
	m.trustedCopy, m.unsubscribedAt = saved.trusted, origin.TakenAt
	if m.trustedCopy != anyCopy {
		m.lastRemovalAt = now
	}
	for name, row := range saved.names {
		switch inherited := (eviction{takenAt: unknownTime, at: now}); {
		case row == 0 && (origin.IsActingMaster || origin.LacksPeers): // The member may have subscribed again since.
			m.lost.Put(name, inherited)
		case row == 0:
			g.notifyWatches(m, name, inherited)
		case !mayLackRemovals:
			g.add(m, name)
		}
	}
}
