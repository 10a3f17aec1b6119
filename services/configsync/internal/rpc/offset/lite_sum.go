package offset

import (
	"cmp"
	"math"
	"slices"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
)

const (
	// maxListedLite is the length of each list of lite topics in a row.
	maxListedLite = 20
	// maxLiteCandidates is how many lite topics are kept by their lag, and how many by their age, as candidates for the
	// lists. The exact age of a lite topic can cost a read from the disk.
	maxLiteCandidates = 128
)

// liteLagSum adds up where a group stands in lite topics, and keeps the most delayed ones. It only computes.
type liteLagSum struct {
	total           *configsyncv1.Lag
	newestStoreTime int64
	laggingTopics   []laggingTopic
}

// laggingTopic is a lite topic with lag.
type laggingTopic struct {
	name                   string
	offset, maxOffset, lag int64
	// These say when its first unfinished message and its last one were stored, ms since 1970; 0: unknown.
	oldestStoredAt, lastStoredAt int64
}

func newLiteLagSum(group, parent string) *liteLagSum {
	return &liteLagSum{total: &configsyncv1.Lag{
		Group: group, Topic: parent, QueueId: allLiteTopics, Lite: &configsyncv1.LiteLag{},
	}}
}

// add counts a lite topic. Without an offset, the group begins at its first message.
func (s *liteLagSum) add(name string, t storageclient.LiteTopic, offset, lag, removed int64) {
	offset = min(max(offset, t.Min), t.Max)
	l := s.total
	l.Offset, l.MinOffset, l.MaxOffset = l.GetOffset()+offset, l.GetMinOffset()+t.Min, l.GetMaxOffset()+t.Max
	l.Lag, l.Removed = l.GetLag()+lag, l.GetRemoved()+removed
	l.Lite.Topics++
	if lag == 0 {
		return
	}
	l.Lite.Behind++
	d := laggingTopic{name: name, offset: offset, maxOffset: t.Max, lag: lag, lastStoredAt: t.LastStoredAt}
	switch offset {
	case t.Max - 1:
		d.oldestStoredAt = t.LastStoredAt
	case 0:
		d.oldestStoredAt = t.CreatedAt
	}
	s.newestStoreTime, s.laggingTopics = max(s.newestStoreTime, t.LastStoredAt), append(s.laggingTopics, d)
	if len(s.laggingTopics) == 16*maxLiteCandidates {
		s.trimCandidates()
	}
}

func byLag(a, b laggingTopic) int {
	if a.lag != b.lag {
		return cmp.Compare(b.lag, a.lag)
	}
	return byAge(a, b)
}

// byAge goes by the last message where the store time of the first unfinished one is unknown.
func byAge(a, b laggingTopic) int {
	x := cmp.Or(a.oldestStoredAt, a.lastStoredAt, math.MaxInt64)
	if y := cmp.Or(b.oldestStoredAt, b.lastStoredAt, math.MaxInt64); x != y {
		return cmp.Compare(x, y)
	}
	return cmp.Compare(a.name, b.name)
}

// trimCandidates keeps only the candidates for the lists.
func (s *liteLagSum) trimCandidates() {
	if len(s.laggingTopics) > 2*maxLiteCandidates {
		slices.SortFunc(s.laggingTopics, byLag)
		slices.SortFunc(s.laggingTopics[maxLiteCandidates:], byAge)
		s.laggingTopics = s.laggingTopics[:2*maxLiteCandidates]
	}
}

// row returns the sum with its lists.
func (s *liteLagSum) row() *configsyncv1.Lag {
	s.total.Lite.MostDelayed, s.total.Lite.Largest = s.topBy(byAge), s.topBy(byLag)
	s.total.Lite.NewestStored = timestampOf(s.newestStoreTime)
	return s.total
}

func (s *liteLagSum) topBy(order func(a, b laggingTopic) int) (all []*configsyncv1.LiteTopicLag) {
	slices.SortFunc(s.laggingTopics, order)
	for _, d := range s.laggingTopics[:min(len(s.laggingTopics), maxListedLite)] {
		all = append(all, &configsyncv1.LiteTopicLag{
			Name: d.name, Offset: d.offset, MaxOffset: d.maxOffset, Lag: d.lag,
			OldestStored: timestampOf(d.oldestStoredAt),
		})
	}
	return all
}
