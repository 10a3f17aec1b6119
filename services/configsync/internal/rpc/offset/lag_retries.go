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
	groups := s.tables.Snapshot(entry.Groups)
	for e := range s.tables.Snapshot(entry.Topics).ScanPrefix(rocketmq.RetryPrefix+group, "") {
		name := strings.TrimPrefix(e.Key, rocketmq.RetryPrefix)
		if group != "" && name != group {
			break
		}
		// The retry topics of sharing members begin alike, but do not end with the name of a group.
		if key := entry.OffsetKey(e.Key, name); key >= from && groups.Group(name) != nil {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	keys = slices.Compact(keys)
	return func(yield func(string, *entry.Offsets) bool) {
		keys, none := keys, entry.NewOffsets()
		for key, offsets := range s.nonLiteOffsets(from) {
			for ; len(keys) > 0 && keys[0] <= key; keys = keys[1:] {
				if keys[0] < key && !yield(keys[0], none) {
					return
				}
			}
			if !yield(key, offsets) {
				return
			}
		}
		for _, key := range keys {
			if !yield(key, none) {
				return
			}
		}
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
