package resend

import (
	"slices"
	"sort"
)

// offsetSet is a list of ranges [begin, end) of queue offsets. They ascend, and have gaps between them.
type offsetSet [][2]int64

func (s offsetSet) has(offset int64) bool {
	i := sort.Search(len(s), func(i int) bool { return s[i][1] > offset })
	return i < len(s) && s[i][0] <= offset
}

func (s offsetSet) add(begin, end int64) offsetSet {
	if begin >= end {
		return s
	}
	first := sort.Search(len(s), func(i int) bool { return s[i][1] >= begin })
	after := sort.Search(len(s), func(i int) bool { return s[i][0] > end })
	if first < after {
		begin, end = min(begin, s[first][0]), max(end, s[after-1][1])
	}
	return slices.Replace(s, first, after, [2]int64{begin, end})
}

// within returns a copy of what the set has in [begin, end).
func (s offsetSet) within(begin, end int64) (part offsetSet) {
	for _, r := range s {
		part = part.add(max(r[0], begin), min(r[1], end))
	}
	return part
}
