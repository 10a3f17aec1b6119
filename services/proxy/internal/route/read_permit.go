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
	changes uint64    // of the caches, before the permit was made
	until   time.Time // when one of its entries is due for a lookup
}

// PermitRead returns a permit from the caches, and the settings of the consumer group, which may still forbid the read.
// These are nil if the answer needs a lookup, or may be a refusal.
func (b *Broker) PermitRead(group, topic string, queueID int32) (ReadPermit, *config.Group) {
	changes := b.tableChanges()
	g, hasGroup := b.groups.lookCached(group, recent)
	t, hasTopic := b.topics.lookCached(topic, recent)
	mark, hasMark := b.topics.lookCached(rocketmq.TopicWiped, recent)
	if !hasGroup || !hasTopic || !hasMark || g.value == nil || t.value == nil ||
		queueID >= shareOf(b, t.value, closureOf(mark.value)).Readable {
		return ReadPermit{}, nil
	}
	oldest := slices.MinFunc([]time.Time{g.at, t.at, mark.at}, time.Time.Compare)
	return ReadPermit{changes, oldest.Add(refreshAge)}, g.value
}

// Holds reports whether PermitRead would return the same, and start no lookup.
func (b *Broker) Holds(p ReadPermit, now time.Time) bool {
	return now.Before(p.until) && p.changes == b.tableChanges()
}

func (b *Broker) tableChanges() uint64 { return b.groups.changes.Load() + b.topics.changes.Load() }
