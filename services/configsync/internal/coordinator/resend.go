package coordinator

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"math"
	"slices"
	"strings"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/receipt"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/api"
	"github.com/tandemlog/tandem/services/configsync/internal/table/entry"
)

const (
	maxResends     = 256
	maxResendBytes = 4 << 20 // the last message may add to it

	// Only the dead letters of sharing members have this property and rocketmq.PropertyDeadTopic.
	propertyDeadID = rocketmq.PropertyDeadID

	resent       = configsyncv1.ResendOutcome_RESEND_OUTCOME_SENT
	resentBefore = configsyncv1.ResendOutcome_RESEND_OUTCOME_SENT_BEFORE
	notResent    = configsyncv1.ResendOutcome_RESEND_OUTCOME_REFUSED
)

var errNoRetryTopic = errdefs.New(errdefs.FailedPrecondition, "NO_RETRY_TOPIC", "the group reads no retry topic").
	WithRemedy("start a push or simple consumer of the group and resend then, or take the messages " +
		"with `tandemctl dlq export`")

// resend is one dead letter of a call.
type resend struct {
	*configsyncv1.ResendResult
	offset int64
	copy   *storagev1.Message // nil: there is nothing to send
	levels int32              // how many queues the retry topic needs for the priorities; 0: the copy has no priority
}

func (r *resend) refuse(format string, args ...any) {
	r.Outcome, r.Topic, r.Reason, r.copy = notResent, "", fmt.Sprintf(format, args...), nil
}

// ResendDeadLetters implements CoordinatorService.
func (c *Coordinator) ResendDeadLetters(
	ctx context.Context, req *configsyncv1.ResendDeadLettersRequest,
) (*configsyncv1.ResendDeadLettersResponse, error) {
	ld, err := c.leading()
	err = cmp.Or(err, entry.ValidateGroupName(req.GetGroup()), api.Within("queue_id", req.GetQueueId(), 0, entry.MaxQueues-1),
		api.Within("queue_offsets", len(req.GetQueueOffsets()), 1, maxResends))
	least := int64(0)
	for _, offset := range req.GetQueueOffsets() {
		err, least = cmp.Or(err, api.Within("queue_offsets", offset, least, math.MaxInt64-1)), offset+1
	}
	if err != nil {
		return nil, err
	}
	var all []*resend
	err = ld.resent.lock.Do(ctx, func() (err error) {
		if all, err = ld.planResends(ctx, req); err != nil || req.GetDryRun() {
			return err
		}
		// A caller that gives up does not end the work, so that only a crash leaves a begin without its end.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), copyTime)
		defer cancel()
		return ld.putResends(ctx, req, all)
	})
	resp := &configsyncv1.ResendDeadLettersResponse{}
	for _, r := range all {
		resp.Results = append(resp.Results, r.ResendResult)
	}
	return resp, err
}

// planResends reads the first dead letters of a request, and makes their copies.
func (ld *leader) planResends(
	ctx context.Context, req *configsyncv1.ResendDeadLettersRequest,
) (all []*resend, _ error) {
	if err := ld.readResends(ctx, req.GetGroup()); err != nil {
		return nil, err
	}
	topic, _ := deadLetterTopic(req.GetGroup())
	readers, bytes, deleted := ld.retryReaders(req.GetGroup()), 0, ld.deletedUpTo(topic, req.GetQueueId())
	for _, offset := range req.GetQueueOffsets() {
		if bytes >= maxResendBytes {
			break
		}
		r := &resend{ResendResult: &configsyncv1.ResendResult{Outcome: resent}, offset: offset}
		all = append(all, r)
		if ld.passOver(req, r) {
			continue
		}
		resp, err := ld.o.Storage.Get(ctx, &storagev1.GetRequest{
			Topic: topic, QueueId: req.GetQueueId(), QueueOffset: offset, MaxMessages: 1,
		})
		switch found := resp.GetMessages(); {
		case errdefs.ClassOf(err) == errdefs.DataLoss:
			r.refuse("its record is damaged: %v", err)
		case err != nil:
			return nil, err
		case len(found) == 0 || found[0].GetQueueOffset() != offset || offset < deleted:
			r.refuse("the topic %s no longer has it", topic)
		default:
			bytes += int(found[0].GetSize())
			if err := readers.plan(authz.From(ctx), r, found[0], req.GetQueueId()); err != nil {
				return nil, err
			}
		}
	}
	return all, nil
}

