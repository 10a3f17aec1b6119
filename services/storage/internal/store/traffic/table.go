package traffic

import (
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

// MaxNames bounds the names of each kind of traffic: topics, groups and pairs of both. One takes about 1.3 KB.
const MaxNames = 8192

const (
	// A full table drops the names that had no traffic for idleTime. It looks for them once in sweepEvery.
	idleTime   = 10 * time.Minute
	sweepEvery = time.Minute
)

// ErrNotCounted says that a name has no figures, but may have had traffic.
var ErrNotCounted = errdefs.New(errdefs.ResourceExhausted, "TRAFFIC_NOT_COUNTED",
	"more topics and groups have traffic than this node counts").WithRemedy("use the offsets of their queues")

// TopicGroup says whose traffic is meant. An empty part stands for all.
type TopicGroup struct{ Topic, Group string }

// Table counts one kind of traffic. Its methods may be called concurrently.
type Table struct {
	began time.Time

	mu             sync.Mutex // guards the following
	overallSeries  series
	totals         dailyTotals
	byTopicGroup   map[TopicGroup]*series
	topicTotals    topicTotals
	sweptAt        time.Time
	lastOverflowAt time.Time // when a name was last refused because the table was full
}

// NewTable makes a table that counts from now on.
func NewTable(now time.Time) *Table {
	return &Table{
		began: now, byTopicGroup: map[TopicGroup]*series{}, topicTotals: topicTotals{byTopic: map[string]*topicTotal{}},
	}
}

// Add counts a call once in the total, and once for each name. At most one of the names has a topic.
func (t *Table) Add(now time.Time, messages int, bytes int64, names ...TopicGroup) {
	t.AddCount(now, Count{1, int64(messages), bytes}, names...)
}

// AddCount is Add for several calls.
func (t *Table) AddCount(now time.Time, c Count, names ...TopicGroup) {
	second := now.Unix()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.overallSeries.add(second, c)
	t.totals.rollOver(now)
	t.totals.Now.add(c)
	for _, name := range names {
		s := t.getOrAddSeries(name, now)
		if s != nil {
			s.add(second, c)
		}
		if name.Topic != "" {
			t.topicTotals.add(s, name.Topic, second, c)
		}
	}
}

// getOrAddSeries returns the series of a name, or nil if there is no room for a new one.
func (t *Table) getOrAddSeries(name TopicGroup, now time.Time) *series {
	if s := t.byTopicGroup[name]; s != nil {
		return s
	}
	if len(t.byTopicGroup) >= MaxNames && now.Sub(t.sweptAt) >= sweepEvery {
		t.sweptAt = now
		idle := now.Add(-idleTime).Unix()
		maps.DeleteFunc(t.byTopicGroup, func(_ TopicGroup, s *series) bool { return s.lastActiveSecond < idle })
	}
	if len(t.byTopicGroup) >= MaxNames {
		t.lastOverflowAt = now
		return nil
	}
	s := &series{}
	t.byTopicGroup[TopicGroup{strings.Clone(name.Topic), strings.Clone(name.Group)}] = s // they may pin a large buffer
	return s
}

// RecentWindows returns the traffic of a name. The only error is ErrNotCounted.
func (t *Table) RecentWindows(now time.Time, name TopicGroup) (RecentWindows, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.byTopicGroup[name]
	switch {
	case name == TopicGroup{}:
		s = &t.overallSeries
	case s == nil && now.Sub(t.lastOverflowAt) < idleTime:
		return RecentWindows{}, ErrNotCounted
	case s == nil:
		s = &series{}
	}
	return s.recentWindows(t.began, now), nil
}

// Totals returns the traffic of all names.
func (t *Table) Totals(now time.Time) Totals {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.totals.rollOver(now)
	return t.totals.Totals
}
