package lite

import (
	"cmp"
	"slices"
)

// SnapshotOrigin says how far a coordinator can rely on the snapshot that it starts from.
type SnapshotOrigin struct {
	// WriterCrashed says that the snapshot was not the last state of its coordinator.
	WriterCrashed bool
	// WasSoleCoordinator says that no other coordinator can have taken changes beside that one. It is unrelated to the
	// master of a pair that confirms sends alone.
	WasSoleCoordinator bool
	// MayLackChanges says that any number of confirmed changes may be missing, as after a restore or a forced change of
	// the site.
	MayLackChanges bool
	// MostPeersSilent says that so many nodes were silent that they may have a newer snapshot with safe changes.
	MostPeersSilent bool
	// ForActingMaster says that the coordinator runs at a slave, whose snapshot may be behind the master's.
	ForActingMaster bool
	// TakenAt is when a master took the snapshot. It is before the start of the coordinator, and so negative.
	TakenAt int64
}

// HasAllChanges reports whether the snapshot has every change, as after a planned change of the master.
func (o SnapshotOrigin) HasAllChanges() bool {
	return o.WasSoleCoordinator && !o.WriterCrashed && !o.MayLackChanges
}

// Resume gives a new, configured group the members that a snapshot has of it.
func (g *Group) Resume(from *SavedGroups, now int64) {
	if g.opts.SnapshotOrigin.MayLackChanges {
		return
	}
	members := from.groups[g.opts.GroupName]
	for id, saved := range members {
		g.resumeMember(g.Join(id, now), saved, now)
	}
	if !g.settings.Exclusive {
		return
	}
	for name, all := range g.subscribers.All {
		slices.SortFunc(all, func(a, b *Member) int {
			return cmp.Compare(members[a.id].subscribeSeqByTopic[name], members[b.id].subscribeSeqByTopic[name])
		})
	}
}

func (g *Group) resumeMember(m *Member, saved *savedMember, now int64) {
	origin := g.opts.SnapshotOrigin
	mayLackRemovals := origin.WriterCrashed && saved.hasRecentRemoval &&
		(origin.MostPeersSilent || !saved.removalsWereSaved)
	m.inheritedAllChanges = origin.HasAllChanges()
	m.inheritedReplicatedChanges = origin.WasSoleCoordinator && !origin.MostPeersSilent && !mayLackRemovals
	m.trustedProxyCopyID, m.noUnsubscribeAfter = saved.trustedProxyCopyID, origin.TakenAt
	if m.trustedProxyCopyID != anyCopy {
		m.lastRemovalAt = now
	}
	for name, row := range saved.subscribeSeqByTopic {
		switch inherited := (lostTopic{takenOverAt: unknownTime, announcedAt: now}); {
		case row == 0 && (origin.ForActingMaster || origin.MostPeersSilent): // The member may have resubscribed.
			m.lostTopics.Put(name, inherited)
		case row == 0:
			g.notifyWatchesOfLoss(m, name, inherited)
		case !mayLackRemovals:
			g.addSubscription(m, name)
		}
	}
}