// passOver reports whether a dead letter is left out as it was resent before.
func (ld *leader) passOver(req *configsyncv1.ResendDeadLettersRequest, r *resend) bool {
	if req.GetAgain() || !ld.resent.sent[deadQueue{req.GetGroup(), req.GetQueueId()}].has(r.offset) {
		return false
	}
	r.Outcome, r.Topic, r.copy = resentBefore, "", nil
	return true
}

// putResends stores the copies in order. Slaves confirm only the end, and with it all that the log has before it.
func (ld *leader) putResends(ctx context.Context, req *configsyncv1.ResendDeadLettersRequest, all []*resend) error {
	note := &resendNote{ID: rand.Text(), Group: req.GetGroup(), Queue: req.GetQueueId(), Begin: map[string]int64{}}
	if !slices.ContainsFunc(all, func(r *resend) bool { return r.copy != nil }) {
		return nil
	}
	acks, err := ld.copyAcks(ctx, true)
	if err != nil {
		return err
	}
	for _, r := range all {
		if err := ld.prepareResend(ctx, note, r); err != nil {
			return err
		}
	}
	if err := ld.beginResend(ctx, note, acks); err != nil {
		return err
	}
	note.Begin = nil
	for _, r := range all {
		if r.copy == nil || ld.passOver(req, r) {
			continue
		}
		switch err := ld.put(ctx, r.copy, 0); {
		case errdefs.ClassOf(err) == errdefs.InvalidArgument:
			r.refuse("the storage does not take its copy: %v", err)
		case err != nil:
			return err
		default:
			note.Sent = note.Sent.add(r.offset, r.offset+1)
		}
	}
	if err := ld.putNote(ctx, note, acks); err != nil {
		return err
	}
	ld.resent.apply(note)
	return nil
}

// prepareResend makes the queue of a copy ready, and enters its end in the begin.
func (ld *leader) prepareResend(ctx context.Context, note *resendNote, r *resend) error {
	topic, queue := r.GetTopic(), r.copy.GetQueueId()
	if _, prepared := note.Begin[beginKey(topic, queue)]; prepared || r.copy == nil {
		return nil
	}
	ends, err := ld.o.Storage.List(ctx, topic, 0)
	if err != nil {
		return unreachable(err)
	}
	if r.levels > 0 {
		if err := ld.ensureQueues(ctx, topic, r.levels); err != nil {
			return err
		}
	}
	note.Begin[beginKey(topic, queue)] = ends.Max(topic, queue)
	return ld.prepareTarget(ctx, note.Group, topic)
}

// retryReaders is what the coordinator knows of the consumers of a group.
type retryReaders struct {
	s       *session
	group   string
	offsets map[string]bool // the topics in which it has an offset
	topics  []string        // these topics without the retry topics
	classic bool            // it reads %RETRY%group
	sharing bool            // it reads %RETRY%group_topic
	refusal string          // why it reads neither
	remedy  string          // for the refusal; empty: the usual one
}

// retryReaders goes by the members, and without any by those that were last there. If that is the wrong kind,
// the copies follow the group like any retries (leftovers.go).
func (ld *leader) retryReaders(name string) *retryReaders {
	r := &retryReaders{s: ld.session, group: name, offsets: map[string]bool{}}
	for key, offsets := range ld.o.Tables.AllOffsets("") {
		if topic, group, _ := entry.SplitOffsetKey(key); group == name && offsets.Any() {
			r.offsets[topic] = true
			if !strings.HasPrefix(topic, "%") && !rocketmq.IsInternalTopic(topic) {
				r.topics = append(r.topics, topic)
			}
		}
	}
	var members bool
	var shared int64 // when a sharing member has last called
	ld.withGroup(name, func(g *group) {
		members = len(g.members) > 0
		for _, sub := range g.topics {
			shared = max(shared, sub.used)
		}
	})
	switch pullers, pushed := ld.pullers.Kinds(name); {
	case ld.liteParentOf(name) != "" && len(r.topics) == 0:
		r.refusal = "its members read lite topics, and a copy in a lite topic would reach other groups too"
		r.remedy = "take the messages with `tandemctl dlq export` and send them with `tandemctl put --lite-topic`, " +
			"or read a lite topic again with `tandemctl offset reset --lite-topic`"
	case pullers && (!members || ld.pullers.AreServed(name)):
		r.classic = pushed
		if !pushed {
			r.refusal = "its classic consumers are pull or broadcasting consumers"
		}
	case members || shared > ld.committers.last(name):
		r.sharing = true
	case r.offsets[rocketmq.RetryPrefix+name]:
		r.classic = true
	case ld.committers.last(name) > 0:
		r.refusal = "its consumers commit offsets by themselves"
	}
	return r
}

