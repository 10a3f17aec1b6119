package offset

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/rpc"
	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// ListLag implements OffsetService.
func (s *Service) ListLag(ctx context.Context, req *configsyncv1.ListLagRequest) (*configsyncv1.ListLagResponse, error) {
	if err := s.role.CheckReadable(ctx); err != nil {
		return nil, err
	}
	limit, err := rpc.EffectivePageSize(req.GetPageSize())
	if err != nil {
		return nil, err
	}
	limit = max(limit, int(req.GetPageSize())) // each page asks the storage for its queues, so large ones pay
	key, queue, err := parseLagToken(req.GetPageToken())
	if err != nil {
		return nil, err
	}
	who := authz.From(ctx)
	if err := checkLagRequest(who, req); err != nil {
		return nil, err
	}
	resp := &configsyncv1.ListLagResponse{}
	bytes := 0
	rows := s.newLagRowBuilder(req)
	rows.chooseGroups(int(req.GetMaxIdleGroups()))
	offsets := s.listedOffsets(who, req, rows, key)
	for listed, err := range rows.withLoadedBounds(ctx, offsets, min(limit, maxLoadedTopics)) {
		if err != nil {
			return nil, err
		}
		at, group := listed.key, listed.group
		lags, err := rows.build(ctx, listed.topic, group, listed.offsets)
		if err != nil {
			return nil, err
		}
		for _, l := range rows.withActivity(group, lags) {
			if at == key && l.GetQueueId() <= queue {
				continue
			}
			if n := len(resp.GetLags()); n == limit || bytes >= rpc.MaxPageBytes {
				last := resp.GetLags()[n-1]
				resp.NextPageToken = rpc.PageToken(strconv.Itoa(int(last.GetQueueId())) + " " + entry.OffsetKey(last.GetTopic(), last.GetGroup()))
				return resp, nil
			}
			bytes += proto.Size(l) + lagFraming
			resp.Lags = append(resp.Lags, l)
		}
	}
	return resp, nil
}

// topicOffsets are the offsets of a group in a topic, with their key in the table.
type topicOffsets struct {
	key, topic, group string
	offsets           *entry.Offsets
}

// listedOffsets returns the offsets that a request asks for and its caller may see, from a key on.
func (s *Service) listedOffsets(
	who *authz.Caller, req *configsyncv1.ListLagRequest, rows *lagRowBuilder, from string,
) iter.Seq[topicOffsets] {
	added := rows.keysWithoutOffsets(req.GetGroup())
	return func(yield func(topicOffsets) bool) {
		for key, offsets := range s.offsetsWithRetryTopics(max(from, firstLagKey(req)), req.GetGroup(), added) {
			topic, group, _ := entry.SplitOffsetKey(key)
			if !strings.HasPrefix(topic, req.GetTopicPrefix()) {
				return
			}
			isListed := asksForGroup(req, group) && rows.isChosen(group) &&
				(req.GetLiteTopic() == "" || topic == req.GetTopicPrefix()) &&
				who.May(authz.See, rights.Group(group)) && who.SeesIn(group, topic)
			if isListed && !yield(topicOffsets{key, topic, group, offsets}) {
				return
			}
		}
	}
}

// maxLoadedTopics bounds the topics whose queues a list of lag fetches in one call.
const maxLoadedTopics = 512

// withLoadedBounds passes offsets on in batches, after one call to the storage for the queues of each batch.
func (r *lagRowBuilder) withLoadedBounds(
	ctx context.Context, all iter.Seq[topicOffsets], batchSize int,
) iter.Seq2[topicOffsets, error] {
	return func(yield func(topicOffsets, error) bool) {
		var batch []topicOffsets
		flush := func() bool {
			err := r.loadBounds(ctx, batch)
			isStopped := slices.ContainsFunc(batch, func(o topicOffsets) bool { return !yield(o, err) })
			batch = batch[:0]
			return !isStopped
		}
		for o := range all {
			if batch = append(batch, o); len(batch) == batchSize && !flush() {
				return
			}
		}
		flush()
	}
}

func (r *lagRowBuilder) loadBounds(ctx context.Context, batch []topicOffsets) error {
	if r.service.queues == nil || r.liteRows.onlyLiteTopic != "" {
		return nil
	}
	var topics []string
	for _, o := range batch {
		r.waitingRetries.retriesOf(ctx, o.topic, o.group) // They must be counted before the ends are read.
		topics = append(topics, o.topic)
	}
	return r.boundsCache.Load(ctx, slices.Compact(topics), r.service.queues.ListBoundsOfTopics)
}

