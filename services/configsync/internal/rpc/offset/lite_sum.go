package offset

import (
	"cmp"
	"math"
	"slices"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
)

const (
	// shownLite is the length of each list of lite topics in a row.
	shownLite = 20
	// soughtLite is how many lite topics are kept by their lag, and how many by their age, as candidates for the lists.
	// The exact age of a lite topic can cost a read from the disk.
	soughtLite = 128
)

// liteSum adds up where a group stands in lite topics, and keeps the most delayed ones. It only computes.
type liteSum struct {
	lag     *configsyncv1.Lag
	newest  int64
	delayed []delayedTopic
}

// delayedTopic is a lite topic with lag.
type delayedTopic struct {
	name             string
	offset, end, lag int64
	// oldest and last are when its first unfinished message and its last one were stored, ms since 1970; 0: unknown.
	oldest, last int64
}

func newLiteSum(group, parent string) *liteSum {
	return &liteSum{lag: &configsyncv1.Lag{
		Group: group, Topic: parent, QueueId: allLiteTopics, Lite: &configsyncv1.LiteLag{},
	}}
}

// add counts a lite topic. Without an offset, the group begins at its first message.
func (s *liteSum) add(name string, t storageclient.LiteTopic, offset, lag, removed int64) {
	offset = min(max(offset, t.Min), t.Max)
	l := s.lag
	l.Offset, l.MinOffset, l.MaxOffset = l.GetOffset()+offset, l.GetMinOffset()+t.Min, l.GetMaxOffset()+t.Max
	l.Lag, l.Removed = l.GetLag()+lag, l.GetRemoved()+removed
	l.Lite.Topics++
	if lag == 0 {
		return
	}
	l.Lite.Behind++
	d := delayedTopic{name: name, offset: offset, end: t.Max, lag: lag, last: t.Last}
	switch offset {
	case t.Max - 1:
		d.oldest = t.Last
	case 0:
		d.oldest = t.Created
	}
	s.newest, s.delayed = max(s.newest, t.Last), append(s.delayed, d)
	if len(s.delayed) == 16*soughtLite {
		s.narrow()
	}
}

func byLag(a, b delayedTopic) int {
	if a.lag != b.lag {
		return cmp.Compare(b.lag, a.lag)
	}
	return byAge(a, b)
}

// byAge goes by the last message where the store time of the first unfinished one is unknown.
func byAge(a, b delayedTopic) int {
	if x, y := cmp.Or(a.oldest, a.last, math.MaxInt64), cmp.Or(b.oldest, b.last, math.MaxInt64); x != y {
		return cmp.Compare(x, y)
	}
	return cmp.Compare(a.name, b.name)
}

// narrow keeps only the candidates for the lists.
func (s *liteSum) narrow() {
	if len(s.delayed) > 2*soughtLite {
		slices.SortFunc(s.delayed, byLag)
		slices.SortFunc(s.delayed[soughtLite:], byAge)
		s.delayed = s.delayed[:2*soughtLite]
	}
}

// row returns the sum with its lists.
func (s *liteSum) row() *configsyncv1.Lag {
	s.lag.Lite.MostDelayed, s.lag.Lite.Largest = s.first(byAge), s.first(byLag)
	s.lag.Lite.NewestStored = stamp(s.newest)
	return s.lag
}

func (s *liteSum) first(order func(a, b delayedTopic) int) (all []*configsyncv1.LiteTopicLag) {
	slices.SortFunc(s.delayed, order)
	for _, d := range s.delayed[:min(len(s.delayed), shownLite)] {
		all = append(all, &configsyncv1.LiteTopicLag{
			Name: d.name, Offset: d.offset, MaxOffset: d.end, Lag: d.lag, OldestStored: stamp(d.oldest),
		})
	}
	return all
}
