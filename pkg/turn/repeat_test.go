package turn

import (
	"context"
	"errors"
	"testing"
)

// refusedPair returns two turns of a line that have both failed at the node "old", and a context that has ended.
func refusedPair(t *testing.T) (first, second *Turn, late Try, over context.Context) {
	t.Helper()
	var lines Lines
	first, second = new(Turn), new(Turn)
	for _, turn := range []*Turn{first, second} {
		lines.Take(Queue{}, turn)
		turn.To("old")
	}
	late = first.Try()
	first.Repeat()
	second.Repeat()
	over, cancel := context.WithCancel(t.Context())
	cancel()
	return first, second, late, over
}

func TestRefusedPutsFollowEachOtherToANewMaster(t *testing.T) {
	first, second, late, over := refusedPair(t)
	first.To("new")
	late.Appended()
	if err := second.AwaitOrMove(over, nil); !errors.Is(err, context.Canceled) {
		t.Errorf("late news of the first try count for the second: %v", err)
	}
	first.Queued("stream")
	for _, want := range []error{ErrMoved, context.Canceled} {
		if err := second.AwaitOrMove(over, nil); !errors.Is(err, want) {
			t.Errorf("at the old node: %v, want %v", err, want)
		}
	}
	second.To("new")
	if second.Await(over, "stream") != nil || second.Await(over, nil) == nil {
		t.Error("it follows a put that is queued on another way than its stream, or not on that")
	}
	if first.Try().Appended(); second.Await(over, nil) != nil {
		t.Error("it waits for the end of a put that is in the log")
	}
}

func TestARefusedPutFollowsNothingAtTheSameNode(t *testing.T) {
	first, second, _, over := refusedPair(t)
	if first.Try().Appended(); second.Await(over, nil) == nil {
		t.Error("it follows a put that may have failed too")
	}
	if first.End(); second.Await(over, nil) != nil {
		t.Error("it waits for a put that has ended")
	}
}
