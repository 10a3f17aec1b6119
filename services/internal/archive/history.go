package archive

import (
	"cmp"
	"math"
	"slices"

	"github.com/tandemlog/tandem/services/internal/epochs"
)

// Range is the bytes of a log from the offset From up to, and without, the offset To.
type Range struct{ From, To int64 }

func (r Range) empty() bool { return r.From >= r.To }

func (r Range) within(o Range) Range { return Range{max(r.From, o.From), min(r.To, o.To)} }

// Intersect returns the bytes that two ranges have in common. The ranges must overlap.
func (r Range) Intersect(o Range) Range { return r.within(o) }

// Overlaps reports whether two ranges have a byte in common.
func (r Range) Overlaps(o Range) bool { return !r.within(o).empty() }

// BlockGap returns the range of the gap by which an operator gives up the damaged block that begins at an offset. The
// ranges of blocks overlap, but the first byte belongs to only one of them. No other gap is as short.
func BlockGap(from int64) Range { return Range{from, from + 1} }

// IsBlockGap reports whether a gap with this range is a [BlockGap].
func (r Range) IsBlockGap() bool { return r == BlockGap(r.From) }

// spanAt returns the bytes of a history's entry i. Bytes before the first start count as the first epoch's, and the
// last epoch has no end.
func spanAt(h epochs.History, i int) Range {
	r := Range{0, math.MaxInt64}
	if i > 0 {
		r.From = h[i].Start
	}
	if i+1 < len(h) {
		r.To = h[i+1].Start
	}
	return r
}

func spanOf(h epochs.History, e epochs.Key) (Range, bool) {
	i, ok := slices.BinarySearchFunc(h, e.Number, func(x epochs.Entry, n int64) int { return cmp.Compare(x.Epoch, n) })
	if !ok || h[i].Key() != e {
		return Range{}, false
	}
	return spanAt(h, i), true
}

// Clip returns the bytes of a tail, pack, index or gap that belong to a history, and whether there are any.
func (n Name) Clip(h epochs.History) (Range, bool) {
	span, _ := spanOf(h, n.Epoch)
	r := n.within(span)
	return r, !r.empty()
}

// IsPointOf reports whether a point describes a state that a log with this history has had.
func (n Name) IsPointOf(h epochs.History) bool {
	span, ok := spanOf(h, n.Epoch)
	return ok && n.To <= span.To
}

// firstPart returns a name for the beginning of r, as far as one epoch has written it. The history is not empty.
func firstPart(h epochs.History, kind Kind, r Range, now int64) Name {
	i := len(h) - 1
	for i > 0 && h[i].Start > r.From {
		i--
	}
	return Name{Kind: kind, Range: r.within(spanAt(h, i)), Epoch: h[i].Key(), Time: now}
}

// PartsOf returns a name for the bytes that each epoch has written of r.
func PartsOf(h epochs.History, kind Kind, r Range, now int64) (parts []Name) {
	for i, e := range h {
		if part := r.within(spanAt(h, i)); !part.empty() {
			parts = append(parts, Name{Kind: kind, Range: part, Epoch: e.Key(), Time: now})
		}
	}
	return parts
}

// Piece is the part of an object that belongs to a history.
type Piece struct {
	Range
	Object Name
}

// Cover is pieces in the order of their first offsets. They may overlap.
type Cover []Piece

// CoverOf clips the objects of the given kinds to a history.
func CoverOf(h epochs.History, names []Name, of ...Kind) Cover {
	var c Cover
	for _, n := range names {
		if !slices.Contains(of, n.Kind) {
			continue
		}
		if r, ok := n.Clip(h); ok {
			c = append(c, Piece{r, n})
		}
	}
	slices.SortStableFunc(c, func(a, b Piece) int { return cmp.Compare(a.From, b.From) })
	return c
}

// Lacks returns the first stretch of r that no piece has, and whether there is one.
func (c Cover) Lacks(r Range) (Range, bool) {
	for _, p := range c {
		if p.From > r.From {
			r.To = min(r.To, p.From)
			break
		}
		r.From = max(r.From, p.To)
	}
	return r, !r.empty()
}

// Holes returns all stretches of r that no piece has.
func (c Cover) Holes(r Range) (holes []Range) {
	for _, p := range append(c.merged(), Range{End, End}) {
		if hole := (Range{r.From, min(p.From, r.To)}); !hole.empty() {
			holes = append(holes, hole)
		}
		r.From = max(r.From, p.To)
	}
	return holes
}

// Within returns all stretches of r that the pieces have.
func (c Cover) Within(r Range) (covered []Range) {
	for _, s := range c.merged() {
		if s.Overlaps(r) {
			covered = append(covered, s.within(r))
		}
	}
	return covered
}

func (c Cover) has(r Range) bool {
	_, lacks := c.Lacks(r)
	return !lacks
}

// stretches are sorted ranges that do not touch each other. Expired segments can leave thousands of them.
type stretches []Range

func (s stretches) has(r Range) bool {
	i, _ := slices.BinarySearchFunc(s, r.To, func(x Range, to int64) int { return cmp.Compare(x.To, to) })
	return r.empty() || i < len(s) && s[i].From <= r.From
}

// merged joins the pieces that touch, for a caller that asks about many ranges.
func (c Cover) merged() stretches {
	var out stretches
	for _, p := range c {
		if last := len(out) - 1; last >= 0 && p.From <= out[last].To {
			out[last].To = max(out[last].To, p.To)
		} else {
			out = append(out, p.Range)
		}
	}
	return out
}

// chain returns the fewest pieces that follow each other from an offset on, and the offset that they reach.
func (c Cover) chain(at int64) (pieces []Piece, reach int64) {
	for {
		best := Piece{Range: Range{at, at}}
		for ; len(c) > 0 && c[0].From <= at; c = c[1:] {
			if c[0].To > best.To || c[0].To == best.To && c[0].Object.goesBefore(best.Object) {
				best.To, best.Object = c[0].To, c[0].Object
			}
		}
		if best.empty() {
			return pieces, at
		}
		pieces, at = append(pieces, best), best.To
	}
}

// goesBefore reports whether a reader prefers an object to another one with the same bytes. A segment outlasts a tail,
// and the later of two uploads has the repairs.
func (n Name) goesBefore(other Name) bool {
	if n.Kind != other.Kind {
		return n.Kind == KindIndex
	}
	return n.Time >= other.Time
}
