package archive

import (
	"cmp"
	"slices"

	"github.com/tandemlog/tandem/services/internal/epochs"
)

// Contents is what a caller knows of the archive of one log: what it has listed, and what the bucket has confirmed to
// it since. FORMAT.md says which listings each decision needs, and in which order.
type Contents struct {
	Names []Name
	// Histories, Packs and Marked hold what the epoch objects, the indexes and the marks among the names contain.
	Histories map[Name]epochs.History
	Packs     map[Name][]Pack
	Marked    map[Name][]Name
	// Beside has the packs and indexes that a listing for expiry leaves out, and that share a file of the log with
	// those among the names.
	Beside []Name
	// Had is the range that the node remembers the archive to have had. Where the names lack a part of it, the objects
	// may come back, so that part gets no gap.
	Had Range
}

// Pack is what an index says about one of its packs.
type Pack struct {
	Name Name
	// Newest is the highest store time of its records.
	Newest int64
	// Topics has the retention that each of its topics had when the pack was written.
	Topics map[string]int64
	// NoRecords are its ranges of the log that are no sound record. Each is damage, or the filler at the end of a file.
	NoRecords []Range
}

// Lasting returns the names without the tails and segments that may vanish even if they are needed or pinned.
// These are the marked ones, whose deletion may be on its way, and each index of which a pack is marked or missing.
// A mark that is unread may name any of them.
func (c Contents) Lasting() []Name {
	if c.hasUnreadMark() {
		return slices.DeleteFunc(slices.Clone(c.Names), func(n Name) bool {
			return n.Kind == KindTail || n.Kind == KindPack || n.Kind == KindIndex
		})
	}
	marked := map[Name]bool{}
	for _, names := range c.Marked {
		for _, n := range names {
			if n.Kind != KindPoint {
				marked[n] = true
			}
		}
	}
	return c.committed(slices.DeleteFunc(slices.Clone(c.Names), func(n Name) bool { return marked[n] }))
}

func (c Contents) hasUnreadMark() bool {
	return slices.ContainsFunc(c.Names, func(n Name) bool { return n.Kind == KindMark && len(c.Marked[n]) == 0 })
}

// committed returns names without the indexes that are unread, or of which a pack is not among the names.
func (c Contents) committed(names []Name) []Name {
	present := setOf(names, KindPack)
	return slices.DeleteFunc(slices.Clone(names), func(n Name) bool {
		if n.Kind != KindIndex {
			return false
		}
		packs := c.Packs[n]
		return len(packs) == 0 || slices.ContainsFunc(packs, func(p Pack) bool { return !present[p.Name] })
	})
}

func setOf(names []Name, kind Kind) map[Name]bool {
	set := map[Name]bool{}
	for _, n := range names {
		if n.Kind == kind {
			set[n] = true
		}
	}
	return set
}

func (c Contents) all(kind Kind) []Name {
	var names []Name
	for _, n := range c.Names {
		if n.Kind == kind {
			names = append(names, n)
		}
	}
	return names
}

// Points returns the points of a history, newest first. The epoch counts before the time, because a deposed master
// goes on taking points of its outdated tables.
func (c Contents) Points(h epochs.History) []Name {
	points := slices.DeleteFunc(c.all(KindPoint), func(p Name) bool { return !p.IsPointOf(h) })
	slices.SortStableFunc(points, func(a, b Name) int {
		return cmp.Or(cmp.Compare(b.Epoch.Number, a.Epoch.Number), cmp.Compare(b.Time, a.Time), cmp.Compare(b.To, a.To))
	})
	return points
}

// pointAt returns the newest of the sorted points that is not later than a time.
func pointAt(points []Name, time int64) (Name, bool) {
	i := slices.IndexFunc(points, func(p Name) bool { return p.Time <= time })
	if i < 0 {
		return Name{}, false
	}
	return points[i], true
}

// Newest returns the epochs that have the highest number. Several are the sign of a copied folder. Every name counts,
// so that the loss of an epoch object does not make an earlier master the newest. A dismissed epoch does not count.
func (c Contents) Newest() []epochs.Key {
	var newest []epochs.Key
	dismissed := c.dismissed()
	for _, n := range c.Names {
		switch {
		case dismissed[n.Epoch] > 0:
		case n.Kind == KindPin, n.Kind == KindParents: // They have a restored log's first epoch, whoever wrote them.
		case len(newest) == 0 || n.Epoch.Number > newest[0].Number:
			newest = []epochs.Key{n.Epoch}
		case n.Epoch.Number == newest[0].Number && !slices.Contains(newest, n.Epoch):
			newest = append(newest, n.Epoch)
		}
	}
	return newest
}

// Leads reports whether an epoch is announced, and no other has the same number or a higher one.
func (c Contents) Leads(e epochs.Key) bool {
	return c.announced(e) && slices.Equal(c.Newest(), []epochs.Key{e})
}

func (c Contents) announced(e epochs.Key) bool {
	return slices.ContainsFunc(c.Names, func(n Name) bool { return n.Kind == KindEpoch && n.Epoch == e })
}
