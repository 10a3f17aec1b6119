package coordinator

import (
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/services/configsync/internal/lineage"
	"github.com/tandemlog/tandem/services/configsync/internal/storage"
	"github.com/tandemlog/tandem/services/configsync/internal/table/entry"
)

// A pull or a commit names an offset and nothing else, so an old position would undo a reset, or skip the messages that
// a new master has put at truncated offsets. This file decides whether a puller may be where it says. In doubt it
// repeats messages; the rules only keep the doubt away from pullers that have merely connected anew.

const (
	stay   = configsyncv1.Verdict_VERDICT_UNSPECIFIED
	move   = configsyncv1.Verdict_VERDICT_MOVE
	rewind = configsyncv1.Verdict_VERDICT_REWIND
	await  = configsyncv1.Verdict_VERDICT_WAIT
)

// awayTime is how long after a move a puller is expected back where nothing else shows that it has missed the move.
const awayTime = 10 * time.Minute

// history is the last point at which the log may have lost messages that were readable. The zero value is none.
type history struct {
	id   uint64 // of the epoch that began there
	at   int64  // offset of the log, bytes
	time int64  // ms since 1970; 0: long ago
}

// nextHistory returns the history of a log with which a coordinator starts from a snapshot.
func nextHistory(from *snapshot, log lineage.List, role storage.Role, hasOffsets bool, now time.Time) history {
	last := log.Last()
	switch {
	case from.data != nil && (from.lineage.Last() == last || from.epoch() < last.Epoch && role.Continues(from.epoch())):
		return from.history
	case from.data == nil && (role.Succession.GetComplete() || last.Start == 0 && !hasOffsets):
		return history{}
	case from.data == nil && role.Succession == nil: // the epoch is older than the storage's process
		return history{id: last.ID, at: last.Start}
	}
	return history{last.ID, last.Start, now.UnixMilli()}
}

// situation is what a position in a queue is judged by.
type situation struct {
	at entry.QueueOffset // the group's
	// untouched: no commit has followed the last reset. behind: the group has not yet reached the end that the queue
	// had then.
	untouched, behind bool
	followed          bool // this broadcasting puller has followed the last reset
	broadcast         bool // all members of the group broadcast

	history     uint64
	truncatedAt int64 // the end that the queue had at the history's point
	recent      bool  // that point, and all messages after it, are younger than awayTime

	standsIn bool
	// For a stand-in: the end of the queue, and whether its log may lack a retry that the puller's client has stored.
	end        int64
	lacksRetry bool
}

// judge says what a puller must do.
func (s situation) judge(c *configsyncv1.PositionClaim) configsyncv1.Verdict {
	hasOffset := s.at.Offset != entry.NoOffset
	commits := hasOffset && c.GetBroadcaster() == ""
	switch {
	case c.GetChosen():
		return stay
	case hasOffset && s.missedReset(c), commits && c.GetNext() > s.at.Offset && (s.lacksRetry || s.missedTruncation(c)):
		// Only its next heartbeat shows whether a broadcasting puller on a new connection has followed the reset.
		unnamed := s.broadcast && s.untouched && c.GetBroadcaster() == "" && c.GetBasis() == nil &&
			c.GetKind() == configsyncv1.PullerKind_PULLER_KIND_PUSH
		if unnamed || s.standsIn && c.GetNext() > s.end {
			return await
		}
		return move
	case !commits && s.recent && c.GetNext() > s.truncatedAt && s.missedTruncation(c):
		return rewind
	}
	return stay
}

func (s situation) missedReset(c *configsyncv1.PositionClaim) bool {
	basis, offset := c.GetBasis(), s.at.Offset
	switch {
	case s.at.Epoch == 0, c.GetCommitted() == offset && c.GetNext() == offset:
		return false
	case c.GetBroadcaster() != "" && !s.untouched: // the offset belongs to consumers that commit
		return false
	case basis != nil && basis.GetHistory() == s.history:
		return basis.GetResetEpoch() < s.at.Epoch
	case c.GetBroadcaster() != "":
		return !s.followed
	case c.GetCommitted() >= offset:
		return s.behind
	}
	// To be sent forward must not undo a seek.
	return c.GetKind() == configsyncv1.PullerKind_PULLER_KIND_PUSH ||
		c.GetKind() == configsyncv1.PullerKind_PULLER_KIND_UNSPECIFIED && s.untouched
}

func (s situation) missedTruncation(c *configsyncv1.PositionClaim) bool {
	if basis := c.GetBasis(); basis != nil {
		return basis.GetHistory() != s.history
	}
	return s.history != 0 && (s.recent || s.at.Offset <= s.truncatedAt)
}
