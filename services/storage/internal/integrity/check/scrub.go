package check

import (
	"cmp"
	"context"
	"errors"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue"
)

// DefaultRate is how many bytes of the log a scrub reads in a second by default.
const DefaultRate = 64 << 20

// ErrLogTruncated says that the log was truncated while it was read.
var ErrLogTruncated = errdefs.New(errdefs.Aborted, "LOG_CUT", "the log was truncated while it was checked").WithRemedy("run it again")

// LiveLog is the log of a running node. A truncation closes and replaces its Written watermark.
type LiveLog interface {
	FirstOffset() int64
	FileSize() int64
	Written() *watermark.Mark
	// View returns bytes of one file, at most to the log's end; they are valid until release is called, exactly once.
	View(offset int64, limit int) (b []byte, release func(), err error)
}

// Scrubber checks a log in use.
type Scrubber struct {
	log           LiveLog
	queues        *queue.Set
	dispatchedEnd func() int64
	delayLevels   record.DelayLevels
	metrics       *metrics
}

// NewScrubber makes a Scrubber; dispatched returns the offset below which every record has its unit, levels are those that the
// units were made with.
func NewScrubber(
	log LiveLog, queues *queue.Set, dispatched func() int64, levels record.DelayLevels, m metric.Meter,
) (*Scrubber, error) {
	ms, err := newMetrics(m)
	if err != nil {
		return nil, err
	}
	return &Scrubber{log: log, queues: queues, dispatchedEnd: dispatched, delayLevels: levels, metrics: ms}, nil
}

// ScrubOptions configure one scrub.
type ScrubOptions struct {
	// From is rounded down to the start of its file. Zero values stand for the log's first offset and current end.
	From, To       int64
	BytesPerSecond int64 // bytes of the log in a second; 0: DefaultRate
	OnFinding      func(Finding) error
	OnProgress     func(offset, to int64) // may be nil
}

// ScrubResult sums up a scrub.
type ScrubResult struct {
	Result

	From, To    int64
	DamageCount int64
	Took        time.Duration
}

// Run checks [From, To) and the units of its records. It fails with ErrLogTruncated, or as ctx, OnFinding or a read
// does. When retention overtakes it, it goes on at the first offset of the log, which is then the From of the result.
func (s *Scrubber) Run(ctx context.Context, o ScrubOptions) (ScrubResult, error) {
	began := time.Now()
	l := s.newPacedLog(o.BytesPerSecond)
	out, err := s.rangeOf(o)
	if err != nil || out.From == out.To {
		return out, err
	}
	opts := Options{
		From: out.From, To: out.To, Queues: liveQueues{s.queues}, DelayLevels: s.delayLevels,
		FromLogStart:  out.From == s.log.FirstOffset(),
		DispatchedEnd: min(s.dispatchedEnd(), out.To), unitPointsToOwnRecord: s.unitPointsToOwnRecord,
		OnFinding: func(f Finding) error {
			if err := l.checkNotTruncated(); err != nil {
				return err // The finding is false, because the log was truncated.
			}
			if f.Harmless || f.Offset >= out.From && f.Offset < s.log.FirstOffset() {
				return nil
			}
			out.DamageCount++
			s.metrics.countDamage(f.Kind)
			return o.OnFinding(f)
		},
	}
	if o.OnProgress != nil {
		opts.OnProgress = func(offset int64) { o.OnProgress(offset, out.To) }
	}
	out.Result, err = WalkRecords(ctx, l, opts)
	for errors.Is(err, ErrLogTruncated) && l.checkNotTruncated() == nil && out.From < min(s.log.FirstOffset(), out.To) {
		out.From = min(s.log.FirstOffset(), out.To)
		opts.From, opts.FromLogStart = out.From, out.From < out.To
		out.Result, err = WalkRecords(ctx, l, opts)
	}
	out.Took = time.Since(began)
	if errors.Is(err, errOutside) {
		err = ErrLogTruncated
	}
	return out, err
}

