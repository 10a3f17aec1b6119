package offset

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"strings"
	"sync/atomic"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

// This file adds lite groups to the lag. The offsets of such a group in all lite topics become one row of the parent.

const (
	// allLiteTopics is the queue id of a row that stands for the lite topics of a parent.
	allLiteTopics = -1
	// A count that has visited at least minVisitsToCache queues and offsets is cached: for cacheTimePerVisit per visited
	// item, and at most for maxCacheTime. So counting takes a few percent of one core, however many tools and scrapes
	// ask.
	minVisitsToCache  = 2000
	cacheTimePerVisit = 25 * time.Microsecond
	maxCacheTime      = 30 * time.Second
	// liteTimeout bounds what a scrape waits for the counts of all parents.
	liteTimeout = 6 * time.Second
)

// liteLagCache keeps the expensive counts. Its lock is held during a count, so that concurrent callers share one.
type liteLagCache struct {
	lock       syncx.Lock
	byParent   map[string]*parentTopicLag
	resetCount atomic.Int64 // the calls that have reset lite topics
}

// parentTopicLag is where the lite groups of a parent stand. It does not change once it is made.
type parentTopicLag struct {
	byGroup      map[string]*configsyncv1.Lag // by group
	itemsScanned int
	validUntil   time.Time
	// A reset or a change of the groups outdates a count.
	resetCount    int64
	groupsVersion entry.Version
}

// liteSettingsOf returns what a group's settings say about lite topics.
func (s *Service) liteSettingsOf(group string) rocketmq.LiteGroup {
	if config := s.tables.Snapshot(entry.Groups).Group(group); config != nil {
		return rocketmq.LiteGroupOf(config.Attributes)
	}
	return rocketmq.LiteGroup{}
}

// liteGroupIndex has the lite groups of one table of groups, so that not each page of the lag searches all groups.
type liteGroupIndex struct {
	groups   *table.Table
	byParent map[string][]string
}

// liteGroups returns the lite groups whose parent topic exists, by parent. The lists must not be changed.
func (s *Service) liteGroups() map[string][]string {
	groups, topics := s.tables.Snapshot(entry.Groups), s.tables.Snapshot(entry.Topics)
	index := s.liteGroupIndex.Load()
	if index == nil || index.groups != groups {
		index = &liteGroupIndex{groups, map[string][]string{}}
		for e := range groups.Ascend("") {
			if config, ok := e.Value.(*entry.GroupConfig); ok && config.Attributes[rocketmq.AttributeLiteParent] != "" {
				parent := config.Attributes[rocketmq.AttributeLiteParent]
				index.byParent[parent] = append(index.byParent[parent], e.Key)
			}
		}
		s.liteGroupIndex.Store(index)
	}
	all := maps.Clone(index.byParent)
	maps.DeleteFunc(all, func(parent string, _ []string) bool { return topics.Topic(parent) == nil })
	return all
}

// nonLiteOffsets is AllOffsets that steps over the offsets in lite topics without visiting them.
func (s *Service) nonLiteOffsets(from string) iter.Seq2[string, *entry.Offsets] {
	const after = rocketmq.LiteQueuePrefix + "\xff"
	return func(yield func(string, *entry.Offsets) bool) {
		reached := false
		for key, offsets := range s.offsets.AllOffsets(from) {
			if reached = strings.HasPrefix(key, rocketmq.LiteQueuePrefix) && key < after; reached {
				break
			}
			if !yield(key, offsets) {
				return
			}
		}
		if reached {
			s.offsets.AllOffsets(after)(yield)
		}
	}
}

// liteRowBuilder gives the rows of lite groups. It serves one call or one scrape, and counts each parent once at most.
type liteRowBuilder struct {
	service        *Service
	groupsByParent map[string][]string // by parent
	lagByParent    map[string]*parentTopicLag
	onlyLiteTopic  string // the only lite topic to count, or "" for all
	skipCache      bool
}

func (s *Service) newLiteRowBuilder(name string, fresh bool) *liteRowBuilder {
	return &liteRowBuilder{
		service: s, groupsByParent: s.liteGroups(), lagByParent: map[string]*parentTopicLag{},
		onlyLiteTopic: name, skipCache: fresh,
	}
}

// offsetKeys returns the keys under which the rows of a group, or of all groups for "", stand among the offsets.
func (r *liteRowBuilder) offsetKeys(only string) (keys []string) {
	for parent, groups := range r.groupsByParent {
		for _, group := range groups {
			if only == "" || group == only {
				keys = append(keys, entry.OffsetKey(parent, group))
			}
		}
	}
	return keys
}

