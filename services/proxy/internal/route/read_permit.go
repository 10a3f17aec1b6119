package route

import (
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// ReadPermit says that a broker group has a consumer group, and a queue that may be read. Its holder need not look at
// the tables while the permit holds. The zero value does not hold.
type ReadPermit struct {
	tableChangeCount uint64    // It is the caches' count of changes before the permit was made.
	validUntil       time.Time // It is when one of the cached entries is due for a lookup.
}

// ReadPermitFromCache returns a permit from the caches, and the settings of the consumer group, which may still forbid
// the read. These are nil if the answer needs a lookup, or may be a refusal.
func (b *Broker) ReadPermitFromCache(group, topic string, queueID int32) (ReadPermit, *config.Group) {
	changes := b.tableChangeCount()
	g, hasGroup := b.groupCache.getWithoutWaiting(group, recentlyCached)
	t, hasTopic := b.topicCache.getWithoutWaiting(topic, recentlyCached)
	marker, hasMarker := b.topicCache.getWithoutWaiting(rocketmq.TopicWiped, recentlyCached)
	if !hasGroup || !hasTopic || !hasMarker || g.value == nil || t.value == nil ||
		queueID >= queueDataOf(b, t.value, restrictionOf(marker.value)).ReadQueues {
		return ReadPermit{}, nil
	}
	oldest := slices.MinFunc([]time.Time{g.lookedUpAt, t.lookedUpAt, marker.lookedUpAt}, time.Time.Compare)
	return ReadPermit{changes, oldest.Add(refreshAge)}, g.value
}

// IsPermitValid reports whether ReadPermitFromCache would return the same, and start no lookup.
func (b *Broker) IsPermitValid(p ReadPermit, now time.Time) bool {
	return now.Before(p.validUntil) && p.tableChangeCount == b.tableChangeCount()
}

func (b *Broker) tableChangeCount() uint64 {
	return b.groupCache.changeCount.Load() + b.topicCache.changeCount.Load()
}
