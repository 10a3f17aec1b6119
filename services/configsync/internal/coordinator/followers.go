package coordinator

import "sync"

// followers remembers which broadcasting pullers have followed the last reset of a queue. They commit nothing, so
// nothing else shows that when they connect anew. The zero value is empty.
type followers struct {
	mu     sync.Mutex
	queues map[groupQueue]*followedReset
	weight int // of all client ids
}

// followedReset is a reset that broadcasting pullers have followed.
type followedReset struct {
	resets  uint32 // the number of the reset
	since   int64  // when the first puller followed it, ms since 1970
	clients map[string]bool
}

// add notes that a client has followed a reset, unless too many are noted already.
func (fs *followers) add(q groupQueue, resets uint32, client string, now int64) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if fs.queues == nil {
		fs.queues = map[groupQueue]*followedReset{}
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
func (fs *followers) drop(q groupQueue) {
	if reset := fs.queues[q]; reset != nil {
		for client := range reset.clients {
			fs.weight -= weight(client)
		}
		delete(fs.queues, q)
	}
}

// has reports whether a client has followed a reset.
func (fs *followers) has(q groupQueue, resets uint32, client string) bool {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	reset := fs.queues[q]
	return reset != nil && reset.resets == resets && reset.clients[client]
}

// expire removes and returns the resets whose first follower came at or before a time.
func (fs *followers) expire(before int64) map[groupQueue]*followedReset {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	old := map[groupQueue]*followedReset{}
	for q, reset := range fs.queues {
		if reset.since <= before {
			old[q] = reset
			fs.drop(q)
		}
	}
	return old
}