func (s *Scrubber) rangeOf(o ScrubOptions) (ScrubResult, error) {
	first, end := s.log.FirstOffset(), s.log.Written().Load()
	out := ScrubResult{From: o.From, To: o.To}
	out.From = cmp.Or(out.From, first)
	out.To = cmp.Or(out.To, end)
	switch {
	case out.From < first || out.From > end:
		return out, errOutside.WithField("from_offset").With("offset", o.From).With("first", first).With("end", end)
	case out.To < out.From || out.To > end:
		return out, errOutside.WithField("to_offset").With("offset", o.To).With("from", out.From).With("end", end)
	}
	out.From -= out.From % s.log.FileSize()
	return out, nil
}

var errOutside = errdefs.New(errdefs.OutOfRange, "OFFSET_OUTSIDE", "the offset is outside of the log")

// AlignToRecords widens [from, to) to complete records, or damaged ranges, of the log.
func (s *Scrubber) AlignToRecords(ctx context.Context, from, to int64) (int64, int64, error) {
	if from < s.log.FirstOffset() || to > s.log.Written().Load() || from >= to {
		return 0, 0, errOutside.WithField("from_offset").With("offset", from).With("to", to).
			With("first", s.log.FirstOffset()).With("end", s.log.Written().Load())
	}
	a, b := from, to
	w := s.newWalkFrom(from-from%s.log.FileSize(), chunkSize)
	w.shouldStopAfter = func(start, end int64) bool {
		if start <= from {
			a = start
		}
		b = max(to, end)
		return end >= to
	}
	err := w.run(ctx)
	return a, b, err
}

// pacedLog reads a LiveLog at a bounded rate, until it is truncated.
type pacedLog struct {
	log       LiveLog
	written   *watermark.Mark
	began     time.Time
	rate      float64 // bytes a second
	bytesRead int64
	countRead func(n int64)
}

func (s *Scrubber) newPacedLog(rate int64) *pacedLog {
	if rate <= 0 {
		rate = DefaultRate
	}
	return &pacedLog{
		log: s.log, written: s.log.Written(), began: time.Now(), rate: float64(rate), countRead: s.metrics.countRead,
	}
}

// FileSize implements Log.
func (l *pacedLog) FileSize() int64 { return l.log.FileSize() }

// checkNotTruncated returns ErrLogTruncated if the log was truncated since the reading began.
func (l *pacedLog) checkNotTruncated() error {
	if err := l.written.Err(); errors.Is(err, watermark.ErrTruncated) {
		return ErrLogTruncated
	}
	return nil
}

// ReadAt implements Log.
func (l *pacedLog) ReadAt(ctx context.Context, p []byte, offset int64) error {
	if err := l.pace(ctx, int64(len(p))); err != nil {
		return err
	}
	for len(p) > 0 {
		b, release, err := l.log.View(offset, len(p))
		if err != nil {
			if l.checkNotTruncated() != nil || offset < l.log.FirstOffset() {
				return ErrLogTruncated
			}
			return err
		}
		n := copy(p, b)
		release()
		if n == 0 {
			return ErrLogTruncated
		}
		p, offset = p[n:], offset+int64(n)
	}
	return l.checkNotTruncated()
}

// pace waits until n more bytes are within the rate.
func (l *pacedLog) pace(ctx context.Context, n int64) error {
	l.countRead(n)
	wait := time.Until(l.began.Add(time.Duration(float64(l.bytesRead) / l.rate * float64(time.Second))))
	l.bytesRead += n
	if wait > 0 {
		t := time.NewTimer(wait)
		defer t.Stop()
		select {
		case <-ctx.Done():
		case <-t.C:
		}
	}
	return ctx.Err()
}

// liveQueues are the queues of a store in use.
type liveQueues struct{ set *queue.Set }

// Lookup implements Queues.
func (q liveQueues) Lookup(topic string, id int32) Queue {
	if one := q.set.Lookup(topic, id); one != nil {
		return one
	}
	return nil
}

// List implements Queues.
func (q liveQueues) List() []Queue {
	all := q.set.List()
	out := make([]Queue, len(all))
	for i, one := range all {
		out[i] = one
	}
	return out
}

// Batched implements Queues.
func (q liveQueues) Batched(topic string) bool { return q.set.Batched(topic) }
