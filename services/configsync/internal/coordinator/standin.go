package coordinator

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/timestamppb"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/services/configsync/internal/table"
	"github.com/tandemlog/tandem/services/configsync/internal/table/entry"
)

// A slave that has lost its master stands in for the coordinator, from the first call of a consumer on. It may repeat
// messages and never skips one, so it needs no election. Its commits stay ahead in its own table until a master adopts
// them, and the next coordinator goes on from its snapshot. It gives no lock, no ordered message and no copy.

const (
	// standInAfter is how long a node has had no master before it stands in; standInElecting, where its group elects
	// one.
	standInAfter, standInElecting = 3 * time.Second, 8 * time.Second
	// standInCheck is how often a stand-in looks whether it still is one.
	standInCheck = 50 * time.Millisecond
)

// ErrOtherSession refuses the commits of pullers whose positions another coordinator has checked.
var ErrOtherSession = errdefs.New(errdefs.Aborted, "COORDINATOR_CHANGED",
	"another coordinator has checked the positions").WithRemedy("have them checked again by QueryPosition")

var errUnknownGroup = errdefs.New(errdefs.Unavailable, "GROUP_WAITS_FOR_MASTER",
	"the broker group has no master, and this slave does not know the consumer group, which may be newer than its tables").
	WithRemedy("start the master, or promote a slave")

// standInBeginning adapts the start of a group without offsets. The master may have started the group after the last
// snapshot that this slave has got, so the group gets all that was stored since then. A slave that has not seen the
// master since its own start may also lack the group's settings, and does not guess them.
func (s *session) standInBeginning(group string, from beginning) (beginning, error) {
	needsSettings := from.position == 0 && from.chosen == nil
	if needsSettings && s.o.MasterLost().IsZero() && s.o.Tables.Snapshot(entry.Groups).Group(group) == nil {
		return from, errUnknownGroup.With("group", group)
	}
	since := s.file.latest().version
	if from.since != nil {
		since = min(since, *from.since)
	}
	from.since = &since
	return from, nil
}

func (s *session) standsIn() bool { return s.dismiss != nil }

// StandIn describes this node if it stands in, or would at the call of a consumer. Otherwise it returns nil.
func (c *Coordinator) StandIn() *configsyncv1.StandIn {
	since := c.slaveSince.Load()
	if since == nil || c.o.Storage == nil {
		return nil
	}
	role, wait := c.o.StorageRole(), standInAfter
	if role.Failover {
		wait = standInElecting
	}
	// The offsets of another epoch may count messages that this log lacks, or has in another order.
	epoch := role.Log.Last().Epoch
	if role.Master || epoch == 0 || c.o.Tables.Snapshot(entry.ConsumerOffsets).Version().State != epoch ||
		min(time.Since(*since), time.Since(c.o.MasterLost())) < wait {
		return nil
	}
	for _, k := range [...]entry.Kind{entry.Topics, entry.Groups, entry.ConsumerOffsets} {
		if c.o.Tables.CheckComplete(k) != nil {
			return nil
		}
	}
	st := &configsyncv1.StandIn{
		NodeId: c.o.NodeID, Epoch: epoch, ReadableOffset: role.Readable, Linked: role.Upstream != "",
	}
	if s := c.session.Load(); s != nil && s.standsIn() {
		st.Since = timestamppb.New(s.began)
	}
	return st
}

// serving is leading for the calls that a stand-in takes too, from a caller that knows of stand-ins.
func (c *Coordinator) serving(ctx context.Context) (*session, error) {
	s, err := c.leading()
	if err == nil || len(metadata.ValueFromIncomingContext(ctx, grpcx.StandInHeader)) == 0 {
		return s, err
	}
	if s := c.session.Load(); s != nil && s.standsIn() && !s.closed.Load() {
		return s, nil
	}
	if c.StandIn() == nil {
		return nil, err
	}
	select {
	case c.called <- struct{}{}:
	default:
	}
	return nil, errChanging
}

// standIn serves until there is a master or ctx ends. An error is a failure of the disk.
func (c *Coordinator) standIn(ctx context.Context) error {
	st := c.StandIn()
	if st == nil {
		return nil
	}
	var children sync.WaitGroup
	defer children.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s := newSession(c, st.GetEpoch(), ctx.Done(), ctx.Done())
	s.dismiss, s.identity.StandIn = cancel, &c.o.NodeID
	children.Go(func() {
		for backoff.Sleep(ctx, standInCheck) && c.StandIn().GetEpoch() == s.epoch {
		}
		cancel()
	})
	if err := s.restore(ctx); err != nil {
		c.o.Log.Warn("this slave cannot serve consumers yet", slog.Any("error", err))
		return nil
	}
	c.o.Log.Warn("serves consumers in place of a master; ordered queues, retries and delayed messages wait for one")
	defer c.o.Log.Info("no longer serves consumers in place of a master")
	children.Go(func() { s.watch(ctx) })
	return s.run(ctx)
}

// Session returns nil if the coordinator with this number serves, and whether it stands in.
func (c *Coordinator) Session(id uint64) (standsIn bool, _ error) {
	s := c.session.Load()
	if s == nil || s.identity.GetSession() != id {
		return false, ErrOtherSession
	}
	select {
	case <-s.over:
		return false, ErrOtherSession
	default:
		return s.standsIn(), nil
	}
}

// CommitAhead saves valid commits at the stand-in with this number.
func (c *Coordinator) CommitAhead(ctx context.Context, id uint64, cs []table.Commit) error {
	if s := c.session.Load(); s != nil && s.identity.GetSession() == id {
		return s.commit(ctx, cs, true)
	}
	return ErrOtherSession
}
