package pullers

import (
	"sync"

	"github.com/tandemlog/tandem/services/configsync/internal/notes"
)

// Followers remembers which broadcasting pullers have followed the last reset of a queue. They commit no offsets, so
// nothing else shows this when they connect again. The zero value is empty.
type Followers struct {
	mu     sync.Mutex
	queues map[notes.Queue]*followedReset
	weight int // the weight of all client ids
}

// followedReset is a reset that broadcasting pullers have followed.
type followedReset struct {
	resets  uint32 // the number of the reset
	since   int64  // when the first puller followed it
	clients map[string]bool
}

// Add notes that a client has followed a reset, unless too many clients are noted already.
func (fs *Followers) Add(q notes.Queue, resets uint32, client string, now int64) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if fs.queues == nil {
		fs.queues = map[notes.Queue]*followedReset{}
	}
	reset := fs.queues[q]
	if reset == nil || reset.resets != resets {
		fs.drop(q)
		reset = &followedReset{resets: resets, since: now, clients: map[string]bool{}}
	}
	if !reset.clients[client] && fs.weight < maxLocks {
		fs.queues[q], reset.clients[client] = reset, true
		fs.weight += weight(client)
	}
}

// drop forgets the followers in a queue. The caller holds the lock.
func (fs *Followers) drop(q notes.Queue) {
	if reset := fs.queues[q]; reset != nil {
		for client := range reset.clients {
			fs.weight -= weight(client)
		}
		delete(fs.queues, q)
	}
}

// Has reports whether a client has followed a reset.
func (fs *Followers) Has(q notes.Queue, resets uint32, client string) bool {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	reset := fs.queues[q]
	return reset != nil && reset.resets == resets && reset.clients[client]
}

// Expire forgets the resets whose first follower came at or before a time, and returns their numbers.
func (fs *Followers) Expire(before int64) map[notes.Queue]uint32 {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	old := map[notes.Queue]uint32{}
	for q, reset := range fs.queues {
		if reset.since <= before {
			old[q] = reset.resets
			fs.drop(q)
		}
	}
	return old
}
