package offset

import (
	"context"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// This file adds the retries of classic consumers to the lag. They wait among the storage's delayed messages, and
// then lie in the topic %RETRY%group, in which a consumer may commit its first offset much later.

// countTimeout leaves a scrape the time for the queues while the storage builds its index of waiting messages.
const countTimeout = measureTimeout / 2

func isClassicRetryTopic(topic, group string) bool {
	name, ok := strings.CutPrefix(topic, rocketmq.RetryPrefix)
	return ok && name == group
}

// offsetsWithRetryTopics is AllOffsets, with empty offsets for the retry topic of a group, or of each for "", that has
// none. It leaves out the offsets in lite topics, and adds the given keys in the same way. It may change that slice.
func (s *Service) offsetsWithRetryTopics(from, group string, keys []string) iter.Seq2[string, *entry.Offsets] {
	keys = slices.DeleteFunc(keys, func(key string) bool { return key < from })
	slices.Sort(keys)
	keys = slices.Compact(keys)
	return withEmptyOffsets(withEmptyOffsets(s.nonLiteOffsets(from), s.retryTopicKeys(from, group)), slices.Values(keys))
}

// withEmptyOffsets merges sorted keys into sorted offsets. A key that has no offsets gets empty ones.
func withEmptyOffsets(all iter.Seq2[string, *entry.Offsets], keys iter.Seq[string]) iter.Seq2[string, *entry.Offsets] {
	return func(yield func(string, *entry.Offsets) bool) {
		next, stop := iter.Pull(keys)
		defer stop()
		none := entry.NewOffsets()
		added, ok := next()
		for key, offsets := range all {
			for ; ok && added <= key; added, ok = next() {
				if added < key && !yield(added, none) {
					return
				}
			}
			if !yield(key, offsets) {
				return
			}
		}
		for ok && yield(added, none) {
			added, ok = next()
		}
	}
}

// retryTopicKeys returns the sorted offset keys of the retry topic of a group, or of each group for "", from a key on.
// It reads only as far as its caller does. A topic's key can sort after the keys of longer names, as "a@" does after
// "a1@", so each key is held back until the topics have passed it.
func (s *Service) retryTopicKeys(from, only string) iter.Seq[string] {
	groups, topics := s.tables.Snapshot(entry.Groups), s.tables.Snapshot(entry.Topics)
	return func(yield func(string) bool) {
		var held []string
		hold := func(topic string) {
			// The retry topics of sharing members begin alike, but do not end with the name of a group.
			name, isRetry := strings.CutPrefix(topic, rocketmq.RetryPrefix)
			if key := entry.OffsetKey(topic, name); isRetry && key >= from && groups.Group(name) != nil {
				i, _ := slices.BinarySearch(held, key)
				held = slices.Insert(held, i, key)
			}
		}
		holdIfExists := func(topic string) {
			if topics.Topic(topic) != nil {
				hold(topic)
			}
		}
		if only != "" {
			holdIfExists(rocketmq.RetryPrefix + only)
			slices.Values(held)(yield)
			return
		}
		for length := range min(len(from), rocketmq.MaxRetryTopic) {
			holdIfExists(from[:length+1])
		}
		for e := range topics.ScanPrefix(rocketmq.RetryPrefix, from) {
			for ; len(held) > 0 && held[0] < e.Key; held = held[1:] {
				if !yield(held[0]) {
					return
				}
			}
			hold(e.Key)
		}
		slices.Values(held)(yield)
	}
}

// consumableBounds returns the queues of a topic that its group has to read. Queue 0 is always among them, and a group
// without offsets begins after the messages that the topic had when it was deleted.
func (s *Service) consumableBounds(
	topic string, offsets *entry.Offsets, stored map[int32]storageclient.Bounds,
) map[int32]storageclient.Bounds {
	bounds := map[int32]storageclient.Bounds{0: {}}
	maps.Copy(bounds, stored)
	if offsets.HasAnyOffset() {
		return bounds
	}
	for _, start := range s.deletions.EndsAtDeletion(topic) {
		if b, ok := bounds[start.Queue]; ok {
			bounds[start.Queue] = storageclient.Bounds{Min: min(max(b.Min, start.Offset), b.Max), Max: b.Max}
		}
	}
	return bounds
}

// waitingRetryCache asks the storage for the waiting retries, once at most. It serves one call or one scrape.
type waitingRetryCache struct {
	storage   StorageQueues // nil without a storage
	onlyGroup string        // "" for all groups
	isLoaded  bool
	byGroup   map[string]*storagev1.GroupRetries
	err       error
}

// retriesOf returns the retries that wait for a topic of a group; nil if there are none. It is called before the ends
// of the topic are read: a retry that becomes due meanwhile is then counted twice, and not left out.
func (c *waitingRetryCache) retriesOf(ctx context.Context, topic, group string) *configsyncv1.WaitingRetries {
	if c.storage == nil || !isClassicRetryTopic(topic, group) {
		return nil
	}
	if !c.isLoaded {
		ctx, cancel := context.WithTimeout(ctx, countTimeout)
		defer cancel()
		c.byGroup, c.err = c.storage.WaitingRetriesByGroup(ctx, c.onlyGroup)
		c.isLoaded = true
	}
	if c.err != nil {
		return &configsyncv1.WaitingRetries{Unknown: true}
	}
	r := c.byGroup[group]
	if r == nil {
		return nil
	}
	return &configsyncv1.WaitingRetries{
		Messages: r.GetMessages(), NextDue: timestampOf(r.GetNextDueTimestamp()),
		OldestMessageId: r.GetOldest().GetMessageId(), OldestFailures: r.GetOldest().GetReconsumeTimes(),
		OldestStored: timestampOf(r.GetOldest().GetStoreTimestamp()), OldestDue: timestampOf(r.GetOldestDueTimestamp()),
	}
}

// timestampOf converts ms since 1970; 0 is no time.
func timestampOf(ms int64) *timestamppb.Timestamp {
	if ms == 0 {
		return nil
	}
	return timestamppb.New(time.UnixMilli(ms))
}
