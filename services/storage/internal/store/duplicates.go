package store

import (
	"cmp"
	"context"
	"slices"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/storage/internal/derived/waiting"
	"github.com/tandemlog/tandem/services/storage/internal/store/dedup"
	"github.com/tandemlog/tandem/services/storage/internal/store/traffic"
)

// prepareDedup gives g.draft the put id of m, and records in c how duplicates are recognised.
func (g *putGroup) prepareDedup(m *Message, c *dedup.PutCheck) error {
	if g.s.o.Dedup == nil {
		return nil
	}
	g.draft.SetPutID(m.PutID, m.FirstTry != 0)
	c.HasPutIDs = c.HasPutIDs || m.PutID != 0
	if m.FirstTry != 0 {
		since := dedup.EarliestFirstTryTime(c.Now.UnixMilli(), m.FirstTry, m.Age)
		c.FirstTryTime = min(cmp.Or(c.FirstTryTime, since), since)
	}
	if c.Window == 0 {
		return nil
	}
	if key, _ := record.FindProperty(m.Properties, rocketmq.PropertyDedupKey); len(key) > rocketmq.MaxDedupKey {
		return errdefs.Invalid("properties["+rocketmq.PropertyDedupKey+"]", "has %d bytes, more than %d",
			len(key), rocketmq.MaxDedupKey).WithRemedy("use a shorter key, or a digest of it")
	}
	return nil
}

// addResendCount tells a consumed message that is sent again from the copy that was consumed, if its record has the
// room.
func (g *putGroup) addResendCount() {
	props := dedup.AppendResendProperties(g.sentOn[:0], g.draft.Properties)
	if props != nil && len(props)+record.CRCSize <= record.MaxProperties {
		g.sentOn, g.draft.Properties = props, props
	}
}

// needsDedup reports whether the put has to pass the filter for duplicates.
func (e *entry) needsDedup() bool { return e.check.HasPutIDs || e.check.Window > 0 }

// searchDuplicates does what may take long to find out which records of a put are duplicates. No lock is held.
func (s *Store) searchDuplicates(e *entry) error {
	if e.Wait.NonBlocking {
		return ErrWouldWait
	}
	if err := s.gate.CheckWritable(); err != nil {
		return err
	}
	if err := s.findWithdrawn(e.Context, &e.check); err != nil {
		return err
	}
	e.needsSearch = false
	return s.o.Dedup.ScanLogFor(e.Context, &e.check)
}

// findDuplicates fills e.check.Duplicates. It reports false if the put needs a search first.
func (g *putGroup) findDuplicates(e *entry) bool {
	filter, c := g.s.o.Dedup, &e.check
	decided := filter.FindDuplicates(c, e.batch.Records)
	// The first copy may be among the admitted puts. And a duplicate succeeds without a write, so the outcome of the put
	// that it follows has to be known.
	if len(g.admitted) > 0 && (len(c.Duplicates) > 0 || g.held.CollidesWithUnwritten(c)) {
		g.write()
		decided = filter.FindDuplicates(c, e.batch.Records)
	}
	return decided && !slices.ContainsFunc(c.Duplicates, func(r dedup.Duplicate) bool { return mayBeWithdrawn(c, r) })
}

// mayBeWithdrawn reports whether the first copy of a duplicate may have been recalled or rolled back, so that the
// duplicate has to be stored. Another try of the same put only replaces a half message whose check has come before any
// answer did: whoever has recalled a message has had the answer, and wants no copy of it.
func mayBeWithdrawn(c *dedup.PutCheck, r dedup.Duplicate) bool {
	if r.FirstCopy == nil || r.FirstCopy.WaitingTicket == nil {
		return false
	}
	_, asked := c.CancelledCopyOffsets[r.FirstCopy.Offset]
	queue := r.FirstCopy.WaitingTicket.Queue
	return !asked && (queue == waiting.Timers && !r.IsRetryOfSamePut || queue == waiting.Halves && c.FirstTryTime != 0)
}

// findWithdrawn records in c which first copies were withdrawn.
func (s *Store) findWithdrawn(ctx context.Context, c *dedup.PutCheck) error {
	for _, r := range c.Duplicates {
		if !mayBeWithdrawn(c, r) {
			continue
		}
		withdrawn, err := s.o.Withdrawn(ctx, r.FirstCopy.WaitingTicket.Entry)
		if err != nil {
			return err
		}
		if c.CancelledCopyOffsets == nil {
			c.CancelledCopyOffsets = map[int64]bool{}
		}
		c.CancelledCopyOffsets[r.FirstCopy.Offset] = withdrawn
	}
	return nil
}

// dropDuplicates leaves in the batch, and in the drafts for light queues, only the records that have to be stored. The
// put will wait for the first copies of the others.
func (e *entry) dropDuplicates() {
	c, b := &e.check, &e.batch
	var records [][]byte
	var light []lightDraft
	for i, rec := range b.Records {
		if first := c.Duplicates[i].FirstCopy; first != nil {
			e.Pending.next = max(e.Pending.next, first.Offset+int64(first.Size))
		}
		if !c.MustStore(i) {
			continue
		}
		if at, ok := slices.BinarySearchFunc(e.light, i, func(d lightDraft, i int) int { return d.record - i }); ok {
			light = append(light, lightDraft{e.light[at].Draft, len(records), e.light[at].queues})
		}
		records = append(records, rec)
	}
	b.Records, e.light = records, light
}

// CountDuplicate counts a duplicate that was dropped at its commit.
func (s *Store) CountDuplicate(topic string) {
	s.traffic.dropped.Add(s.o.Now(), 1, 0, traffic.TopicGroup{Topic: topic})
}

// resultOf returns the first copy's result for its duplicate.
func resultOf(first *dedup.FirstCopy) Result {
	return Result{
		Status: PutOK, Duplicate: true, Offset: first.Offset, Size: first.Size, QueueID: first.QueueID,
		QueueOffset: first.QueueOffset, StoreTimestamp: first.StoreTimestamp, StoreHost: first.StoreHost,
		MessageID: first.MessageID, Ticket: first.WaitingTicket,
	}
}
