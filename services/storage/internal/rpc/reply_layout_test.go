package rpc

import (
	"testing"

	"github.com/tandemlog/tandem/services/storage/internal/store"
)

// The list of a read is used again before its reply is encoded.
func TestMessagesDoNotPointIntoTheListOfTheirRead(t *testing.T) {
	list := make([]store.Record, 1)
	list[0].View.QueueID = 3
	messages := storedOf(list)
	clear(list)
	if got := messages[0].GetMessage().GetQueueId(); got != 3 {
		t.Errorf("the queue id has become %d", got)
	}
}
