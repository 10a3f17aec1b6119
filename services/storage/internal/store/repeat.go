package store

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog"
	"github.com/tandemlog/tandem/services/storage/internal/dedup"
	"github.com/tandemlog/tandem/services/storage/internal/derived/waiting"
	"github.com/tandemlog/tandem/services/storage/internal/traffic"
)

// notePut gives sc.draft the put id of m, a record of the batch, and notes in sc.check how repeats are recognised.
func (s *Store) notePut(m *Message, index int, sc *scratch, p *Pending) error {
	if s.o.Repeats == nil {
		return nil
	}
	c := &sc.check
	if index == 0 {
		c.Put = dedup.Put{Topic: m.Topic, Window: s.o.Repeats.Window(m.Topic), Now: p.began}
	}
	sc.draft.SetPutID(m.PutID, m.FirstTry != 0)
	c.Named = c.Named || m.PutID != 0
	if m.FirstTry != 0 {
		since := dedup.FirstTry(p.began.UnixMilli(), m.FirstTry, m.Age)
		c.FirstTry = min(cmp.Or(c.FirstTry, since), since)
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

// ErrWouldWait refuses a put that is Hurried.
var ErrWouldWait = errors.New("the put would have to wait for the outcome of its first copy")

// errUndecided says that a put has to be looked at again before anything of it is appended.
var errUndecided = errors.New("it is not known yet which records are repeats")

// appendUnlessRepeat appends sc.batch, except for repeats. What may take long happens outside of the locks.
func (s *Store) appendUnlessRepeat(ctx context.Context, w Wait, sc *scratch, p *Pending) error {
	c := &sc.check
	if c.Named || c.Window > 0 {
		p.check = c
	}
	for {
		if c.FirstTry != 0 || c.Window > 0 {
			if err := s.guard.CheckWritable(); err != nil {
				return err
			}
			if err := s.o.Repeats.Prepare(ctx, c); err != nil {
				return err
			}
		}
		if err := s.append(ctx, p, &sc.batch, sc.draft.Topic); !errors.Is(err, errUndecided) {
			return err
		}
		if w.Hurried {
			return ErrWouldWait
		}
		if err := s.askOutcomes(ctx, c); err != nil {
			return err
		}
	}
}

// inDoubt reports whether the first copy of a repeat may have been recalled or rolled back, so that the repeat has to be
// stored. Another try of the same put only replaces a half message whose check has come before any answer did: whoever
// has recalled a message has had the answer, and wants no copy of it.
func inDoubt(c *dedup.Check, r dedup.Repeat) bool {
	if r.First == nil || r.First.Waits == nil {
		return false
	}
	_, asked := c.Withdrawn[r.First.Offset]
	queue := r.First.Waits.Queue
	return !asked && (queue == waiting.Timers && !r.SamePut || queue == waiting.Halves && c.FirstTry != 0)
}

// askOutcomes notes in c which first copies were withdrawn.
func (s *Store) askOutcomes(ctx context.Context, c *dedup.Check) error {
	for _, r := range c.Repeats {
		if !inDoubt(c, r) {
			continue
		}
		withdrawn, err := s.o.Withdrawn(ctx, r.First.Waits.Entry)
		if err != nil {
			return err
		}
		if c.Withdrawn == nil {
			c.Withdrawn = map[int64]bool{}
		}
		c.Withdrawn[r.First.Offset] = withdrawn
	}
	return nil
}

// appendOnce takes the repeats out of the batch, and appends the rest. If none is left, Offset is a first copy's offset,
// and Next is what has to be confirmed for all of them.
func (s *Store) appendOnce(r *epoch, p *Pending, b *commitlog.Batch, topic string) (a commitlog.Appended, err error) {
	c := p.check
	var stored [][]byte
	defer func() { s.o.Repeats.Release(c, stored) }()
	if !s.o.Repeats.Hold(c, b.Records) ||
		slices.ContainsFunc(c.Repeats, func(r dedup.Repeat) bool { return inDoubt(c, r) }) {
		return a, errUndecided
	}
	if len(c.Repeats) > 0 {
		for _, repeat := range c.Repeats {
			if first := repeat.First; first != nil {
				a.Offset, a.Next = first.Offset, max(a.Next, first.Offset+int64(first.Size))
			}
		}
		dropRepeats(c, b, p)
		if len(b.Records) == 0 {
			return a, nil
		}
	}
	if c.FirstTry != 0 || c.Window > 0 { // it may have waited, and a store time that runs backwards misleads searches
		b.Now = s.o.Now()
	}
	if a, err = s.write(r, p, b, topic); err == nil {
		stored = b.Records
	}
	return a, err
}

// dropRepeats leaves in the batch, and in p's drafts for light queues, only the records that have to be stored.
func dropRepeats(c *dedup.Check, b *commitlog.Batch, p *Pending) {
	var records [][]byte
	var light []lightDraft
	for i, rec := range b.Records {
		if !c.Stores(i) {
			continue
		}
		if at, ok := slices.BinarySearchFunc(p.light, i, func(d lightDraft, i int) int { return d.record - i }); ok {
			light = append(light, lightDraft{p.light[at].Draft, len(records), p.light[at].queues})
		}
		records = append(records, rec)
	}
	b.Records, p.light = records, light
}

// CountRepeat counts a repeat that was dropped at its commit.
func (s *Store) CountRepeat(topic string) {
	s.traffic.dropped.Add(s.o.Now(), 1, 0, traffic.Name{Topic: topic})
}

// resultOf returns the first copy's result for its repeat.
func resultOf(first *dedup.First) Result {
	return Result{
		Status: PutOK, Repeat: true, Offset: first.Offset, Size: first.Size, QueueID: first.QueueID,
		QueueOffset: first.QueueOffset, StoreTimestamp: first.StoreTimestamp, StoreHost: first.StoreHost,
		MessageID: first.MessageID, Waits: first.Waits,
	}
}
