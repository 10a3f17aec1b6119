package table

import (
	"strings"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/internal/lite/liteexpiry"
	"github.com/tandemlog/tandem/services/internal/metadata/internaloffset"
)

// expiriesKey is the internal offset that counts the expiry records (package liteexpiry) which have been applied to the
// table. It is an offset in their queue, so a truncation of the log lowers it.
const expiriesKey = liteexpiry.Topic + "@" + internaloffset.LiteExpiries

func isLightQueueKey(key string) bool { return strings.HasPrefix(key, rocketmq.LiteQueuePrefix) }

// isLiteTopicKey is isLightQueueKey without the other light queues, which never expire.
func isLiteTopicKey(key string) bool {
	queue, _, _ := entry.SplitOffsetKey(key)
	return IsLiteTopicQueue(queue)
}

// IsLiteTopicQueue reports whether the topic of an offset is the queue of a lite topic.
func IsLiteTopicQueue(topic string) bool {
	_, _, isLite := rocketmq.SplitLiteQueue(topic)
	return isLite
}

// AppliedLiteExpiries returns how many expiries of lite topics the table of consumer offsets has applied.
func (t *Table) AppliedLiteExpiries() int64 {
	e, _ := t.Get(expiriesKey)
	at, _ := asOffsets(e.Value).Get(0)
	return max(at.Offset, 0)
}

// ExpireLite removes all offsets, also the internal ones, in the queues of lite topics. These are named by the expiries
// from AppliedLiteExpiries up to count.
func (e *Edit) ExpireLite(queues []string, count int64) {
	for _, queue := range queues {
		for old := range e.base.ScanPrefix(entry.OffsetKey(queue, ""), "") {
			e.Delete(old.Key)
		}
	}
	// This entry keeps the highest reset epoch, which may have been in a removed entry.
	e.mergeOffsets(expiriesKey, entry.QueueOffset{ResetEpoch: e.base.maxResetEpoch, Offset: count})
}

// staleLiteKeyFilter returns which entries of a table of offsets do not count in its join with another one. An offset
// from before an expiry would hide the messages that the lite topic gets afterwards. So the newer table's count of
// expiries holds, and if that is the higher one, so do its offsets in lite topics.
func (t *Table) staleLiteKeyFilter(other *Table) func(key string) bool {
	older := t.kind == entry.ConsumerOffsets && t.version.Compare(other.version) < 0
	missed := older && t.AppliedLiteExpiries() < other.AppliedLiteExpiries()
	return func(key string) bool { return older && key == expiriesKey || missed && isLightQueueKey(key) }
}