func asksForGroup(req *configsyncv1.ListLagRequest, group string) bool {
	return group == cmp.Or(req.GetGroup(), group) &&
		group > req.GetAfterGroup() && group <= cmp.Or(req.GetLastGroup(), group)
}

// classicOffsetKeys returns the keys of the topics that running classic consumers subscribe to, if the request asks
// for fresh and uncommitted lag. Their groups are owed messages before their first commit. Other lists leave them out,
// as a group that is about to start at the end would show a lag for a moment.
func (s *Service) classicOffsetKeys(req *configsyncv1.ListLagRequest) map[string]bool {
	if !req.GetFresh() || !req.GetIncludeUncommitted() {
		return nil
	}
	keys := map[string]bool{}
	for group, topics := range s.Coordinator.ClassicTopicsByGroup() {
		for _, topic := range topics {
			if s.tables.Snapshot(entry.Topics).Topic(topic) != nil {
				keys[entry.OffsetKey(topic, group)] = true
			}
		}
	}
	return keys
}

// firstLagKey returns the key of the offsets at which a list begins.
func firstLagKey(req *configsyncv1.ListLagRequest) string {
	if req.GetStartTopic() == "" {
		return req.GetTopicPrefix()
	}
	return max(req.GetTopicPrefix(), entry.OffsetKey(req.GetStartTopic(), req.GetStartGroup()))
}

func checkLagRequest(who *authz.Caller, req *configsyncv1.ListLagRequest) error {
	who.Checks()
	if req.GetGroup() != "" {
		if err := who.Check(authz.See, rights.Group(req.GetGroup())); err != nil {
			return err
		}
	}
	if req.GetLiteTopic() == "" {
		return nil
	}
	if req.GetTopicPrefix() == "" {
		return errdefs.Invalid("topic_prefix", "is empty").WithRemedy("name the parent topic of lite_topic")
	}
	return rocketmq.CheckLiteTopic(req.GetLiteTopic())
}

// lagRowBuilder makes the rows of the lag. It serves one call or one scrape.
type lagRowBuilder struct {
	service           *Service
	boundsCache       *storageclient.BoundsCache
	waitingRetries    *waitingRetryCache
	liteRows          *liteRowBuilder
	backlogView       bool            // Only what consumers still have to read is listed.
	classicOffsetKeys map[string]bool // see classicOffsetKeys
	broadcastKeys     map[string]bool // see broadcastOffsetKeys
	chosenIdleGroups  map[string]bool // see chooseGroups; nil: all groups are chosen
}

func (s *Service) newLagRowBuilder(req *configsyncv1.ListLagRequest) *lagRowBuilder {
	return &lagRowBuilder{
		service: s, boundsCache: storageclient.NewBoundsCache(s.queues),
		waitingRetries: &waitingRetryCache{storage: s.queues, onlyGroup: req.GetGroup()},
		liteRows:       s.newLiteRowBuilder(req.GetLiteTopic(), req.GetFresh()), backlogView: req.GetIncludeUncommitted(),
		classicOffsetKeys: s.classicOffsetKeys(req), broadcastKeys: s.broadcastOffsetKeys(req),
	}
}

// keysWithoutOffsets returns the keys that get rows even if the table lacks them, for a group or for all.
func (r *lagRowBuilder) keysWithoutOffsets(group string) []string {
	keys := slices.AppendSeq(r.liteRows.offsetKeys(group), maps.Keys(r.classicOffsetKeys))
	return slices.AppendSeq(keys, maps.Keys(r.broadcastKeys))
}

// build returns the rows of a group that has these offsets in a topic.
func (r *lagRowBuilder) build(
	ctx context.Context, topic, group string, offsets *entry.Offsets,
) ([]*configsyncv1.Lag, error) {
	switch row, err := r.liteRows.rowFor(ctx, topic, group); {
	case row != nil:
		return []*configsyncv1.Lag{proto.CloneOf(row)}, nil // later calls may get the same row
	case err != nil || r.liteRows.onlyLiteTopic != "":
		return nil, err
	case len(r.broadcastKeys) > 0 && r.broadcastKeys[entry.OffsetKey(topic, group)]:
		return r.broadcastRows(ctx, topic, group)
	}
	waiting := r.waitingRetries.retriesOf(ctx, topic, group)
	bounds, err := r.boundsCache.ForTopic(ctx, topic)
	if err != nil {
		return nil, err
	}
	return r.queueLags(group, topic, offsets, bounds, waiting), nil
}

