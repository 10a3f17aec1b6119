package resend

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/limits"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

const (
	maxResends     = 256
	maxResendBytes = 4 << 20 // the last message may add to it

	// copyTimeout bounds the time in which a call stores its copies.
	copyTimeout = 10 * time.Second

	resent       = configsyncv1.ResendOutcome_RESEND_OUTCOME_SENT
	resentBefore = configsyncv1.ResendOutcome_RESEND_OUTCOME_SENT_BEFORE
	notResent    = configsyncv1.ResendOutcome_RESEND_OUTCOME_REFUSED
)

// deadLetter is one dead letter of a call.
type deadLetter struct {
	*configsyncv1.ResendResult
	offset         int64
	retryCopy      *storagev1.Message // nil: there is nothing to send
	priorityLevels int32              // how many queues the retry topic needs; 0: the copy has no priority
}

func (r *deadLetter) refuse(format string, args ...any) {
	r.Outcome, r.Topic, r.Reason, r.retryCopy = notResent, "", fmt.Sprintf(format, args...), nil
}

// Coordinator is the coordinator that leads.
type Coordinator interface {
	// Consumers says which retry topic a group reads.
	Consumers(group string) *Consumers
	// QueueEndAtDeletion returns the end that a queue had when its topic was last deleted.
	QueueEndAtDeletion(topic string, queue int32) int64
	// EnsureTopic creates a topic with one queue, unless the topic exists.
	EnsureTopic(ctx context.Context, topic string) error
	// PrepareQueue makes a group's retry topic ready for a copy, with at least the given number of queues. It returns the
	// present end of the copy's queue.
	PrepareQueue(ctx context.Context, group string, m *storagev1.Message, queues int32) (end int64, _ error)
	// RequiredAcks returns how many slaves must confirm a copy.
	RequiredAcks(ctx context.Context) (int32, error)
	// Put stores a message.
	Put(ctx context.Context, m *storagev1.Message, acks int32) error
	// CheckLeading returns an error once the coordinator's epoch has ended.
	CheckLeading() error
}

// resendCall carries out one call while it holds the lock of the journal.
type resendCall struct {
	journal     *Journal
	coordinator Coordinator
}

// Resend copies dead letters to the retry topic that their group reads. It may stop before the last offset of the
// request if the messages are large.
func (l *Journal) Resend(
	ctx context.Context, master Coordinator, req *configsyncv1.ResendDeadLettersRequest,
) (*configsyncv1.ResendDeadLettersResponse, error) {
	s := &resendCall{l, master}
	err := cmp.Or(entry.ValidateGroupName(req.GetGroup()),
		limits.CheckRange("queue_id", req.GetQueueId(), 0, entry.MaxQueues-1),
		limits.CheckRange("queue_offsets", len(req.GetQueueOffsets()), 1, maxResends))
	least := int64(0)
	for _, offset := range req.GetQueueOffsets() {
		err, least = cmp.Or(err, limits.CheckRange("queue_offsets", offset, least, math.MaxInt64-1)), offset+1
	}
	if err != nil {
		return nil, err
	}
	var all []*deadLetter
	err = l.lock.Do(ctx, func() (err error) {
		if all, err = s.planCopies(ctx, req); err != nil || req.GetDryRun() {
			return err
		}
		// A caller that gives up does not end the work, so that only a crash leaves a begin entry without its end.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), copyTimeout)
		defer cancel()
		return s.putCopies(ctx, req, all)
	})
	resp := &configsyncv1.ResendDeadLettersResponse{}
	for _, r := range all {
		resp.Results = append(resp.Results, r.ResendResult)
	}
	return resp, err
}

