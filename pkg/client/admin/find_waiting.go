package admin

import (
	"context"
	"slices"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
)

const (
	// maxWithheld bounds the messages that FindWithheld returns of each broker group.
	maxWithheld = 8
	// maxExamined bounds the records that it reads in each waiting room, where all topics share the keys.
	maxExamined = 128
)

// withheld are the states of a message that has not entered its topic.
var withheld = []client.DeliveryState{
	storagev1.DeliveryState_DELIVERY_STATE_DELAYED, storagev1.DeliveryState_DELIVERY_STATE_RECALLED,
	storagev1.DeliveryState_DELIVERY_STATE_OPEN, storagev1.DeliveryState_DELIVERY_STATE_ROLLED_BACK,
	storagev1.DeliveryState_DELIVERY_STATE_GIVEN_UP,
}

// FindWithheld returns a few of the latest delayed and transactional messages that a search by topic and key or id
// misses, because they have not entered the topic. It only explains a search, so it leaves out what it cannot read.
func (c *Cluster) FindWithheld(ctx context.Context, s Search) (found []Message) {
	if s.Topic == "" || s.Key+s.ID == "" || s.check() != nil || s.checkRights(c.caller) != nil {
		return nil
	}
	parts, _ := Each(ctx, c, func(ctx context.Context, b *Broker) ([]Message, error) {
		return c.findWithheldIn(ctx, b, s)
	})
	for _, part := range parts {
		found = append(found, part.Value...)
	}
	return found
}

func (c *Cluster) findWithheldIn(ctx context.Context, b *Broker, s Search) (found []Message, _ error) {
	r, err := c.readerOf(b)
	if err != nil {
		return nil, err
	}
	// The caller has the right to look at the topic's messages, but needs none on the rooms in which they wait.
	f := finder{s, b.Name, callerReader{unchecked: r.unchecked}}
	f.Max = maxWithheld
	seen := map[string]bool{} // A long delay has several records, of which the newest comes first.
	for _, room := range waitingRooms {
		examined := 0
		_ = f.byKey(ctx, room, func(m Message) bool { // After a failure, the other rooms may still answer.
			if topic, _ := m.Destination(); topic == s.Topic && m.property(propertyRecall) == "" && !seen[m.ID()] {
				seen[m.ID()] = true
				m = c.WithDeliveryState(ctx, m)
				if slices.Contains(withheld, m.Delivery) && r.admit(ctx, lookUpActions, room, m.StoredMessage) == nil {
					found = append(found, m)
				}
			}
			examined++
			return examined < maxExamined && len(found) < maxWithheld
		})
		if len(found) == maxWithheld {
			break
		}
	}
	return found, nil
}