// isGroupBound reports whether a group is bound to a topic.
func (r *liteRowBuilder) isGroupBound(topic, group string) bool {
	return r.groupsByParent[topic] != nil && r.service.liteSettingsOf(group).Parent == topic
}

// rowFor returns the row of a group in a topic, or nil unless the group is bound to that topic.
func (r *liteRowBuilder) rowFor(ctx context.Context, topic, group string) (*configsyncv1.Lag, error) {
	if !r.isGroupBound(topic, group) {
		return nil, nil
	}
	count, err := r.lagOfParent(ctx, topic)
	if err != nil {
		return nil, err
	}
	return count.byGroup[group], nil
}

// computeAllLags counts all parents now, so that their time is not taken from the other topics of a scrape. A parent
// whose count fails has no rows afterwards, so that the other topics are still measured.
func (r *liteRowBuilder) computeAllLags(ctx context.Context) (failed error) {
	ctx, cancel := context.WithTimeout(ctx, liteTimeout)
	defer cancel()
	for parent := range r.groupsByParent {
		if _, err := r.lagOfParent(ctx, parent); err != nil {
			r.lagByParent[parent], failed = &parentTopicLag{}, fmt.Errorf("count the lite topics of %s: %w", parent, err)
		}
	}
	return failed
}

func (r *liteRowBuilder) lagOfParent(ctx context.Context, parent string) (_ *parentTopicLag, err error) {
	switch {
	case r.lagByParent[parent] != nil:
	case r.onlyLiteTopic != "":
		r.lagByParent[parent], err = r.service.computeLiteLag(ctx, parent, r.onlyLiteTopic)
	default:
		r.lagByParent[parent], err = r.service.cachedLiteLag(ctx, parent, r.skipCache)
	}
	return r.lagByParent[parent], err
}

// cachedLiteLag returns the last count of a parent while that may be used, and otherwise a new one.
func (s *Service) cachedLiteLag(ctx context.Context, parent string, fresh bool) (*parentTopicLag, error) {
	if err := s.liteLagCache.lock.Acquire(ctx); err != nil {
		return nil, err
	}
	defer s.liteLagCache.lock.Release()
	resets, groups := s.liteLagCache.resetCount.Load(), s.tables.Snapshot(entry.Groups).Version()
	maps.DeleteFunc(s.liteLagCache.byParent, func(_ string, c *parentTopicLag) bool {
		return time.Now().After(c.validUntil) || c.resetCount != resets || c.groupsVersion != groups
	})
	if kept := s.liteLagCache.byParent[parent]; kept != nil && !fresh {
		return kept, nil
	}
	delete(s.liteLagCache.byParent, parent)
	count, err := s.computeLiteLag(ctx, parent, "")
	if err == nil && count.itemsScanned >= minVisitsToCache {
		count.resetCount, count.groupsVersion = resets, groups
		count.validUntil = time.Now().Add(min(time.Duration(count.itemsScanned)*cacheTimePerVisit, maxCacheTime))
		s.liteLagCache.byParent[parent] = count
	}
	return count, err
}

// computeLiteLag compares the offsets of a parent's lite groups with its lite topics, or with one of them. It reads the
// offsets first, so that a message which arrives meanwhile is counted.
func (s *Service) computeLiteLag(ctx context.Context, parent, only string) (*parentTopicLag, error) {
	groups := s.liteGroups()[parent]
	count := &parentTopicLag{byGroup: map[string]*configsyncv1.Lag{}}
	if s.queues == nil {
		for _, group := range groups {
			count.byGroup[group] = &configsyncv1.Lag{
				Group: group, Topic: parent, QueueId: allLiteTopics, Offset: -1, MinOffset: -1, MaxOffset: -1, Lag: -1,
				Lite: &configsyncv1.LiteLag{},
			}
		}
		return count, nil
	}
	offsets := s.liteOffsets(parent, only, groups)
	topics, err := s.queues.LiteTopics(ctx, parent, only)
	if err != nil {
		return nil, err
	}
	var messages int64
	for _, t := range topics {
		messages += t.Max - t.Min
	}
	config := s.tables.Snapshot(entry.Topics).Topic(parent)
	count.itemsScanned = len(topics)
	for _, group := range groups {
		row := s.liteGroupLag(ctx, group, parent, topics, offsets[group])
		row.Hidden = config != nil && config.Perm&entry.PermRead == 0
		row.Lite.Unsubscribed = int64(len(topics)) - row.GetLite().GetTopics()
		row.Lite.UnsubscribedMessages = messages - (row.GetMaxOffset() - row.GetMinOffset())
		count.byGroup[group] = row
		count.itemsScanned += int(row.GetLite().GetTopics())
	}
	unclaimed := countMessagesWithoutReader(topics, offsets)
	for _, row := range count.byGroup {
		row.Lite.UnclaimedMessages = unclaimed
	}
	return count, nil
}

