package store

import (
	"context"

	"github.com/tandemlog/tandem/services/storage/internal/derived/queue"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/lite"
)

// QueueInfo is one line of the list of queues.
type QueueInfo struct {
	Topic    string
	ID       int32
	Min, Max int64 // the queue offsets that the local log has
	// Archived offsets before Min are read from the archive. With ArchiveUnknown it equals Min, and may be too high.
	Archived       int64
	ArchiveUnknown bool
	// ArchivedBeyond is set by CountArchivedBeyond.
	ArchivedBeyond int64
	// DeletedBelow is set by ListQueues: the messages below it are from before the topic's last deletion.
	DeletedBelow int64
	// Created and Last are the store times of the first and the last message of a lite topic, ms.
	Created, Last int64
	// ShownMax is the Max that WatchQueues has last reported to this caller, or 0.
	ShownMax int64
}

// infoOf describes a queue with these local bounds.
func (s *Store) infoOf(q *queue.Queue, lo, hi int64) QueueInfo {
	oldest, known := s.oldestOffset(q, lo)
	return QueueInfo{Topic: q.Topic(), ID: q.ID(), Min: lo, Max: hi, Archived: lo - oldest, ArchiveUnknown: !known}
}

// ListQueues returns up to limit queues in the order of topic and id, after the given one; topic restricts the list.
// below bounds the messages that count to those that lie completely below that offset of the log; 0: all that are
// readable. The queue of a lite topic is listed only by its name.
func (s *Store) ListQueues(topic string, after QueueInfo, below int64, limit int) ([]QueueInfo, error) {
	if lite.IsQueueName(topic) && after.Topic < topic {
		return s.listOneLite(topic, below)
	}
	readable := s.readableBelow(below)
	var out []QueueInfo
	from := QueueInfo{Topic: topic}
	if after.Topic >= topic {
		from = after
	}
	for q := range s.queues.From(from.Topic, from.ID) {
		if topic != "" && q.Topic() != topic {
			break
		}
		if q.Topic() == after.Topic && q.ID() == after.ID {
			continue
		}
		lo, hi, err := s.bounds(q, readable)
		if err != nil {
			return nil, err
		}
		info := s.infoOf(q, lo, hi)
		info.DeletedBelow = min(s.skipDeleted(q, 0), hi)
		out = append(out, info)
		if len(out) == limit {
			break
		}
	}
	return out, nil
}

// TopicSize is what a topic has in the log.
type TopicSize = queue.TopicSize

// TopicSizes returns the topics with a prefix that have messages, by name. It may read consume queues until ctx ends.
func (s *Store) TopicSizes(ctx context.Context, prefix string) []TopicSize {
	return s.queues.TopicSizes(ctx, prefix)
}
