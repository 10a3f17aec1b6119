package store

import (
	"cmp"
	"context"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

// ErrNotConfirmed says that a call has not taken effect for certain.
var ErrNotConfirmed = errdefs.New(errdefs.Unavailable, "NOT_CONFIRMED",
	"the outcome is not flushed, or too few slaves have it").WithRemedy("repeat the call")

var errEpochEnded = ErrNotConfirmed.WithMsg("the epoch has ended")

// Writer appends the store's own records, in one epoch only: what they are about may be gone in the next one. The
// writers of one epoch are equal.
type Writer struct {
	s     *Store
	epoch *epoch
}

// Writer returns the writer of the present epoch, or the error that a put would get.
func (s *Store) Writer() (Writer, error) {
	w := Writer{s, s.epoch.Load()}
	switch err := s.gate.CheckWritable(); {
	case err != nil:
		return w, err
	case s.stopped.Load():
		return w, ErrStopping
	case w.epoch == nil:
		return w, ErrOffsetsUnknown
	}
	return w, nil
}

// Append appends a record and returns its end. It does not wait for room, so a caller of many appends calls AwaitRoom
// before each. The topic table and maxMessageSize have judged the message at its put,
// and are not asked again. An error of class InvalidArgument says that this record will never be taken.
func (w Writer) Append(ctx context.Context, d record.Draft) (end int64, err error) {
	own := OwnRecord{Draft: d}
	w.AppendAll(ctx, &own)
	return own.End, own.Err
}

// OwnRecord is a record for AppendAll, with its outcome.
type OwnRecord struct {
	Draft record.Draft
	// Behind has records that are stored only if Draft is. Their failure is not reported.
	Behind []record.Draft

	// End and Err are what Append would return. End includes the records behind.
	End int64
	Err error

	puts []Put // It has the puts of Draft and of Behind.
}

// AppendAll is Append for some records that share one write.
func (w Writer) AppendAll(ctx context.Context, records ...*OwnRecord) {
	g := w.s.newGroup()
	g.requiredEpoch = w.epoch
	for _, r := range records {
		r.puts = make([]Put, 1+len(r.Behind))
		if err := w.encode(ctx, g, r); err != nil {
			r.puts[0].fail(err)
		}
	}
	g.append()
	for _, r := range records {
		r.Err = cmp.Or(r.puts[0].Err, r.puts[0].Pending.Err)
		for i := range r.puts {
			r.End = max(r.End, r.puts[i].Pending.next)
		}
	}
	g.release()
}

// encode adds a record and those behind it to a group.
func (w Writer) encode(ctx context.Context, g *putGroup, r *OwnRecord) error {
	s, first := w.s, &r.puts[0]
	if size := len(r.Draft.Properties); size > record.MaxProperties {
		return errdefs.Invalid("properties", "take %d bytes, more than a record holds", size)
	}
	if s.queues.Batched(r.Draft.Topic) {
		return errdefs.Invalid("topic", "%s is of RocketMQ's type BatchCQ", r.Draft.Topic)
	}
	g.draft, *first = w.withHosts(r.Draft), Put{Context: ctx}
	e := g.newEntry(first)
	if err := s.collectLightQueues(&g.draft, 0, e); err != nil {
		return err
	}
	g.encode(e, s.o.AppendPropCRC && len(g.draft.Properties)+record.CRCSize < record.MaxProperties)
	for i, d := range r.Behind {
		g.draft, r.puts[1+i] = w.withHosts(d), Put{Context: ctx, After: first}
		g.encode(g.newEntry(&r.puts[1+i]), s.o.AppendPropCRC)
	}
	return nil
}

func (w Writer) withHosts(d record.Draft) record.Draft {
	d.StoreHost, d.BornHost = w.s.o.StoreHost, cmp.Or(d.BornHost, w.s.o.StoreHost)
	return d
}

// Confirm waits until the log up to end is as safe as a message with PUT_OK.
func (w Writer) Confirm(ctx context.Context, end int64) error {
	s := w.s
	p := Pending{Result: Result{Status: PutOK}, next: end, began: s.o.Now()}
	if err := s.planWaits(ctx, &p, Wait{Acks: -1}, false); err != nil {
		return err
	}
	p.Offset = end
	if p.acks > 0 {
		p.acked = p.replicas.Acked(p.acks)
	}
	if now, err := s.Writer(); err != nil || now != w { // else the watermarks belong to w's epoch
		return errEpochEnded
	}
	if err := s.wait(ctx, &p); err != nil || p.Status == PutOK {
		return err
	}
	return ErrNotConfirmed.With("cause", errdefs.ReasonOf(p.Err))
}

// Read returns the record at a log offset, whose size is known.
func (s *Store) Read(offset int64, size int32) (Record, error) { return s.record(offset, int(size)) }
