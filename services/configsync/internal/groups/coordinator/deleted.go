package coordinator

import (
	"strings"

	"github.com/tandemlog/tandem/pkg/receipt"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/groupmeta"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// This file drops the state of deleted topics and groups, see package deletion.

// These times are in milliseconds.
const (
	// readerTimeout is for how long after a request for messages a group counts as reading.
	readerTimeout = 5000
	// deletedTimeout is how long the subscription of a deleted group stays unused before it is dropped. A request for
	// messages ends the deletion.
	deletedTimeout = 30_000
)

// MayBeReading reports whether a group may have a running consumer of a stored topic. Without a session it is true.
func (c *Coordinator) MayBeReading(name, stored string) (reads bool) {
	s := c.session.Load()
	if s == nil || s.classic.MayBeReading(name, stored) {
		return true
	}
	s.withGroup(name, func(g *group) {
		for source := range receipt.Sources {
			topic, fits := strings.CutPrefix(stored, source.Topic(name, ""))
			if sub := g.subs[topic]; fits && sub != nil && (sub.waiters.Len() > 0 || s.now()-sub.usedAt < readerTimeout) {
				reads = true
			}
		}
	})
	return reads
}

// OnOffsetsRemoved drops what the coordinator knows of the queues whose offsets these resets remove: the group
// metadata, and the subscriptions in which no member waits.
func (c *Coordinator) OnOffsetsRemoved(resets []table.Reset) {
	s := c.session.Load()
	if s == nil || len(resets) == 0 {
		return
	}
	for _, r := range resets {
		s.withGroup(r.Group, func(g *group) {
			if sub := g.subs[r.Topic]; sub != nil && sub.waiters.Len() == 0 {
				sub.drop()
			}
		})
		s.groupMeta.ForgetQueue(groupmeta.Queue{Group: r.Group, Topic: r.Topic, ID: r.QueueID})
	}
	s.saver.markDirty()
}

// endOfHiddenMessages returns the offset below which a queue has messages of a deleted topic. It returns 0 if the
// group's offset lies among them, because only an operator puts it there.
func (s *session) endOfHiddenMessages(q groupQueue, groupOffset int64) int64 {
	key := table.EndsAtDeletionKey(q.topic)
	end, _ := s.opts.Tables.Snapshot(entry.ConsumerOffsets).InternalOffsets(key).Get(q.id)
	if groupOffset != entry.NoOffset && groupOffset < end.Offset {
		return 0
	}
	return max(end.Offset, 0)
}

// AnnounceDeletion has the positions of a deleted topic's classic consumers checked again. That also reaches the ones
// whose group has no offset to reset.
func (c *Coordinator) AnnounceDeletion(topic string, resetEpoch uint32) {
	if s := c.session.Load(); s != nil {
		for _, group := range s.classic.GroupNames() {
			if s.classic.MayBeReading(group, topic) {
				s.classic.AnnounceReset(group, resetEpoch, s.now())
			}
		}
	}
}

// isIdleTooLong reports whether a subscription whose offsets are all committed is to be dropped.
func (in *waitQueue) isIdleTooLong(now int64, open int) bool {
	idle, g := now-in.usedAt, in.group
	if idle > idleTimeout && open == 0 || idle > abandonTimeout {
		return true
	}
	return idle > deletedTimeout && in.waiters.Len() == 0 && g.session.opts.Deletions.IsGroupDeleted(g.name)
}
