package storageclient

import (
	"context"
	"maps"
)

// manyTopics is the number of topics after which all queues are listed in one call.
const manyTopics = 16

// Lister lists queues, as Queues does.
type Lister interface {
	List(ctx context.Context, topic string, below int64) (Ends, error)
}

// TopicEnds asks a storage for the bounds of queues, once for each topic. It serves one call or one scrape.
type TopicEnds struct {
	queues       Lister // nil without a storage
	cached       Ends
	hasAllTopics bool
}

// NewTopicEnds returns an empty cache for queues, which may be nil.
func NewTopicEnds(queues Lister) *TopicEnds { return &TopicEnds{queues: queues, cached: Ends{}} }

// Of returns the bounds of a topic's queues, nil where no storage knows them.
func (e *TopicEnds) Of(ctx context.Context, topic string) (map[int32]Bounds, error) {
	if e.queues == nil {
		return nil, nil
	}
	if e.cached[topic] == nil && !e.hasAllTopics {
		ask := topic
		if e.hasAllTopics = len(e.cached) == manyTopics; e.hasAllTopics {
			ask = ""
		}
		some, err := e.queues.List(ctx, ask, 0)
		if err != nil {
			return nil, err
		}
		maps.Copy(e.cached, some)
	}
	if e.cached[topic] == nil {
		e.cached[topic] = map[int32]Bounds{}
	}
	return e.cached[topic], nil
}
