package archive

import (
	"maps"
	"slices"

	"github.com/tandemlog/tandem/services/internal/epochs"
)

// copyMargin is room for the copies of an epoch object, each of which has an earlier time than the one before.
const copyMargin = 1000

// Rivals returns the last epochs of the histories that have gone on beside the newest history h, at most one for each
// generation. The bucket fences no master, so only an operator can say which history is the right one.
//
// A lower generation is a rival if it has written something that h lacks after a higher generation began. Within one
// generation, a deposed master often uploads its last bytes late. It is a rival only if it has written such bytes after
// the last write of all higher epochs. A history whose points have all expired is no rival.
func (c Contents) Rivals(h epochs.History) []epochs.Key {
	writes, rivals := c.writesByEpoch(), map[int64]epochs.Key{}
	above := map[epochs.Key]successors{}
	for _, n := range c.Names {
		if _, counts := writes[n.Epoch]; !counts || !n.isOfLog() || n.Epoch.Number >= h.Last().Epoch {
			continue
		}
		s, known := above[n.Epoch]
		if !known {
			s = successorsOf(n.Epoch, h, writes)
			above[n.Epoch] = s
		}
		if g := n.Epoch.Generation(); s.contradict(n, h) && n.Epoch.Compare(rivals[g]) > 0 {
			rivals[g] = n.Epoch
		}
	}
	return slices.SortedFunc(maps.Values(rivals), epochs.Key.Compare)
}

// isOfLog reports whether an object has bytes or tables of a log.
func (n Name) isOfLog() bool { return n.Kind == KindTail || n.Kind == KindIndex || n.Kind == KindPoint }

// writeTimes are the times of an epoch's objects. The first two are [End] if there is no such object.
type writeTimes struct {
	first, firstPoint int64
	// last dates the newest object with bytes or tables, and announced dates the newest epoch object.
	last, announced int64
}

// newest uses the epoch objects only if there are no others, as one of them may be dated by another site's clock.
func (w writeTimes) newest() int64 {
	if w.last == 0 {
		return min(w.first, w.announced)
	}
	return w.last
}

// writesByEpoch leaves out the epochs that are dismissed.
func (c Contents) writesByEpoch() map[epochs.Key]writeTimes {
	all, dismissed := map[epochs.Key]writeTimes{}, c.dismissed()
	for _, n := range c.Names {
		if _, out := dismissed[n.Epoch]; out || !n.isOfLog() && n.Kind != KindEpoch {
			continue
		}
		w, known := all[n.Epoch]
		if !known {
			w = writeTimes{first: End, firstPoint: End}
		}
		if w.first = min(w.first, n.Time); n.Kind == KindEpoch {
			w.announced = max(w.announced, n.Time)
		} else {
			w.last = max(w.last, n.Time)
		}
		if n.Kind == KindPoint {
			w.firstPoint = min(w.firstPoint, n.Time)
		}
		all[n.Epoch] = w
	}
	return all
}

// successors describes what has followed an epoch.
type successors struct {
	// The first two times are of the newest history's higher generations, and the last time is of all higher epochs.
	// The announcement is of the first epoch of those generations that has one.
	writeTimes
	// start is the offset at which the first higher epoch of the newest history begins.
	start int64
	// restorable says that the epoch itself, or a lower one, has a point.
	restorable bool
}

func successorsOf(e epochs.Key, h epochs.History, writes map[epochs.Key]writeTimes) successors {
	s := successors{writeTimes: writeTimes{first: End, firstPoint: End}}
	s.start = h[slices.IndexFunc(h, func(x epochs.Entry) bool { return x.Epoch > e.Number })].Start
	for other, w := range writes {
		if other.Number <= e.Number {
			s.restorable = s.restorable || w.firstPoint != End
			continue
		}
		s.last = max(s.last, w.newest())
		if _, inHistory := spanOf(h, other); inHistory && other.Generation() > e.Generation() {
			s.first, s.firstPoint = min(s.first, w.first), min(s.firstPoint, w.firstPoint)
		}
	}
	for _, later := range h {
		if s.announced == 0 && later.Key().Generation() > e.Generation() {
			s.announced = writes[later.Key()].announced
		}
	}
	return s
}

// contradict reports whether an object of the epoch shows that it has gone on beside its successors.
func (s successors) contradict(n Name, h epochs.History) bool {
	_, inHistory := spanOf(h, n.Epoch)
	switch {
	case !s.restorable:
		return false
	case n.To > s.start, !inHistory && n.Kind != KindPoint:
		return n.Time > min(s.first, s.last)
	default: // Only the tables can differ. After a planned switch, an earlier point may still arrive.
		return n.Kind == KindPoint && n.Time > max(s.firstPoint, s.announced)
	}
}

// Beginning returns the time for the object of an epoch whose master began at the time began. The first epoch of a
// generation is dated just after the newest object that its master has seen. So [Contents.Rivals] finds the further
// writes of the other site even if that site's clock is behind.
func (c Contents) Beginning(e epochs.Key, began, now int64) int64 {
	var seen int64
	for other, w := range c.writesByEpoch() {
		if other.Generation() >= e.Generation() {
			return now
		}
		seen = max(seen, w.newest())
	}
	if seen == 0 {
		return now
	}
	return min(began, seen+copyMargin)
}

// SeenAhead returns the time of the previous generation's newest point, and whether that time lies in the future. The
// first master of a generation then writes a copy of its epoch object with that time, so that [Contents.Rivals] does
// not take the points that it has seen for later ones.
func (c Contents) SeenAhead(e epochs.Key, now int64) (seen int64, ahead bool) {
	var previous int64
	for _, n := range c.all(KindEpoch) {
		previous = max(previous, n.Epoch.Generation())
	}
	for _, n := range c.all(KindPoint) {
		if n.Epoch.Generation() == previous {
			seen = max(seen, n.Time)
		}
	}
	return seen, previous < e.Generation() && seen > now
}

// SpansGenerations reports whether a point is of a lower generation than the newest epoch.
func (c Contents) SpansGenerations() bool {
	newest := c.Newest()
	return len(newest) > 0 && slices.ContainsFunc(c.all(KindPoint), func(n Name) bool {
		return n.Epoch.Generation() < newest[0].Generation()
	})
}

// IsDismissal reports whether an object says that an operator has decided against the history that ends with its epoch.
// It is a copy of the epoch's object, so that each listing of the epochs has it. Its To is the time of the epoch's last
// write, and a later write makes it void.
func (n Name) IsDismissal() bool { return n.Kind == KindEpoch && n.To > 0 }

// Dismissal returns the name, without its sum, that dismisses the epoch of an epoch object.
func (c Contents) Dismissal(epoch Name) Name {
	epoch.To = max(c.writesByEpoch()[epoch.Epoch].newest(), 1)
	return epoch
}

// dismissed returns the epochs that have a valid dismissal, with the time up to which it holds.
func (c Contents) dismissed() map[epochs.Key]int64 {
	until := map[epochs.Key]int64{}
	for _, n := range c.Names {
		if n.IsDismissal() {
			until[n.Epoch] = max(until[n.Epoch], n.To)
		}
	}
	for i := 0; i < len(c.Names) && len(until) > 0; i++ {
		// An index does not count, because the next master packs the last bytes of an epoch under that epoch's name.
		if n := c.Names[i]; (n.Kind == KindTail || n.Kind == KindPoint) && n.Time > until[n.Epoch] {
			delete(until, n.Epoch)
		}
	}
	return until
}
