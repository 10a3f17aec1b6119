package coordinator

import (
	"container/list"
	"slices"
	"time"

	"github.com/tandemlog/tandem/services/configsync/internal/groups/inflight"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/snapshot"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// waitQueue is where calls of Lease arrive and wait. A subscription has one for its topic, and a lite group has one for
// all its lite topics. The group's lock guards it.
type waitQueue struct {
	group         *group
	usedAt        int64 // the time of the last call
	replayCallers replayCallers

	waiters     list.List             // the waiting calls, the oldest first
	byAttemptID map[uint64]*leaseCall // the waiters with an attempt id
	dueTimer    *time.Timer           // serves the waiters when a message becomes due

	groupConfig      *entry.GroupConfig
	numReadQueues    int32
	consumeDeniedErr error // why the group may not read

	snapshotWriter *inflight.Writer // nil: no snapshot has this subscription yet
	savedCallerIDs []uint64
}

// setConfig takes the group's settings from the table of groups.
func (in *waitQueue) setConfig(groups *table.Table) {
	if in.groupConfig = groups.Group(in.group.name); in.groupConfig == nil {
		in.groupConfig = entry.NewGroup(in.group.name)
	}
}

// setReadAccess stores the number of read queues, and the reason why the group may not read the topic, if there is one.
func (in *waitQueue) setReadAccess(topic string, queues int32) {
	name := in.group.name
	in.numReadQueues, in.consumeDeniedErr = queues, nil
	if !in.groupConfig.ConsumeEnable {
		in.consumeDeniedErr = errDisabled.With("group", name).
			WithRemedy("enable it: `tandemctl group update %s --consume-enable=true`", name)
	} else if in.numReadQueues == 0 {
		in.consumeDeniedErr = errNoPermission.With("topic", topic).
			WithRemedy("permit it: `tandemctl topic update %s --perm rw`", topic)
	}
}

func (in *waitQueue) wakeMatching(which func(*leaseCall) bool) {
	for e := in.waiters.Front(); e != nil; {
		w, _ := e.Value.(*leaseCall)
		e = e.Next()
		if which(w) {
			w.wake()
		}
	}
}

// snapshotQueues adds to a snapshot what has changed in the callers and in the queues of a topic, or all of that.
func (in *waitQueue) snapshotQueues(now int64, topic string, queues []*queue, retryLogEnd int64, out *sweepResult) {
	x := snapshot.Subscription{
		Group: in.group.name, Topic: topic, OrderedCallerIDs: in.replayCallers.ids(), LastRetryLogEnd: retryLogEnd,
	}
	isBase := out.isFullSnapshot || in.snapshotWriter == nil
	if isBase {
		in.snapshotWriter = new(inflight.Writer)
	}
	for _, q := range queues {
		if isBase {
			q.MarkUnsaved()
		}
		if q.HasChanges() {
			x.Queues = append(x.Queues, q.forSnapshot())
		}
	}
	if isBase || len(x.Queues) > 0 || in.snapshotWriter.HasChanges() ||
		!slices.Equal(x.OrderedCallerIDs, in.savedCallerIDs) {
		in.snapshotWriter.Now, in.savedCallerIDs = now, x.OrderedCallerIDs
		out.subscriptionBytes = x.Append(out.subscriptionBytes, in.snapshotWriter)
	}
}

// recordSubDropped makes the next snapshot drop a subscription, and frees its quota.
func (in *waitQueue) recordSubDropped(topic string) {
	if in.snapshotWriter != nil {
		in.group.droppedTopics = append(in.group.droppedTopics, topic)
	}
	in.group.session.quotaOf(topic).Add(-1)
	in.group.session.saver.markDirty()
}
