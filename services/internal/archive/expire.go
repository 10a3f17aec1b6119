package archive

import (
	"cmp"
	"slices"

	"github.com/tandemlog/tandem/services/internal/epochs"
)

const (
	hour int64 = 60 * 60 * 1000
	day        = 24 * hour

	// A mark permits a deletion between the first two ages. It stays until the third, so that it is still seen while a
	// deletion is on its way.
	markRipe  = day
	markStale = 2 * day
	markGone  = 3 * day

	// maxSkew bounds by how much the nodes' clocks differ.
	maxSkew = 6 * hour
)

// IsSpent reports whether a mark is so old that no deletion by it can be on its way.
func IsSpent(mark Name, now int64) bool { return now-mark.Time >= markGone }

// Policy says how long the archive keeps what.
type Policy struct {
	// Window is how far back a restore can go.
	Window int64
	// Topics has the longest retention that each topic has had within the window. It is nil while the master has no
	// current table.
	Topics map[string]int64
	// Hour is how long an hour of a mark's age lasts, so that a simulation reaches deletions. 0 is a real hour.
	Hour int64
}

// expired reports whether all topics of a pack had expired when the window began, as a restore to that time needs the
// pack otherwise. A deleted topic keeps the retention that the index notes.
func (p Policy) expired(pack Pack, now int64) bool {
	for topic, keep := range pack.Topics {
		if present, ok := p.Topics[topic]; ok {
			keep = present
		}
		if now-p.Window-pack.Newest <= keep {
			return false
		}
	}
	return true
}

// Expire returns the names that a master writes into a new mark, and the names that it deletes, in any order. The
// contents must come from a fresh listing. It may leave out the packs and indexes that end outside a chosen range,
// except for [Contents.Beside].
func (c Contents) Expire(h epochs.History, p Policy, now int64) (mark, remove []Name) {
	if p.Topics == nil || !c.Leads(h.Last().Key()) {
		return nil, nil
	}
	marked, ripe := map[Name]bool{}, map[Name]bool{}
	for _, m := range c.all(KindMark) {
		age := (now - m.Time) * (hour / cmp.Or(p.Hour, hour))
		if age >= markGone {
			remove = append(remove, m)
		}
		if age < markStale {
			for _, n := range c.Marked[m] {
				marked[n], ripe[n] = true, ripe[n] || age >= markRipe
			}
		}
	}
	for _, n := range c.unneeded(h, p, now) {
		if ripe[n] {
			remove = append(remove, n)
		} else if !marked[n] {
			mark = append(mark, n)
		}
	}
	return mark, remove
}

// unneeded returns the objects that no restore, topic or pin needs. It returns none before the history has a point, or
// while an index is unread, as its packs would seem to belong to no segment.
func (c Contents) unneeded(h epochs.History, p Policy, now int64) []Name {
	points := c.Points(h)
	inUse, kept, ok := c.segmentsInUse(p, now)
	if !ok || len(points) == 0 {
		return nil
	}
	// Every point that exists counts, so a point goes before its bytes do.
	needed := End
	for _, n := range c.all(KindPoint) {
		needed = min(needed, n.From)
	}
	start := now - p.Window
	oldest, _ := pointAt(points, start)
	pins, packed := slices.DeleteFunc(c.all(KindPin), func(n Name) bool { return !Holds(n, now) }), c.packedByEpoch()
	loose, records := c.unindexed(), c.all(KindExpired)
	lost := setOf(c.unreplaced(h, loose), KindPack)
	return slices.DeleteFunc(slices.Clone(c.Names), func(n Name) bool {
		stays := n.To > needed || slices.ContainsFunc(pins, func(pin Name) bool { return !n.within(pin.Range).empty() })
		switch n.Kind {
		case KindPoint:
			return n.Time >= start || n == oldest
		case KindTail:
			return (stays || n.Time >= start) && !packed[n.Epoch].has(n.Range)
		case KindPack:
			return stays || kept[n] || lost[n]
		case KindIndex: // It may be the only proof that a pack without an index is replaced.
			return stays || inUse[n] ||
				slices.ContainsFunc(loose, func(pack Name) bool { return pack.Epoch == n.Epoch && pack.Overlaps(n.Range) })
		case KindPin:
			return Holds(n, now)
		case KindExpired: // The master's newest record includes all others.
			return !slices.ContainsFunc(records, func(other Name) bool {
				return other.Epoch == h.Last().Key() && (n.Epoch != other.Epoch || n.Time < other.Time)
			})
		default:
			return true
		}
	})
}

