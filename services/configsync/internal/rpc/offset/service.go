package offset

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"sync/atomic"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/groupmeta"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/replica"
	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/registry"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

// Role says what this node may do.
type Role interface {
	// BeginWrite returns nil when the node takes changes; until EndWrite its epoch does not end.
	BeginWrite() error
	EndWrite()
	// LeadingEpoch returns the same error as BeginWrite unless the node leads.
	LeadingEpoch() (int64, <-chan struct{}, error)
	// CheckReadable returns nil when what the node has may be shown.
	CheckReadable(ctx context.Context) error
}

// ConsumerOffsets are the offsets of consumer groups.
type ConsumerOffsets interface {
	// CommitOffsets takes commits, or none if one is older than a reset; with wait they are saved when it returns, and
	// otherwise within seconds.
	CommitOffsets(ctx context.Context, cs []table.Commit, wait bool) (registry.CommitCounts, error)
	// Offset, Offsets and AllOffsets include buffered commits. AllOffsets is sorted by topic@group and begins at a key.
	Offset(topic, group string, queue int32) (entry.QueueOffset, bool)
	Offsets(topic, group string) []entry.QueueOffset
	AllOffsets(from string) iter.Seq2[string, *entry.Offsets]
	// ResetOffsets saves all resets or none.
	ResetOffsets(ctx context.Context, rs []table.Reset) (uint32, error)
}

// Tables are the topics, and the offsets of delay levels.
type Tables interface {
	Snapshot(k entry.Kind) *table.Table
	// ServeQueues sets how many queues of a topic consumers read, unless the topic has changed since it was seen.
	ServeQueues(ctx context.Context, seen *entry.TopicConfig, queues int32) error
	// CommitDelayOffsets and ResetDelayOffsets save all offsets or none.
	CommitDelayOffsets(ctx context.Context, offsets map[int32]int64) (lower int, err error)
	ResetDelayOffsets(ctx context.Context, offsets map[int32]int64) (uint32, error)
}

// StorageQueues gives access to the queues of the node's storage.
type StorageQueues interface {
	// CheckNotBeyondEnd refuses an offset after the queue's end.
	CheckNotBeyondEnd(ctx context.Context, topic string, queue int32, offset int64) error
	RecentQueueBounds(ctx context.Context, topic string, queue int32) storageclient.Bounds
	PrefetchBounds(ctx context.Context, topics []string)
	LogState(ctx context.Context) (storageclient.LogState, error)
	ListBounds(ctx context.Context, topic string, below int64) (storageclient.BoundsByTopic, error)
	ListBoundsOfTopics(ctx context.Context, topics []string) (storageclient.BoundsByTopic, error)
	LiteTopics(ctx context.Context, parent, name string) (map[string]storageclient.LiteTopic, error)
	OffsetAtTime(ctx context.Context, topic string, queue int32, storeTime int64) (int64, error)
	StoreTimes(ctx context.Context, positions []storageclient.QueuePosition) ([]int64, error)
	WaitingRetriesByGroup(ctx context.Context, group string) (map[string]*storagev1.GroupRetries, error)
}

