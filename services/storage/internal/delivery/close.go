package delivery

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/storage/internal/derived"
	"github.com/tandemlog/tandem/services/storage/internal/derived/waiting"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

// closingRecord is a record that closes a waiting one.
type closingRecord struct {
	store.OwnRecord
	closes waiting.Record
	how    outcome
}

// close appends d, which closes r, unless another record does: errClosed. It returns the end of what it has appended.
func (s *Service) close(ctx context.Context, t *term, r waiting.Record, how outcome, d record.Draft) (int64, error) {
	c := &closingRecord{store.OwnRecord{Draft: d}, r, how}
	if err := s.closeAll(ctx, t, c); err != nil {
		return 0, err
	}
	return c.End, c.Err
}

// closeAll is close for some records that share one write. After an error it has appended none, and otherwise each has
// its own outcome. It does not find duplicates among the commits of one call.
func (s *Service) closeAll(ctx context.Context, t *term, all ...*closingRecord) error {
	bytes := 0
	for _, c := range all {
		bytes += record.EncodedSize(&c.Draft, false)
	}
	if err := t.writer.AwaitRoom(ctx, bytes); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if read := t.table.End(); read != t.pruned {
		maps.DeleteFunc(t.closing, func(_ messageKey, c closing) bool { return c.end <= read })
		t.pruned = read
	}
	if t != s.term || t.table.Err() != nil {
		return derived.ErrIndexBehind
	}
	records := make([]*store.OwnRecord, 0, len(all))
	for i, c := range all {
		if !t.mayAppend(c) || slices.ContainsFunc(all[:i], c.hasSubjectOf) {
			c.Err = errClosed
			continue
		}
		s.complete(t, c)
		records = append(records, &c.OwnRecord)
	}
	t.writer.AppendAll(ctx, records...)
	for _, c := range all {
		if c.Err == nil {
			s.noteClosed(t, c)
		}
	}
	return nil
}

func (c *closingRecord) hasSubjectOf(other *closingRecord) bool {
	return subjectOf(c.closes.Entry) == subjectOf(other.closes.Entry)
}

// mayAppend reports whether the record that c closes is still as c needs it. Service.mu is held.
func (t *term) mayAppend(c *closingRecord) bool {
	from := waiting.Open
	if c.how == reopened {
		from = waiting.Provisional
	}
	return t.closing[subjectOf(c.closes.Entry)].end == 0 && t.table.State(c.closes.Entry.Ref) == from
}

// complete adds the op records behind c. It replaces the commit record of a duplicate by an op record that says so, and
// it discards the message of a deleted topic. Service.mu is held.
func (s *Service) complete(t *term, c *closingRecord) {
	r, now := c.closes, time.Now().UnixMilli()
	if c.how != recalled && c.how != rolledBack && c.how != reopened && s.store.IsDeleted(r.View) {
		c.how, c.Draft = discarded, r.Discarded(now)
	}
	if c.how == committed && s.isDuplicate(r) {
		c.how, c.Draft = dropped, waiting.DroppedCommit(r.Entry.QueueOffset, now)
	}
	for _, half := range t.opsAfter(r.Entry, c.how) { // Without them, RocketMQ checks the transaction once more.
		c.Behind = append(c.Behind, waiting.Op(half, now))
	}
}

// noteClosed records that c is in the log. Service.mu is held.
func (s *Service) noteClosed(t *term, c *closingRecord) {
	r := c.closes
	t.closing[subjectOf(r.Entry)] = closing{c.End, c.how}
	if r.Entry.Queue == waiting.Halves && c.how != moved {
		t.undecided.remove(r.Entry.Key)
	}
	if c.how == committed && t.tracksCommits {
		s.addCommit(r)
	} else if c.how == dropped {
		s.store.CountDuplicate(r.Topic())
	}
	s.closed[c.how].Add(1)
}

// opsAfter returns the half records for which RocketMQ needs an op record, besides the record that closes e.
func (t *term) opsAfter(e waiting.Entry, how outcome) []int64 {
	switch {
	case e.Queue != waiting.Halves, how == reopened:
		return nil
	case how == moved:
		return []int64{e.QueueOffset}
	case how == rolledBack, how == dropped, how == discarded:
		return t.table.Siblings(e)
	}
	return append(t.table.Siblings(e), e.QueueOffset)
}