// plan makes the copy of a dead letter, or refuses it. An error is one for all dead letters of the group.
func (rs *retryReaders) plan(who *authz.Caller, r *resend, m *storagev1.StoredMessage, queue int32) error {
	props := m.GetMessage().GetProperties()
	origin := cmp.Or(props[rocketmq.PropertyDeadTopic], props[rocketmq.PropertyRetryTopic])
	if origin == "" && len(rs.topics) == 1 {
		origin = rs.topics[0]
	}
	if !rs.classic && !rs.sharing && (rs.refusal != "" || props[rocketmq.PropertyDeadTopic] == "") {
		return errNoRetryTopic.WithMsg("the group %s reads no retry topic: %s", rs.group,
			cmp.Or(rs.refusal, "it has no members, and none that it had is known to read one")).
			WithRemedy("%s", cmp.Or(rs.remedy, errNoRetryTopic.Remedy))
	}
	r.Topic = receipt.Retry.Topic(rs.group, origin)
	if rs.classic {
		r.Topic = rocketmq.RetryPrefix + rs.group
	}
	switch other := rs.otherReader(origin); {
	case entry.ValidateTopicName(origin) != nil:
		r.refuse("it does not name the topic that it is from")
	case !who.May(authz.See, rights.Topic(origin)):
		r.refuse("it is from a topic on which the account has no right")
	case !rs.classic && !rs.offsets[origin]:
		r.refuse("it is from the topic %s, which the group does not read", origin)
	case len(r.GetTopic()) > rocketmq.MaxRetryTopic:
		r.refuse("the name of its retry topic would have more than %d characters", rocketmq.MaxRetryTopic)
	case readQueues(rs.s.o.Tables.Snapshot(entry.Topics).Topic(r.GetTopic())) == 0:
		r.refuse("the topic %s may not be read", r.GetTopic())
	case other != "" && !who.May(authz.See, rights.Group(other)):
		r.refuse("another group reads %s too, and would get it", r.GetTopic())
	case other != "":
		r.refuse("the group %s reads %s too, and would get it", other, r.GetTopic())
	default:
		r.copy = (&leftover{origin: origin, first: true, target: func(string) string { return r.GetTopic() }}).copyOf(m, 0)
		for _, name := range [...]string{
			rocketmq.PropertyDeadTopic, propertyDeadID, "RECONSUME_TIME", "MAX_RECONSUME_TIMES",
		} {
			delete(r.copy.GetProperties(), name)
		}
		r.copy.Properties[rocketmq.PropertyResent] = fmt.Sprintf(resentMark, queue, r.offset)
		rs.keepPriority(r, origin)
	}
	return nil
}

// keepPriority gives a copy the queue of its priority, as a retry has. Classic consumers know no priorities.
func (rs *retryReaders) keepPriority(r *resend, origin string) {
	t := rs.s.o.Tables.Snapshot(entry.Topics).Topic(origin)
	priority, ok := rocketmq.ParsePriority(r.copy.GetProperties()[rocketmq.PropertyPriority])
	if ok && !rs.classic && hasPriorities(t) {
		r.levels, r.copy.QueueId = t.ReadQueues, new(rocketmq.PriorityQueue(priority, min(t.ReadQueues, t.WriteQueues)))
	}
}

// otherReader returns a group that would get a retry of a topic too: the pullers of a_b have the same retry topic as
// the sharing members of a in topic b.
func (rs *retryReaders) otherReader(origin string) string {
	other, topic := rs.group+"_"+origin, receipt.Retry.Topic(rs.group, origin)
	if rs.classic {
		var fits bool
		if other, fits = strings.CutSuffix(rs.group, "_"+origin); !fits {
			return ""
		}
		topic = origin
	}
	if !rs.s.o.Tables.Snapshot(entry.ConsumerOffsets).Offsets(topic, other).Any() {
		return ""
	}
	return other
}