// PointsSince returns the points that a restore to a time from start on may take. These are the points of all histories
// since then, and the newest earlier point of the given history.
func (c Contents) PointsSince(h epochs.History, start int64) []Name {
	oldest, _ := pointAt(c.Points(h), start)
	return slices.DeleteFunc(c.all(KindPoint), func(n Name) bool { return n.Time < start && n != oldest })
}

// Lost returns the packs that have no index, and bytes of a history that nothing else accounts for. Below the first
// offset of a point, the bucket has lost their index. Beyond it, their upload may be unfinished.
func (c Contents) Lost(h epochs.History) []Name { return c.unreplaced(h, c.unindexed()) }

// unindexed returns the packs that no index names. An index that is not read counts for all packs of its upload.
func (c Contents) unindexed() []Name {
	all, named := slices.Concat(c.Names, c.Beside), map[Name]bool{}
	for _, n := range all {
		for _, pack := range c.Packs[n] {
			named[pack.Name] = true
		}
		if n.Kind == KindIndex && len(c.Packs[n]) == 0 {
			named[n.Upload()] = true
		}
	}
	return slices.DeleteFunc(all, func(n Name) bool { return n.Kind != KindPack || named[n] || named[n.Upload()] })
}

// unreplaced returns the packs with bytes of a history that lie in no segment and no gap. A pack that is younger than a
// point beyond it is replaced too: a deposed master has repeated a segment, which may have expired by now.
func (c Contents) unreplaced(h epochs.History, packs []Name) []Name {
	if len(packs) == 0 {
		return nil
	}
	cover, points := CoverOf(h, slices.Concat(c.Names, c.Beside), KindIndex, KindGap).merged(), c.Points(h)
	return slices.DeleteFunc(slices.Clone(packs), func(n Name) bool {
		r, _ := n.Clip(h)
		return cover.has(r) ||
			slices.ContainsFunc(points, func(p Name) bool { return p.From >= r.To && n.Time-p.Time > maxSkew })
	})
}

// segmentsInUse returns the indexes that still have a pack or ought to have one, and for each pack that an index names
// whether its topics keep it. It reports false if an index is unread.
func (c Contents) segmentsInUse(p Policy, now int64) (inUse, kept map[Name]bool, ok bool) {
	inUse, kept = map[Name]bool{}, map[Name]bool{}
	present := setOf(c.Names, KindPack)
	for _, index := range c.all(KindIndex) {
		if len(c.Packs[index]) == 0 {
			return nil, nil, false
		}
		for _, pack := range c.Packs[index] {
			kept[pack.Name] = kept[pack.Name] || !p.expired(pack, now)
			inUse[index] = inUse[index] || present[pack.Name] || kept[pack.Name]
		}
	}
	return inUse, kept, true
}

// packedByEpoch returns the lasting segments of each epoch, unclipped. They replace a tail in every history.
func (c Contents) packedByEpoch() map[epochs.Key]stretches {
	indexes := map[epochs.Key][]Name{}
	for _, n := range c.Lasting() {
		if n.Kind == KindIndex {
			indexes[n.Epoch] = append(indexes[n.Epoch], n)
		}
	}
	packed := map[epochs.Key]stretches{}
	for e, names := range indexes {
		packed[e] = CoverOf(epochs.History{e.EntryAt(0)}, names, KindIndex).merged()
	}
	return packed
}
