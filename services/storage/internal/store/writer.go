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
// The records behind it share its write. They are stored only if it is, and their failure is not reported.
func (w Writer) Append(ctx context.Context, d record.Draft, behind ...record.Draft) (end int64, err error) {
	s, further := w.s, make([]Put, len(behind))
	if len(d.Properties) > record.MaxProperties {
		return 0, errdefs.Invalid("properties", "take %d bytes, more than a record holds", len(d.Properties))
	}
	if s.queues.Batched(d.Topic) {
		return 0, errdefs.Invalid("topic", "%s is of RocketMQ's type BatchCQ", d.Topic)
	}
	g := s.newGroup()
	g.requiredEpoch, g.draft, g.one = w.epoch, w.withHosts(d), Put{Context: ctx}
	e := g.newEntry(&g.one)
	if err = s.collectLightQueues(&g.draft, 0, e); err == nil {
		g.encode(e, s.o.AppendPropCRC && len(g.draft.Properties)+record.CRCSize < record.MaxProperties)
		for i := range behind {
			g.draft, further[i] = w.withHosts(behind[i]), Put{Context: ctx, After: &g.one}
			g.encode(g.newEntry(&further[i]), s.o.AppendPropCRC)
		}
		g.append()
	}
	end, err = g.one.Pending.next, cmp.Or(err, g.one.Err, g.one.Pending.Err)
	for i := range further {
		end = max(end, further[i].Pending.next)
	}
	g.release()
	return end, err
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