// countMessagesWithoutReader counts the messages of lite topics that no group reads. read is by group and lite topic.
func countMessagesWithoutReader(
	topics map[string]storageclient.LiteTopic, read map[string]map[string]entry.QueueOffset,
) (n int64) {
	claimed := map[string]bool{}
	for _, names := range read {
		for name := range names {
			claimed[name] = true
		}
	}
	for name, t := range topics {
		if !claimed[name] {
			n += t.Max - t.Min
		}
	}
	return n
}

// liteOffsets returns the offsets that these groups have in the lite topics of a parent, or in one of them, by group
// and lite topic.
func (s *Service) liteOffsets(parent, only string, groups []string) map[string]map[string]entry.QueueOffset {
	all := map[string]map[string]entry.QueueOffset{}
	for _, group := range groups {
		all[group] = map[string]entry.QueueOffset{}
	}
	queues := rocketmq.LiteQueue(parent, "")
	prefix := queues
	if only != "" {
		prefix = entry.OffsetKey(queues+only, "")
	}
	for key, offsets := range s.offsets.AllOffsets(prefix) {
		if !strings.HasPrefix(key, prefix) {
			break
		}
		topic, group, _ := entry.SplitOffsetKey(key)
		if at, known := offsets.Get(0); known && at.Offset != entry.NoOffset && all[group] != nil {
			all[group][strings.TrimPrefix(topic, queues)] = at
		}
	}
	return all
}

// liteGroupLag sums up the lite topics that a group reads. It adds the subscribed ones to offsets.
func (s *Service) liteGroupLag(
	ctx context.Context, group, parent string, topics map[string]storageclient.LiteTopic,
	offsets map[string]entry.QueueOffset,
) *configsyncv1.Lag {
	none := entry.QueueOffset{Offset: entry.NoOffset}
	subscribe := func(name string) {
		if _, known := offsets[name]; !known {
			offsets[name] = none
		}
	}
	if s.liteSettingsOf(group).Wildcard {
		for name := range topics {
			subscribe(name)
		}
	}
	for _, name := range s.Coordinator.LiteSubscriptions(group, parent) {
		subscribe(name)
	}
	sum := newLiteLagSum(group, parent)
	for name, at := range offsets {
		t, exists := topics[name]
		if !exists {
			continue
		}
		var lag, removed int64
		if at.Offset < t.Max || t.Min > 0 { // most lite topics are idle, and need no look at the coordinator
			lag, removed = s.Coordinator.LagAndLoss(group, rocketmq.LiteQueue(parent, name), at, t.Bounds)
		}
		sum.add(name, t, at.Offset, lag, removed)
		sum.total.ResetEpoch = max(sum.total.GetResetEpoch(), at.ResetEpoch)
	}
	sum.trimCandidates()
	s.fillLiteStoreTimes(ctx, parent, sum.laggingTopics)
	row := sum.row()
	s.Coordinator.DescribeLite(group, parent, row.GetLite().GetMostDelayed())
	s.Coordinator.DescribeLite(group, parent, row.GetLite().GetLargest())
	return row
}

// fillLiteStoreTimes reads the store times that the list of the lite topics has not given. They stay unknown if the
// storage does not answer, as the lag is right without them.
func (s *Service) fillLiteStoreTimes(ctx context.Context, parent string, all []laggingTopic) {
	var positions []storageclient.QueuePosition
	var asked []*laggingTopic
	for i := range all {
		if d := &all[i]; d.oldestStoredAt == 0 {
			positions = append(positions, storageclient.QueuePosition{Topic: rocketmq.LiteQueue(parent, d.name), Offset: d.offset})
			asked = append(asked, d)
		}
	}
	if len(positions) == 0 {
		return
	}
	if times, err := s.queues.StoreTimes(ctx, positions); err == nil {
		for i, d := range asked {
			d.oldestStoredAt = times[i]
		}
	}
}
