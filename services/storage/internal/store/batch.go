package store

import (
	"context"
	"strings"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/storage/internal/derived/waiting"
	"github.com/tandemlog/tandem/services/storage/internal/store/dedup"
)

// BeginBatch is Begin for messages of one topic and queue. It appends all that are no duplicates, contiguously in one
// file, or none. Finish waits for them as one, and completes Pending.Batch. An error names the message at fault.
func (s *Store) BeginBatch(ctx context.Context, ms []Message, w Wait) (Pending, error) {
	return s.newGroup().beginOne(Put{Context: ctx, Messages: ms, IsBatch: true, Wait: w})
}

// fillBatchResults gives each message of a batch its offsets, and counts the duplicates. stored has the other records.
func (p *Pending) fillBatchResults(c *dedup.PutCheck, stored [][]byte) (repeats int) {
	next := p.Result
	for i := range p.Batch {
		r := &p.Batch[i]
		switch {
		case p.Status != PutOK || c.MustStore(i):
			next.MessageID = r.MessageID
			*r = next
			if p.Status == PutOK { // the size is known only now: the append adds the offsets of light queues
				r.Size, stored = int32(len(stored[0])), stored[1:]
				next.Offset, next.QueueOffset = next.Offset+int64(r.Size), next.QueueOffset+1
			}
			continue
		case c.Duplicates[i].FirstCopy != nil:
			*r = resultOf(c.Duplicates[i].FirstCopy)
		default:
			*r = p.Batch[c.Duplicates[i].FirstCopyNumberInBatch-1]
			r.Duplicate = true
		}
		repeats++
	}
	p.Result = p.Batch[0]
	return repeats
}

// completeBatch gives each message of a batch the outcome of the wait for all.
func (p *Pending) completeBatch() {
	for i := range p.Batch {
		r := &p.Batch[i]
		r.Status, r.Err, r.Acked, r.Flushed = p.Status, p.Err, p.Acked, p.Flushed
	}
}

func (s *Store) checkBatch(ms []Message) error {
	if most := record.MaxBatch(s.maxBody()); len(ms) == 0 || len(ms) > most {
		return errdefs.Invalid("messages", "%d messages, a batch has 1 to %d", len(ms), most)
	}
	total := 0
	for i := range ms {
		if ms[i].Topic != ms[0].Topic || ms[i].QueueID != ms[0].QueueID {
			return errdefs.Invalid("messages", "message %d is of another topic or queue than the first", i)
		}
		// As on a RocketMQ broker, no message in a batch of RocketMQ's clients is delayed.
		if !ms[0].Routed && waiting.RequestsWait(ms[i].Properties) {
			return ErrNotBuilt.WithField("properties").With("message", i).
				WithRemedy("send delayed, timed and half messages with Put or PutStream")
		}
		total += len(ms[i].Body)
	}
	if limit := s.maxBody(); total > limit {
		return errdefs.Invalid("messages", "%d bytes of bodies, a batch has %d at most", total, limit)
	}
	return nil
}

// mayBeEmpty reports whether a message needs no body. RocketMQ takes such messages in a batch, and they can then become
// retries and dead letters.
func mayBeEmpty(m *Message) bool {
	return m.Routed || strings.HasPrefix(m.Topic, rocketmq.RetryPrefix) ||
		strings.HasPrefix(m.Topic, rocketmq.DeadLetterPrefix)
}