// Coordinator is the coordinator of groups that share queues.
type Coordinator interface {
	// ObserveSelfCommit records a consumer that commits offsets by itself.
	ObserveSelfCommit(group string)
	// CheckSelfCommit refuses a commit that would finish messages for the group's sharing members.
	CheckSelfCommit(c table.Commit) error
	// LogVersion names the log since its last truncation. SharedQueueEnd returns an offset below which a queue has the
	// same messages as in an earlier log version.
	LogVersion() (uint64, error)
	SharedQueueEnd(ctx context.Context, version uint64, topic string, queue int32) (int64, error)
	// ApplyAndReplicateReset fails if too few peers have saved a reset. Otherwise it returns those that lack it.
	ApplyAndReplicateReset(ctx context.Context, r table.Reset, resetEpoch uint32) ([]string, error)
	// ApplyReset lets the consumers of a group follow a reset.
	ApplyReset(group string, resetEpoch uint32)
	// CheckSession returns an error unless the coordinator with this number serves. CommitAsActingMaster commits at an
	// acting master.
	CheckSession(id uint64) (isActingMaster bool, _ error)
	CommitAsActingMaster(ctx context.Context, id uint64, cs []table.Commit) error
	// WithExpiriesPaused calls f while the offsets of no lite topic expire. The caller has not called BeginWrite.
	WithExpiriesPaused(ctx context.Context, f func() error) error
	// LagAndLoss returns the messages that a group has left in a queue, and those that retention has taken from it.
	LagAndLoss(group, topic string, at entry.QueueOffset, b storageclient.Bounds) (lag, removed int64)
	// CountLossBeforeCommit saves the count of the removed messages that a commit is about to pass over.
	CountLossBeforeCommit(ctx context.Context, group, topic string, at entry.QueueOffset, b storageclient.Bounds)
	// GroupActivity says when a group was last used. It returns false unless the node's coordinator leads.
	GroupActivity(group string) (groupmeta.Activity, bool)
	// IsTopicUnsubscribed reports whether a group has members, and none of them subscribes to a topic.
	IsTopicUnsubscribed(group, topic string) bool
	// ClassicTopicsByGroup returns the topics that classic members subscribe to, for each group that does not
	// broadcast.
	ClassicTopicsByGroup() map[string][]string
	// BroadcastTopicsByGroup does the same for the groups that broadcast, and BroadcastLag returns how many messages of
	// a queue the slowest of such a group's consumers lacks.
	BroadcastTopicsByGroup() map[string][]string
	BroadcastLag(group, topic string, queue int32, b storageclient.Bounds) int64
	// LiteSubscriptions returns the lite topics of a parent that the members of a group have subscribed to.
	LiteSubscriptions(group, parent string) []string
	// LiteTopicsInUse returns the lite topics of a parent in which a group may have progress that no offset shows yet.
	LiteTopicsInUse(group, parent string) map[string]bool
	// DescribeLite adds to each of these lite topics its subscribers in a group, and what is in flight there.
	DescribeLite(group, parent string, topics []*configsyncv1.LiteTopicLag)
	// DropIdleSubscriptions drops what the coordinator knows of a group's progress.
	DropIdleSubscriptions(ctx context.Context, group string) error
	// OnOffsetsRemoved makes the coordinator forget the queues whose offsets these resets have removed.
	OnOffsetsRemoved(resets []table.Reset)
	// GroupCounters returns a group's members, and the retries and filtered messages of those that share queues.
	GroupCounters(group string) (members, retries, filtered int64)
	DeadLetterQueues(ctx context.Context, ends *storageclient.BoundsCache) ([]*configsyncv1.DeadLetterQueue, error)
}

// Deletions say what calls have deleted, see package deletion.
type Deletions interface {
	EndsAtDeletion(topic string) []entry.QueueOffset
	IsGroupDeleted(group string) bool
	AreOffsetsOfDeletedTopic(topic string, offsets *entry.Offsets) bool
	DeleteRetryTopics(ctx context.Context, group string) error
	OffsetRemovals(ctx context.Context, group string) ([]table.Reset, error)
	ClearGroupMarker(ctx context.Context, group string) error
}

// Service implements OffsetService.
type Service struct {
	configsyncv1.UnimplementedOffsetServiceServer

	// Coordinator is set before a service with queues is used.
	Coordinator Coordinator
	// Confirmer confirms an operator's changes. It may be nil.
	Confirmer *replica.Confirmer

	offsets        ConsumerOffsets
	tables         Tables
	deletions      Deletions
	role           Role
	queues         StorageQueues // nil without a storage
	storeTimeCache storeTimeCache
	liteLagCache   liteLagCache
	liteGroupIndex atomic.Pointer[liteGroupIndex]
}

// New makes the service; queues may be nil: then no offset is beyond an end, and Reset takes only offsets.
func New(t ConsumerOffsets, d Tables, deletions Deletions, r Role, q StorageQueues) *Service {
	return &Service{
		offsets: t, tables: d, deletions: deletions, role: r, queues: q,
		liteLagCache: liteLagCache{lock: syncx.NewLock(), byParent: map[string]*parentTopicLag{}},
	}
}

// maxBatch bounds the offsets of a request.
const maxBatch = 1024

