package store

import (
	"context"
	"errors"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

// Finish waits until the message that Begin has appended is flushed and confirmed by slaves, as far as the put requires
// that. It corresponds to RocketMQ's handleHA.
//
// A timeout or a lack of slaves is reported in Result.Status, not as an error. Finish returns an error only if ctx has
// ended first, or if the log has failed permanently (class DataLoss). The message may be stored in both cases.
func (s *Store) Finish(ctx context.Context, p *Pending) (Result, error) {
	err := s.finish(ctx, p)
	p.completeBatch()
	return p.Result, err
}

func (s *Store) finish(ctx context.Context, p *Pending) error {
	if p.Offset < 0 {
		s.metrics.done(ctx, p.Status, 0)
		return nil
	}
	if err := s.wait(ctx, p); err != nil {
		return err
	}
	if p.acked != nil {
		p.Acked, p.Flushed = s.replicas.CountAt(p.next)
	}
	s.metrics.done(ctx, p.Status, s.since(p.began))
	return nil
}

// OutlivedEpoch reports whether a finished put is unconfirmed, and this node's period as the master (its epoch) has
// ended since the append. The message may then be truncated from the log.
func (p *Pending) OutlivedEpoch() bool {
	return p.Status != PutOK && p.Offset >= 0 &&
		(p.acked != nil && p.acked.Err() != nil || p.flushed != nil && p.flushed.Err() != nil)
}

func (s *Store) wait(ctx context.Context, p *Pending) error {
	if trace.SpanFromContext(ctx).IsRecording() {
		return s.waitTraced(ctx, p)
	}
	if p.flushed != nil {
		if err := s.waitFlushed(ctx, p); err != nil {
			return err
		}
	}
	if p.acked != nil && p.Status == PutOK {
		return s.waitAcked(ctx, p)
	}
	return nil
}

func (s *Store) waitFlushed(ctx context.Context, p *Pending) error {
	if p.flushed.Load() >= p.next {
		return nil
	}
	err := p.flushed.WaitUntil(ctx, p.next, p.flushBy)
	p.stages.Flush = time.Since(p.waitsFrom())
	switch {
	case err == nil:
	case ctx.Err() != nil:
		return ctx.Err()
	case errdefs.ClassOf(err) == errdefs.DataLoss: // The log has failed permanently.
		return err
	default: // The deadline has passed, the log was truncated, or the process is stopping.
		p.Status, p.Err = FlushDiskTimeout, errFlushTimeout.With("offset", p.Offset)
	}
	return nil
}

func (s *Store) waitAcked(ctx context.Context, p *Pending) error {
	if p.acked.Load() >= p.next {
		return nil
	}
	if n := p.replicas.InSync(); n < p.acks && !p.awaitsSlaves && (s.o.ExpectsSlaves == nil || !s.o.ExpectsSlaves()) {
		p.Status = SlaveNotAvailable
		p.Err = s.adviseWitness(errTooFew).With("in_sync", n).With("required", p.acks)
		return nil
	}
	return s.setAckStatus(ctx, p, s.awaitSlaves(ctx, p))
}

// setAckStatus turns the result of the wait for slaves into the put's status.
func (s *Store) setAckStatus(ctx context.Context, p *Pending, err error) error {
	switch {
	case err == nil:
	case ctx.Err() != nil && !errors.Is(err, context.DeadlineExceeded):
		return ctx.Err()
	default:
		// The deadline has passed, or this node is no longer the master. The message is in the local log, but it is not
		// known which slaves have it.
		p.Status = FlushSlaveTimeout
		p.Err = s.adviseWitness(errSlaveTimeout).With("offset", p.Offset).With("required", p.acks)
	}
	return nil
}
