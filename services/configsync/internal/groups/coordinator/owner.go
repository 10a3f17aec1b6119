package coordinator

import (
	"context"
	"time"

	"google.golang.org/grpc/metadata"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/snapshot"
	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/internal/datapath/consume"
	"github.com/tandemlog/tandem/services/internal/position"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

// sessionOwner is the *leader or the *actingMaster that runs a session. Its methods are all that the two do differently
// in the calls that both serve. What an acting master never does is a method of leader alone.
type sessionOwner interface {
	// isSoleCoordinator reports whether the node is the only one that serves, and so may give ordered messages and
	// locks.
	isSoleCoordinator() bool
	// countsRetentionLosses reports whether a message that the node's storage has removed is gone for the broker group.
	countsRetentionLosses() bool
	// lacksLogUpTo reports whether the node lacks a part of its epoch's log before this offset.
	lacksLogUpTo(end int64) bool

	// deferLiteUpdates removes from a storage's update the lite topics that must wait for an expiry.
	deferLiteUpdates(ends storageclient.BoundsByTopic)

	// commit commits offsets. With wait, they are saved when it returns.
	commit(ctx context.Context, cs []table.Commit, wait bool) error
	// holdOffsets comes before the commit that passes the original of a retry or a dead letter; see holds.go.
	holdOffsets(ctx context.Context, retry storedRetry) error
	// stampSnapshot gives the next snapshot its version and its time, and says whether it is the last state.
	stampSnapshot(next, previous *snapshot.Snapshot)

	// adjustGroupStart returns where a group without offsets starts, or why it cannot start at this node.
	adjustGroupStart(ctx context.Context, group, topic string, asked groupStart) (groupStart, error)
	// newGroupNeedsMaster reports whether a new group's start may depend on settings that the node lacks. By the node's
	// own table the group would begin at starts, in queues that begin at firsts.
	newGroupNeedsMaster(group string, firsts, starts map[int32]int64) bool
	// maxSafeStartOffset returns the highest offset at which a group without offsets can start in a queue, and not skip
	// what it would get by a start that another node has given it.
	maxSafeStartOffset(ctx context.Context, q groupQueue) (int64, error)
	// saveStartOffsets saves the first offsets of a group.
	saveStartOffsets(ctx context.Context, cs []table.Commit) error
	// prepareRetryOrDLQ says how a member stores a retry or a dead letter in a topic, or why it cannot.
	prepareRetryOrDLQ(ctx context.Context, topic string) (*configsyncv1.PrepareCopyResponse, error)

	// prepareClassicRead makes the changes that come before a classic consumer reads or commits in a queue. A query has
	// no position report.
	prepareClassicRead(ctx context.Context, q groupQueue, report *configsyncv1.PositionClaim) error
	// lastResetRecord returns the record of a group's last reset, which has this number, or nil if it is missing.
	lastResetRecord(ctx context.Context, q groupQueue, resets uint32) *position.ResetRecord
	// hasSilentPeers reports whether a leader has yet to see the snapshot of a peer.
	hasSilentPeers() bool
	// actingMasterFacts returns where a queue and the log end at an acting master. A leader returns nil.
	actingMasterFacts(ctx context.Context, q groupQueue) (*position.ActingMaster, error)
}

// ErrOtherSession refuses the commits of classic consumers whose positions another coordinator has checked.
var ErrOtherSession = errdefs.New(errdefs.Aborted, "COORDINATOR_CHANGED",
	"another coordinator has checked the positions").WithRemedy("have them checked again by QueryPosition")

// requireLeader returns the leader, or why there is none. The calls that an acting master does not serve begin with it.
func (c *Coordinator) requireLeader() (*leader, error) {
	_, over, err := c.opts.Role.LeadingEpoch()
	switch ld, leads := c.currentSessionOwner().(*leader); {
	case c.opts.Storage == nil:
		return nil, errNoStorage
	case err != nil:
		return nil, err
	case !leads || ld.epochEnded != over || ld.saver.finalBegun.Load():
		return nil, errStartingOrStopping
	default:
		return ld, nil
	}
}

// servingSession returns the session of the leader, or an acting master's session if the caller has chosen this node as
// one. The calls that both serve begin with it. The first such call makes a slave without a master act as one.
func (c *Coordinator) servingSession(ctx context.Context) (*session, error) {
	ld, err := c.requireLeader()
	if err == nil {
		return ld.session, nil
	}
	if len(metadata.ValueFromIncomingContext(ctx, grpcx.StandInHeader)) == 0 {
		return nil, err
	}
	if am, isActing := c.currentSessionOwner().(*actingMaster); isActing && !am.saver.finalBegun.Load() {
		return am.session, nil
	}
	if c.ActingMasterStatus() == nil || isBackgroundCall(ctx) {
		return nil, err
	}
	c.askedToActAt.CompareAndSwap(nil, new(time.Now()))
	c.actAsMasterWakeup.Send()
	return nil, errStartingOrStopping
}

// isBackgroundCall reports whether no consumer waits for a call.
func isBackgroundCall(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, consume.IdleHeader)) > 0
}

// currentSessionOwner returns who runs the session, or nil while the node neither leads nor acts as master.
func (c *Coordinator) currentSessionOwner() sessionOwner {
	if s := c.session.Load(); s != nil {
		return s.owner
	}
	return nil
}

// CheckSession returns an error unless the session with this id serves. isActing says that it is an acting master's.
func (c *Coordinator) CheckSession(id uint64) (isActing bool, _ error) {
	s := c.session.Load()
	if s == nil || s.identity.GetSession() != id {
		return false, ErrOtherSession
	}
	if syncx.IsClosed(s.epochEnded) {
		return false, ErrOtherSession
	}
	_, isActing = s.owner.(*actingMaster)
	return isActing, nil
}
