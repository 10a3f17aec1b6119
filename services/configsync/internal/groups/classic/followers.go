package classic

import (
	"sync"

	"github.com/tandemlog/tandem/services/configsync/internal/groups/groupmeta"
)

// ResetFollowers lists the broadcasting consumers that have followed the last reset of a queue, so that the reset can
// end, and so that they can return under new client ids. The zero value is empty.
type ResetFollowers struct {
	mu        sync.Mutex
	byQueue   map[groupmeta.Queue]*followedReset
	quotaUsed int // the weight of all client ids
}

// followedReset is a reset that broadcasting consumers have followed.
type followedReset struct {
	resetEpoch      uint32 // the number of the reset
	firstFollowedAt int64  // when the first consumer followed it
	followerIDs     map[string]bool
}

// Add records that a client has followed a reset, unless too many clients are recorded already.
func (fs *ResetFollowers) Add(q groupmeta.Queue, resets uint32, client string, now int64) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if fs.byQueue == nil {
		fs.byQueue = map[groupmeta.Queue]*followedReset{}
	}
	reset := fs.byQueue[q]
	if reset == nil || reset.resetEpoch != resets {
		fs.forgetQueue(q)
		reset = &followedReset{resetEpoch: resets, firstFollowedAt: now, followerIDs: map[string]bool{}}
	}
	if !reset.followerIDs[client] && fs.quotaUsed < maxLocks {
		fs.byQueue[q], reset.followerIDs[client] = reset, true
		fs.quotaUsed += clientQuotaWeight(client)
	}
}

// forgetQueue forgets the followers in a queue. The caller holds the lock.
func (fs *ResetFollowers) forgetQueue(q groupmeta.Queue) {
	if reset := fs.byQueue[q]; reset != nil {
		for client := range reset.followerIDs {
			fs.quotaUsed -= clientQuotaWeight(client)
		}
		delete(fs.byQueue, q)
	}
}

// HasFollowedOrReplacesFollower reports whether a client has followed a reset. A client with a new id replaces the
// entry of the client that it succeeds, so each entry is inherited by only one new id.
func (fs *ResetFollowers) HasFollowedOrReplacesFollower(
	q groupmeta.Queue, resets uint32, client string, succeeds func(string) bool,
) bool {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	reset := fs.byQueue[q]
	if reset == nil || reset.resetEpoch != resets {
		return false
	}
	for earlier := range reset.followerIDs {
		if !reset.followerIDs[client] && succeeds(earlier) {
			delete(reset.followerIDs, earlier)
			reset.followerIDs[client] = true
			fs.quotaUsed += clientQuotaWeight(client) - clientQuotaWeight(earlier)
		}
	}
	return reset.followerIDs[client]
}

// Expire forgets the resets whose first follower came at or before a time, and returns their numbers.
func (fs *ResetFollowers) Expire(before int64) map[groupmeta.Queue]uint32 {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	old := map[groupmeta.Queue]uint32{}
	for q, reset := range fs.byQueue {
		if reset.firstFollowedAt <= before {
			old[q] = reset.resetEpoch
			fs.forgetQueue(q)
		}
	}
	return old
}