// errWasReset refuses the commit of a consumer that does not know of a reset.
var errWasReset = errdefs.New(errdefs.FailedPrecondition, "OFFSET_WAS_RESET", "the offset was reset after the consumer read it").
	WithRemedy("query it and continue from there")

// Commit implements OffsetService.
func (s *Service) Commit(ctx context.Context, req *configsyncv1.CommitRequest) (*configsyncv1.CommitResponse, error) {
	return withExpiryPaused(ctx, s, isLiteOffset(req.GetOffset()), (*Service).commitOne, req)
}

func (s *Service) commitOne(
	ctx context.Context, req *configsyncv1.CommitRequest,
) (*configsyncv1.CommitResponse, error) {
	offsets := [...]*configsyncv1.ConsumerOffset{req.GetOffset()}
	cs, err := s.prepareCommits(ctx, offsets[:], "offset", false)
	if err != nil {
		return nil, err
	}
	if err := s.role.BeginWrite(); err != nil {
		return nil, err
	}
	defer s.role.EndWrite()
	held, err := s.applyCommits(ctx, cs, req.GetDurable(), "offset")
	if err != nil {
		return nil, err
	}
	return &configsyncv1.CommitResponse{Offset: held[0]}, nil
}

// CommitBatch implements OffsetService.
func (s *Service) CommitBatch(ctx context.Context, req *configsyncv1.CommitBatchRequest) (*configsyncv1.CommitBatchResponse, error) {
	if n := len(req.GetOffsets()); n == 0 || n > maxBatch {
		return nil, errdefs.Invalid("offsets", "%d offsets, not 1 to %d", n, maxBatch)
	}
	switch isActingMaster, err := s.checkCoordinatorSession(req.GetSession()); {
	case err != nil:
		return nil, err
	case isActingMaster && !req.GetLower():
		return s.commitAsActingMaster(ctx, req)
	}
	return withExpiryPaused(ctx, s, slices.ContainsFunc(req.GetOffsets(), isLiteOffset), (*Service).commitBatch, req)
}

// prepareCommits checks the offsets of a request, and returns them as commits. field names them in an error.
func (s *Service) prepareCommits(
	ctx context.Context, offsets []*configsyncv1.ConsumerOffset, field string, isClassic bool,
) ([]table.Commit, error) {
	if _, _, err := s.role.LeadingEpoch(); err != nil {
		return nil, err // A slave refuses before it asks the storage.
	}
	cs := make([]table.Commit, len(offsets))
	for i, o := range offsets {
		if i%prefetchedOffsets == 0 && len(offsets) > 1 && s.queues != nil {
			s.queues.PrefetchBounds(ctx, s.topicsOfAdvances(offsets[i:min(i+prefetchedOffsets, len(offsets))]))
		}
		var err error
		if cs[i], err = s.prepareCommit(ctx, o, isClassic); err != nil {
			return nil, withFieldPath(field, i, err)
		}
	}
	return cs, nil
}

// prefetchedOffsets is the number of offsets whose checks share one call to the storage.
const prefetchedOffsets = 512

