package storageclient

import (
	"context"
	"maps"
	"slices"
)

// manyTopics is the number of topics after which all queues are listed in one call.
const manyTopics = 16

// BoundsLister lists queues, as Client does.
type BoundsLister interface {
	ListBounds(ctx context.Context, topic string, below int64) (BoundsByTopic, error)
}

// BoundsCache asks a storage for the bounds of queues, once for each topic. It serves one call or one scrape.
type BoundsCache struct {
	lister       BoundsLister // nil without a storage
	cached       BoundsByTopic
	hasAllTopics bool
}

// NewBoundsCache returns an empty cache for queues, which may be nil.
func NewBoundsCache(queues BoundsLister) *BoundsCache {
	return &BoundsCache{lister: queues, cached: BoundsByTopic{}}
}

// Load fills the cache for some topics with one call of list.
func (e *BoundsCache) Load(
	ctx context.Context, topics []string, list func(context.Context, []string) (BoundsByTopic, error),
) error {
	missing := slices.DeleteFunc(slices.Clone(topics), func(topic string) bool { return e.cached[topic] != nil })
	if len(missing) == 0 || e.hasAllTopics {
		return nil
	}
	some, err := list(ctx, missing)
	if err != nil {
		return err
	}
	for _, topic := range missing {
		e.cached[topic] = map[int32]Bounds{}
	}
	maps.Copy(e.cached, some)
	return nil
}

// ForTopic returns the bounds of a topic's queues, nil where no storage knows them.
func (e *BoundsCache) ForTopic(ctx context.Context, topic string) (map[int32]Bounds, error) {
	if e.lister == nil {
		return nil, nil
	}
	if e.cached[topic] == nil && !e.hasAllTopics {
		ask := topic
		if e.hasAllTopics = len(e.cached) >= manyTopics; e.hasAllTopics {
			ask = ""
		}
		some, err := e.lister.ListBounds(ctx, ask, 0)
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
