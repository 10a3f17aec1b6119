package slavetrace

import (
	"slices"
	"sort"
	"time"
)

// keptPoints is how many of its last points a timeline keeps at least; it keeps twice as many at most. The dispatcher
// is seldom more than a few appends behind.
const keptPoints = 8192

// point says when the log reached an offset.
type point struct {
	offset int64
	at     time.Time
}

// timeline has the points of one stage, such as the write, in ascending order.
type timeline struct {
	from   int64 // It knows nothing of the log up to this offset.
	points []point
}

func (t *timeline) restart(from int64) { t.from, t.points = from, t.points[:0] }

func (t *timeline) end() int64 {
	if len(t.points) == 0 {
		return t.from
	}
	return t.points[len(t.points)-1].offset
}

func (t *timeline) add(offset int64, at time.Time) {
	if offset <= t.end() {
		return
	}
	if len(t.points) == 2*keptPoints {
		t.from = t.points[keptPoints-1].offset
		t.points = slices.Delete(t.points, 0, keptPoints)
	}
	t.points = append(t.points, point{offset, at})
}

// reached returns the first point at or beyond an offset, and the point before it. An unknown point is the zero value.
func (t *timeline) reached(offset int64) (found, before point) {
	if offset <= t.from || offset > t.end() {
		return point{}, point{}
	}
	i := sort.Search(len(t.points), func(i int) bool { return t.points[i].offset >= offset })
	if i > 0 {
		before = t.points[i-1]
	}
	return t.points[i], before
}