// planCopies reads the first dead letters of a request, and makes their copies.
func (s *resendCall) planCopies(
	ctx context.Context, req *configsyncv1.ResendDeadLettersRequest,
) (all []*deadLetter, _ error) {
	if err := s.journal.catchUp(ctx, req.GetGroup()); err != nil {
		return nil, err
	}
	topic := rocketmq.DeadLetterPrefix + req.GetGroup()
	readers, bytes, deleted := s.coordinator.Consumers(req.GetGroup()), 0, s.coordinator.QueueEndAtDeletion(topic, req.GetQueueId())
	for _, offset := range req.GetQueueOffsets() {
		if bytes >= maxResendBytes {
			break
		}
		r := &deadLetter{ResendResult: &configsyncv1.ResendResult{Outcome: resent}, offset: offset}
		all = append(all, r)
		if s.skipIfResent(req, r) {
			continue
		}
		resp, err := s.journal.storage.Get(ctx, &storagev1.GetRequest{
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
			if err := readers.planRetryCopy(authz.From(ctx), r, found[0], req.GetQueueId()); err != nil {
				return nil, err
			}
		}
	}
	return all, nil
}

// skipIfResent reports whether a dead letter is left out because it was resent before.
func (s *resendCall) skipIfResent(req *configsyncv1.ResendDeadLettersRequest, r *deadLetter) bool {
	if req.GetAgain() || !s.journal.resentOffsets[dlqKey{req.GetGroup(), req.GetQueueId()}].has(r.offset) {
		return false
	}
	r.Outcome, r.Topic, r.retryCopy = resentBefore, "", nil
	return true
}

// putCopies stores the copies in order. Slaves confirm only the journal entries, which covers all earlier messages.
func (s *resendCall) putCopies(
	ctx context.Context, req *configsyncv1.ResendDeadLettersRequest, all []*deadLetter,
) error {
	n := &journalEntry{
		CallID: rand.Text(), Group: req.GetGroup(), DLQQueueID: req.GetQueueId(), CopySearchStarts: map[string]int64{},
	}
	if !slices.ContainsFunc(all, func(r *deadLetter) bool { return r.retryCopy != nil }) {
		return nil
	}
	acks, err := s.coordinator.RequiredAcks(ctx)
	if err != nil {
		return err
	}
	for _, r := range all {
		if err := s.prepareRetryQueue(ctx, n, r); err != nil {
			return err
		}
	}
	if err := s.putBeginEntry(ctx, n, acks); err != nil {
		return err
	}
	n.CopySearchStarts = nil
	for _, r := range all {
		if r.retryCopy == nil || s.skipIfResent(req, r) {
			continue
		}
		switch err := s.coordinator.Put(ctx, r.retryCopy, 0); {
		case errdefs.ClassOf(err) == errdefs.InvalidArgument:
			r.refuse("the storage does not take its copy: %v", err)
		case err != nil:
			return err
		default:
			n.ResentOffsets = n.ResentOffsets.add(r.offset, r.offset+1)
		}
	}
	if err := s.putJournalEntry(ctx, n, acks); err != nil {
		return err
	}
	s.journal.apply(n)
	return nil
}

// prepareRetryQueue makes the queue of a copy ready, and enters the end of that queue in the begin entry.
func (s *resendCall) prepareRetryQueue(ctx context.Context, n *journalEntry, r *deadLetter) (err error) {
	key := retryQueueKey(r.GetTopic(), r.retryCopy.GetQueueId())
	if _, prepared := n.CopySearchStarts[key]; !prepared && r.retryCopy != nil {
		n.CopySearchStarts[key], err = s.coordinator.PrepareQueue(ctx, n.Group, r.retryCopy, r.priorityLevels)
	}
	return err
}

func (s *resendCall) putJournalEntry(ctx context.Context, n *journalEntry, acks int32) error {
	body, err := json.Marshal(n)
	if err != nil {
		return err
	}
	if err := s.coordinator.CheckLeading(); err != nil { // The log may have lost the copies that the entry is about.
		return err
	}
	return s.coordinator.Put(ctx, &storagev1.Message{Topic: Topic, QueueId: new(int32(0)), Body: body}, acks)
}

// putBeginEntry stores the begin entry of a call, and reads the journal up to it. After that, all earlier copies are
// known, including the copies that slaves had not confirmed or that were not in their queue yet.
func (s *resendCall) putBeginEntry(ctx context.Context, n *journalEntry, acks int32) error {
	err := s.coordinator.EnsureTopic(ctx, Topic)
	if err == nil {
		err = s.putJournalEntry(ctx, n, acks)
	}
	for pause := (backoff.Backoff{Min: time.Millisecond, Max: 100 * time.Millisecond}); err == nil; {
		err = s.journal.catchUp(ctx, n.Group)
		if s.journal.unfinishedCalls[n.CallID] != nil {
			break
		}
		if !pause.Wait(ctx) {
			return limits.ErrStorageBehind.With("topic", Topic)
		}
	}
	return err
}
