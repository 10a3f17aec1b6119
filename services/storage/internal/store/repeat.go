package store

import (
	"cmp"
	"context"
	"slices"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog"
	"github.com/tandemlog/tandem/services/storage/internal/dedup"
	"github.com/tandemlog/tandem/services/storage/internal/derived/waiting"
)

// notePut gives sc.draft the put id of m, a record of the batch, and notes in sc.check how repeats are recognised.
func (s *Store) notePut(m *Message, index int, sc *scratch, p *Pending) error {
	if s.o.Repeats == nil {
		return nil
	}
	c := &sc.check
	if index == 0 {
		c.Put = dedup.Put{Topic: m.Topic, Window: s.o.Repeats.Window(m.Topic), After: -1, Now: p.began}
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

// watchRepeats has the append of p look for first copies, if there can be any.
func (s *Store) watchRepeats(ctx context.Context, sc *scratch, p *Pending) error {
	c := &sc.check
	if !c.Named && c.Window == 0 {
		return nil
	}
	p.check = c
	if c.FirstTry == 0 && c.Window == 0 {
		return nil
	}
	if err := s.guard.CheckWritable(); err != nil {
		return err
	}
	return s.o.Repeats.Prepare(ctx, c)
}

// appendUnlessRepeat appends sc.batch, except for repeats. A first copy that was withdrawn does not count.
func (s *Store) appendUnlessRepeat(ctx context.Context, sc *scratch, p *Pending) error {
	for records := sc.batch.Records; ; sc.batch.Records = records {
		err := s.append(ctx, p, &sc.batch, sc.draft.Topic)
		if err != nil || p.Status != PutOK || len(sc.batch.Records) > 0 {
			return err
		}
		// Only a put of one message can wait, and so repeat a half message.
		withdrawn, err := s.withdrawn(ctx, p.check.Repeats[0], p.check.FirstTry != 0)
		if err != nil || withdrawn {
			p.Status, p.Offset, p.check.After = 0, -1, p.check.Repeats[0].First.PhysicalOffset
		}
		if err != nil || !withdrawn {
			return err
		}
	}
}

// withdrawn reports whether the first copy of a repeat was recalled or rolled back, so that the repeat has to be stored.
// Another try of the same put only replaces a half message whose check has come before any answer did: whoever has
// recalled a message has had the answer, and wants no copy of it.
func (s *Store) withdrawn(ctx context.Context, r dedup.Repeat, laterTry bool) (bool, error) {
	e, waits := s.o.Waiting.EntryOf(r.First)
	if !waits || e.Queue >= waiting.Levels || r.SamePut && (e.Queue != waiting.Halves || !laterTry) {
		return false, nil
	}
	return s.o.Withdrawn(ctx, e)
}

// appendOnce takes the repeats out of the batch, and appends the rest. If none is left, Offset is that of a first copy,
// and Next is what has to be confirmed for all of them.
func (s *Store) appendOnce(r *epoch, p *Pending, b *commitlog.Batch, topic string) (a commitlog.Appended, err error) {
	c := p.check
	var stored [][]byte
	s.o.Repeats.Hold(c, b.Records)
	defer func() { s.o.Repeats.Release(c, stored) }()
	if len(c.Repeats) > 0 {
		// A slave that has a record of an earlier epoch, and nothing more, may not follow this epoch yet.
		a.Next = r.began
		for _, repeat := range c.Repeats {
			if v := repeat.First; v != nil {
				a.Offset, a.Next = v.PhysicalOffset, max(a.Next, v.PhysicalOffset+int64(v.Size))
			}
		}
		dropRepeats(c, b, p)
		if len(b.Records) == 0 {
			return a, nil
		}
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
	if b.Records = records; len(records) > 0 { // else the put may be tried again as it is
		p.light = light
	}
}

// resultOf returns the result of a repeat: that of its first copy.
func (s *Store) resultOf(first *record.View) Result {
	id, _ := first.Property(record.PropertyUniqueKey)
	r := Result{
		Status: PutOK, Repeat: true, Offset: first.PhysicalOffset, Size: first.Size, QueueID: first.QueueID,
		QueueOffset: first.QueueOffset, StoreTimestamp: first.StoreTimestamp, StoreHost: first.StoreHost,
		MessageID: string(id),
	}
	if e, waits := s.o.Waiting.EntryOf(first); waits {
		r.Waits, r.QueueID, r.QueueOffset = &e, waiting.RealQueue(first), -1
	}
	return r
}