// topicsOfAdvances returns the topics in which some offsets lie beyond the saved ones.
func (s *Service) topicsOfAdvances(offsets []*configsyncv1.ConsumerOffset) (topics []string) {
	for _, o := range offsets {
		if at, _ := s.offsets.Offset(o.GetTopic(), o.GetGroup(), o.GetQueueId()); max(at.Offset, 0) < o.GetOffset() {
			topics = append(topics, o.GetTopic())
		}
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}

// withFieldPath says in which field, and at which place of a list, an error is.
func withFieldPath(field string, i int, err error) error {
	if field == "offsets" {
		field = fmt.Sprintf("offsets[%d]", i)
	}
	e := errdefs.As(err)
	if e == nil || e.Field == "" {
		return err
	}
	return e.WithField(field + "." + e.Field)
}

// prepareCommit checks one offset. With isClassic, a proxy commits for one of RocketMQ's clients or tools. The
// coordinator keeps those apart from sharing members in its own way.
func (s *Service) prepareCommit(
	ctx context.Context, o *configsyncv1.ConsumerOffset, isClassic bool,
) (table.Commit, error) {
	c := commitOf(o)
	if err := c.Validate(); err != nil {
		return c, err
	}
	if s.queues != nil {
		s.Coordinator.ObserveSelfCommit(c.Group)
		if err := s.checkLogVersion(ctx, o); err != nil {
			return c, err
		}
		if err := s.queues.CheckNotBeyondEnd(ctx, c.Topic, c.QueueID, c.Offset); err != nil {
			return c, err
		}
		if !isClassic {
			if err := s.Coordinator.CheckSelfCommit(c); err != nil {
				return c, err
			}
		}
		// This commit may pass over messages that retention has removed, and then nothing else would show them.
		at, ok := s.offsets.Offset(c.Topic, c.Group, c.QueueID)
		if !ok {
			at = entry.QueueOffset{Queue: c.QueueID, Offset: entry.NoOffset}
		}
		if max(at.Offset, 0) < c.Offset {
			if b := s.queues.RecentQueueBounds(ctx, c.Topic, c.QueueID); at.Offset < b.Min {
				s.Coordinator.CountLossBeforeCommit(ctx, c.Group, c.Topic, at, b)
			}
		}
	}
	return c, s.deletions.ClearGroupMarker(ctx, c.Group)
}

// applyCommits takes checked commits and returns the offsets that hold then. The caller has called BeginWrite.
func (s *Service) applyCommits(ctx context.Context, cs []table.Commit, wait bool, field string) ([]int64, error) {
	if err := s.checkNoneBeforeReset(cs, field); err != nil {
		return nil, err
	}
	result, err := s.offsets.CommitOffsets(ctx, cs, wait)
	if err == nil && result.OlderThanReset > 0 { // a reset came in between
		err = s.checkNoneBeforeReset(cs, field)
	}
	if err != nil {
		return nil, err
	}
	held := make([]int64, len(cs))
	for i, c := range cs {
		q, _ := s.offsets.Offset(c.Topic, c.Group, c.QueueID)
		held[i] = q.Offset
	}
	return held, nil
}

// checkNoneBeforeReset refuses commits if one of them is older than a reset.
func (s *Service) checkNoneBeforeReset(cs []table.Commit, field string) error {
	for i, c := range cs {
		if err := s.checkNotBeforeReset(c); err != nil {
			return withFieldPath(field, i, err)
		}
	}
	return nil
}

// checkNotBeforeReset refuses a commit that is older than a reset.
func (s *Service) checkNotBeforeReset(c table.Commit) error {
	if !c.RefuseIfReset {
		return nil
	}
	if q, _ := s.offsets.Offset(c.Topic, c.Group, c.QueueID); q.ResetEpoch > c.ResetEpoch {
		return errWasReset.WithField("reset_epoch").With("reset_epoch", q.ResetEpoch).With("offset", q.Offset)
	}
	return nil
}

// Query implements OffsetService.
func (s *Service) Query(ctx context.Context, req *configsyncv1.QueryRequest) (*configsyncv1.QueryResponse, error) {
	if err := checkNames(req.GetGroup(), req.GetTopic(), req.QueueId); err != nil {
		return nil, err
	}
	if err := s.role.CheckReadable(ctx); err != nil {
		return nil, err
	}
	resp, version := &configsyncv1.QueryResponse{}, s.logVersion() // The version must not be newer than the offsets.
	offsets := s.offsets.Offsets(req.GetTopic(), req.GetGroup())
	for _, q := range offsets {
		if q.Offset != entry.NoOffset && (req.QueueId == nil || q.Queue == req.GetQueueId()) {
			resp.Offsets = append(resp.Offsets, &configsyncv1.QueryOffset{
				QueueId: q.Queue, Offset: q.Offset, ResetEpoch: q.ResetEpoch, LogVersion: version,
			})
		}
	}
	if !entry.NewOffsets(offsets...).HasAnyOffset() {
		for _, q := range s.deletions.EndsAtDeletion(req.GetTopic()) {
			resp.Starts = append(resp.Starts, &configsyncv1.QueryOffset{QueueId: q.Queue, Offset: q.Offset})
		}
	}
	return resp, nil
}

func checkNames(group, topic string, queue *int32) error {
	if err := cmp.Or(entry.ValidateGroupName(group), table.ValidateOffsetTopic(topic, group)); err != nil {
		return err
	}
	if queue != nil && *queue < 0 {
		return errdefs.Invalid("queue_id", "%d is negative", *queue)
	}
	return nil
}

// CommitDelay implements OffsetService.
func (s *Service) CommitDelay(ctx context.Context, req *configsyncv1.CommitDelayRequest) (*configsyncv1.CommitDelayResponse, error) {
	if _, _, err := s.role.LeadingEpoch(); err != nil {
		return nil, err
	}
	if n := len(req.GetOffsets()); n == 0 || n > maxBatch {
		return nil, errdefs.Invalid("offsets", "%d offsets, not 1 to %d", n, maxBatch)
	}
	offsets := map[int32]int64{}
	for i, o := range req.GetOffsets() {
		if err := s.checkDelayOffset(ctx, o.GetLevel(), o.GetOffset()); err != nil {
			return nil, withFieldPath("offsets", i, err)
		}
		if _, twice := offsets[o.GetLevel()]; twice {
			return nil, withFieldPath("offsets", i, errdefs.Invalid("level", "%d is listed twice", o.GetLevel()))
		}
		offsets[o.GetLevel()] = o.GetOffset()
	}
	if err := s.role.BeginWrite(); err != nil {
		return nil, err
	}
	defer s.role.EndWrite()
	if _, err := s.tables.CommitDelayOffsets(ctx, offsets); err != nil {
		return nil, err
	}
	resp := &configsyncv1.CommitDelayResponse{}
	t := s.tables.Snapshot(entry.DelayOffsets)
	for _, o := range req.GetOffsets() {
		d, _ := t.DelayOffset(o.GetLevel())
		resp.Offsets = append(resp.Offsets, d.Offset)
	}
	return resp, nil
}

func (s *Service) checkDelayOffset(ctx context.Context, level int32, offset int64) error {
	switch {
	case level < 1 || level > entry.MaxDelayLevel:
		return errdefs.Invalid("level", "%d is not within 1 and %d", level, entry.MaxDelayLevel)
	case offset < 0:
		return errdefs.Invalid("offset", "%d is negative", offset)
	case s.queues == nil:
		return nil
	}
	return s.queues.CheckNotBeyondEnd(ctx, rocketmq.TopicSchedule, level-1, offset)
}

// QueryDelay implements OffsetService.
func (s *Service) QueryDelay(
	ctx context.Context, _ *configsyncv1.QueryDelayRequest,
) (*configsyncv1.QueryDelayResponse, error) {
	if err := s.role.CheckReadable(ctx); err != nil {
		return nil, err
	}
	resp := &configsyncv1.QueryDelayResponse{}
	for e := range s.tables.Snapshot(entry.DelayOffsets).Ascend("") {
		level, _ := entry.ParseDelayKey(e.Key)
		if d, ok := e.Value.(*entry.DelayOffset); ok && d.Offset != entry.NoOffset {
			resp.Offsets = append(resp.Offsets, &configsyncv1.DelayOffset{Level: level, Offset: d.Offset, ResetEpoch: d.ResetEpoch})
		}
	}
	sortByDelayLevel(resp.GetOffsets())
	return resp, nil
}

// ResetDelay implements OffsetService.
func (s *Service) ResetDelay(ctx context.Context, req *configsyncv1.ResetDelayRequest) (*configsyncv1.ResetDelayResponse, error) {
	if _, _, err := s.role.LeadingEpoch(); err != nil {
		return nil, err
	}
	if err := s.checkDelayOffset(ctx, req.GetLevel(), req.GetOffset()); err != nil {
		return nil, err
	}
	resp := &configsyncv1.ResetDelayResponse{OldOffset: entry.NoOffset}
	err := s.Confirmer.SaveAndAwait(ctx, replica.DelayReset, func() error {
		if err := s.role.BeginWrite(); err != nil {
			return err
		}
		defer s.role.EndWrite()
		if d, ok := s.tables.Snapshot(entry.DelayOffsets).DelayOffset(req.GetLevel()); ok {
			resp.OldOffset = d.Offset
		}
		_, err := s.tables.ResetDelayOffsets(ctx, map[int32]int64{req.GetLevel(): req.GetOffset()})
		return err
	})
	if err != nil {
		return nil, err
	}
	return resp, nil
}
