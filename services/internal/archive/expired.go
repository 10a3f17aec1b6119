package archive

import (
	"cmp"
	"slices"

	"github.com/tandemlog/tandem/services/internal/epochs"
)

// Expired is the record of all that expiry has given up since the archive began. A master writes it before it deletes,
// so a missing object that the record does not explain is lost. The zero value says that nothing has expired.
type Expired struct {
	// Segments has the epochs and the ranges of the deleted indexes, as names of the kind [KindExpired].
	Segments []Name
	// Topics has for each topic the store time up to which its messages have expired. The first key is the offset
	// from which that holds, which is 0 unless a pin has kept the earlier packs.
	Topics map[int64]map[string]int64
	// Points is the time of the newest deleted point.
	Points int64
	// Unrecorded is zero unless a master of version 0.5.0 has written to the archive.
	Unrecorded Unrecorded
	// Partial says that a record is cold, so that more may have expired. It is not stored.
	Partial bool
}

// Unrecorded describes what masters of version 0.5.0 may have deleted, as they keep no record.
type Unrecorded struct {
	// Epoch is the number of the last such master's epoch. It has deleted nothing after Time, and no segment that ends
	// beyond the offset Below.
	Epoch, Time, Below int64
	// Keep is the default retention, and Topics has the other retentions of that master's last table.
	Keep   int64
	Topics map[string]int64
}

// IsZero reports whether nothing has expired.
func (e *Expired) IsZero() bool {
	return len(e.Segments) == 0 && len(e.Topics) == 0 && e.Points == 0 && e.Unrecorded.Epoch == 0
}

// Cover returns the ranges of a history whose indexes have expired.
func (e *Expired) Cover(h epochs.History) Cover { return CoverOf(h, e.Segments, KindExpired) }

// Explains reports whether expiry may have deleted a pack.
func (e *Expired) Explains(p Pack) bool {
	u := e.Unrecorded
	for topic, noted := range p.Topics {
		unrecorded := p.Name.To <= u.Below && u.Time-p.Newest > min(noted, cmp.Or(u.Topics[topic], u.Keep))
		if !unrecorded && !e.hasExpired(topic, p) {
			return false
		}
	}
	return true
}

// hasExpired reports whether the record has the messages of one topic in a pack.
func (e *Expired) hasExpired(topic string, p Pack) bool {
	for from, topics := range e.Topics {
		if until, recorded := topics[topic]; recorded && p.Name.From >= from && p.Newest <= until {
			return true
		}
	}
	return false
}

// ExplainsPoint reports whether expiry may have deleted the point with a time.
func (e *Expired) ExplainsPoint(time int64) bool { return time <= max(e.Points, e.Unrecorded.Time) }

// AddPack records that the messages of a pack have expired, and with them the older ones that lie beyond the pins.
func (e *Expired) AddPack(p Pack, pinned int64) {
	for topic := range p.Topics {
		e.addTopic(pinned, topic, p.Newest)
	}
}

func (e *Expired) addTopic(from int64, topic string, until int64) {
	if e.Topics == nil {
		e.Topics = map[int64]map[string]int64{}
	}
	if e.Topics[from] == nil {
		e.Topics[from] = map[string]int64{}
	}
	e.Topics[from][topic] = max(e.Topics[from][topic], until)
}

// AddDeleted records the indexes and the points among objects that are about to be deleted.
func (e *Expired) AddDeleted(names []Name) {
	for _, n := range names {
		switch n.Kind {
		case KindIndex:
			e.Segments = append(e.Segments, Name{Kind: KindExpired, Range: n.Range, Epoch: n.Epoch})
		case KindPoint:
			e.Points = max(e.Points, n.Time)
		default:
		}
	}
	e.mergeSegments()
}

// AddUnrecorded takes each range of a history that lies below u.Below and in none of the indexes for an expired one.
func (e *Expired) AddUnrecorded(u Unrecorded, h epochs.History, indexes []Name) {
	e.Unrecorded = u
	for _, hole := range CoverOf(h, indexes, KindIndex).Holes(Range{0, u.Below}) {
		e.Segments = append(e.Segments, PartsOf(h, KindExpired, hole, 0)...)
	}
	e.mergeSegments()
}

// Join adds all that another record has.
func (e *Expired) Join(other Expired) {
	e.Segments, e.Points = append(e.Segments, other.Segments...), max(e.Points, other.Points)
	e.mergeSegments()
	for from, topics := range other.Topics {
		for topic, until := range topics {
			e.addTopic(from, topic, until)
		}
	}
	if other.Unrecorded.Epoch > e.Unrecorded.Epoch {
		e.Unrecorded = other.Unrecorded
	}
}

// mergeSegments joins the ranges of an epoch that touch, so that the record stays small.
func (e *Expired) mergeSegments() {
	slices.SortFunc(e.Segments, func(a, b Name) int {
		return cmp.Or(a.Epoch.Compare(b.Epoch), cmp.Compare(a.From, b.From))
	})
	merged := e.Segments[:0]
	for _, n := range e.Segments {
		if last := len(merged) - 1; last >= 0 && merged[last].Epoch == n.Epoch && n.From <= merged[last].To {
			merged[last].To = max(merged[last].To, n.To)
		} else {
			merged = append(merged, n)
		}
	}
	e.Segments = merged
}
