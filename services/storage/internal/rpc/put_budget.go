package rpc

import (
	"sync"
	"time"

	"github.com/tandemlog/tandem/services/internal/census"
)

// What all PutStreams together should have under way: enough to keep a disk and slaves busy, and little enough that no message waits
// long behind others.
const (
	sharedMessages = 32 << 10
	sharedBytes    = 64 << 20
	leastMessages  = 8
	leastBytes     = 64 << 10
)

// streamBudgets counts the streams that put, so that each gets its part.
type streamBudgets struct {
	mu      sync.Mutex
	streams census.Census
}

// budget returns the most that a stream should have in flight. counted is the stream's own state, and 0 at first.
func (s *streamBudgets) budget(counted *int) (messages int32, bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	*counted = s.streams.Count(time.Now(), *counted)
	n := s.streams.Active()
	return int32(max(sharedMessages/n, leastMessages)), int64(max(sharedBytes/n, leastBytes))
}
