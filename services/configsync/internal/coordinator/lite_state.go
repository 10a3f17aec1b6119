package coordinator

import (
	"context"
	"time"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/lite"
	"github.com/tandemlog/tandem/services/configsync/internal/replica"
	"github.com/tandemlog/tandem/services/configsync/internal/snapshot"
	"github.com/tandemlog/tandem/services/internal/generation"
)

// savedTopic is the topic of the subscription without queues by which a snapshot keeps the parent and the callers.
func (lg *liteGroup) savedTopic() string { return rocketmq.LiteQueue(lg.parent, "") }

// save adds to a snapshot what has changed in the lite group, or all of it.
func (lg *liteGroup) save(now int64, out *swept) {
	lg.saveQueues(now, lg.savedTopic(), nil, 0, out)
	out.lite = lg.state.AppendRows(out.lite, out.isBase)
}

// noteChanges asks for a snapshot if subscriptions have changed.
func (lg *liteGroup) noteChanges() {
	s := lg.g.s
	if lg.changes != lg.state.Changes() {
		lg.changes = lg.state.Changes()
		s.saver.noteChange()
	}
	if lg.marks != lg.state.Marks() {
		lg.marks, lg.changedAt = lg.state.Marks(), s.saver.version.Load()
		s.saver.sweepSoon()
	}
}

// awaitSnapshot waits a moment until a snapshot after a stamp is saved, and a peer that follows this node has it.
func (c *Coordinator) awaitSnapshot(ctx context.Context, after int64) {
	const saveWait = 300 * time.Millisecond
	deadline := time.Now().Add(saveWait)
	for seen := c.file.Changes().Load(); c.file.Latest().Stamp() <= after; seen++ {
		if c.file.Changes().WaitUntil(ctx, seen+1, deadline) != nil {
			return
		}
	}
	if c.o.Replica.FetchedSnapshot() <= after {
		_ = c.o.Replica.Await(ctx, replica.LiteSubscription) // A slow peer must not stop the members.
	}
}

// hasMissedOtherSite reports whether the other site may have served members since a snapshot. The marks of changing
// members do not reach a site that is cut off, so only a planned switch to the next generation hands all of them over.
func (s *session) hasMissedOtherSite(from *snapshot.Snapshot) bool {
	return s.generationsSince(from) > 0 && s.takeover.crashed
}

func (s *session) generationsSince(from *snapshot.Snapshot) int64 {
	return generation.Of(s.lineage.Last().Epoch) - generation.Of(from.Epoch())
}

// resumeLite gives the members of the resumed lite groups their subscriptions back.
func (s *session) resumeLite(from *lite.Saved) {
	for _, g := range s.allGroups() {
		g.mu.Lock()
		if lg := g.lite; lg != nil {
			lg.refresh()
			lg.state.Resume(from, s.now())
		}
		g.mu.Unlock()
	}
}