// lagFraming is what a Lag takes in a list beside its own bytes, at most.
const lagFraming = 4

func parseLagToken(token string) (key string, queue int32, err error) {
	raw, err := rpc.ParsePageToken(token)
	if err != nil || raw == "" {
		return "", -1, err
	}
	number, key, ok := strings.Cut(raw, " ")
	n, err := strconv.ParseInt(number, 10, 32)
	if err != nil || !ok {
		return "", 0, errdefs.Invalid("page_token", "is not a next_page_token of this list")
	}
	return key, int32(n), nil
}

// isGroupOrTopicDeleted reports whether the offsets are of a deleted group, or in a deleted topic.
func (s *Service) isGroupOrTopicDeleted(group, topic string, offsets *entry.Offsets) bool {
	return s.deletions.IsGroupDeleted(group) || s.deletions.AreOffsetsOfDeletedTopic(topic, offsets)
}

// queueLags compares the offsets of a group in a topic with the bounds of the topic's queues, nil where no storage
// knows them. A queue that the storage does not have yet is an empty one. With backlogView the list is what consumers
// have before them: it also has the queues without an offset, and lacks what is deleted and hidden queues that are of
// no concern. The retries that wait for the topic, which may be nil, count for its queue 0.
func (r *lagRowBuilder) queueLags(
	group, topic string, offsets *entry.Offsets, bounds map[int32]storageclient.Bounds,
	waiting *configsyncv1.WaitingRetries,
) (all []*configsyncv1.Lag) {
	s, backlogView := r.service, r.backlogView
	deleted, config := s.isGroupOrTopicDeleted(group, topic, offsets), s.tables.Snapshot(entry.Topics).Topic(topic)
	hasRetries := isClassicRetryTopic(topic, group) && (waiting != nil || len(bounds) > 0)
	needsNoOffset := hasRetries || !offsets.HasAnyOffset() && len(bounds) > 0 && r.classicOffsetKeys[entry.OffsetKey(topic, group)]
	if backlogView && (deleted || !offsets.HasAnyOffset() && !needsNoOffset) {
		return nil
	}
	if needsNoOffset {
		bounds = s.consumableBounds(topic, offsets, bounds)
	}
	unsubscribed := s.Coordinator.IsTopicUnsubscribed(group, topic)
	add := func(at entry.QueueOffset) {
		b := bounds[at.Queue]
		l := &configsyncv1.Lag{
			Group: group, Topic: topic, QueueId: at.Queue, Offset: at.Offset, MinOffset: b.Min, MaxOffset: b.Max,
			Hidden:       config != nil && (at.Queue >= config.ReadQueues || config.Perm&entry.PermRead == 0),
			Unsubscribed: unsubscribed, ResetEpoch: at.ResetEpoch,
		}
		if bounds == nil {
			l.MinOffset, l.MaxOffset, l.Lag = -1, -1, -1
		} else if !deleted {
			l.Lag, l.Removed = s.Coordinator.LagAndLoss(group, topic, at, b)
		}
		if at.Queue == 0 && waiting != nil && !deleted {
			l.Lag, l.Retries = l.GetLag()+waiting.GetMessages(), waiting
		}
		if l.GetLag() == 0 && l.GetRetries() == nil && !offsets.HasAnyOffset() {
			return
		}
		if !backlogView || config == nil || at.Queue < config.ReadQueues || l.GetLag() != 0 || l.GetRemoved() > 0 {
			all = append(all, l)
		}
	}
	for at := range offsets.All() {
		if _, stored := bounds[at.Queue]; at.Offset != entry.NoOffset || backlogView && stored {
			add(at)
		}
	}
	for id := range bounds {
		if _, known := offsets.Get(id); backlogView && !known {
			add(entry.QueueOffset{Queue: id, Offset: entry.NoOffset})
		}
	}
	slices.SortFunc(all, func(a, b *configsyncv1.Lag) int { return cmp.Compare(a.GetQueueId(), b.GetQueueId()) })
	return all
}
