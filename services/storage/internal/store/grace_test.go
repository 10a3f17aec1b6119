package store

import (
	"context"
	"errors"
	"testing"
)

// closingTopics gets the change that takes a topic's permission away while WriteQueues looks.
type closingTopics struct {
	Topics

	closed bool
}

var errReadOnly = errors.New("the topic takes no puts")

func (c *closingTopics) QueueForOldRoute(_ string, queueID int32) (int32, bool) {
	return queueID, c.closed
}

func (c *closingTopics) WriteQueues(context.Context, string) (int, error) {
	c.closed = true
	return 0, errReadOnly
}

func TestAGraceTimeCountsThatBeginsDuringAPut(t *testing.T) {
	for routed, want := range map[bool]error{true: nil, false: errReadOnly} {
		s := &Store{topics: &closingTopics{}}
		queueID, err := s.queueFor(t.Context(), &Message{Topic: "T", QueueID: 3, Routed: routed})
		if !errors.Is(err, want) || err == nil && queueID != 3 {
			t.Errorf("routed %t: queue %d, %v", routed, queueID, err)
		}
	}
}
