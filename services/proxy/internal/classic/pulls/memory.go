package pulls

import (
	"cmp"
	"context"
	"errors"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/services/internal/datapath/consume"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
)

// A pull reads no more than it has reserved of the memory for answers. One that lacks memory is parked, so that a crowd
// of them occupies no worker and no turn.

// leastClaim is the memory for which a pull waits if it does not know the size of its next message, bytes.
const leastClaim = 32 << 10

// readFunc is a read of consume.Client that may wait.
type readFunc func(
	context.Context, *coordinator.Serving, *storagev1.GetRequest, consume.Padding,
) (consume.ReadResult, error)

// ensureMemory returns errLacksMemory unless the pull has the memory for its next message, as far as that is known.
func (p *pull) ensureMemory() error {
	if !p.memory.Ensure(&p.broker.Reads, max(p.neededBytes, 1)) {
		return errLacksMemory
	}
	return nil
}

// reserveFor takes what memory is on offer for a read, and limits the read to that.
func (p *pull) reserveFor(req *storagev1.GetRequest) *storagev1.GetRequest {
	// A queue of large messages would otherwise need two reads for each.
	usual := max(int64(req.GetMaxBytes()), int64(p.cursor.lastAnswerBytes.Load())*9/8)
	req.ReservedBytes = int32(max(p.memory.Widen(&p.broker.Reads, 0, usual), 1))
	req.MaxBytes = min(req.GetMaxBytes(), req.GetReservedBytes())
	return req
}

// readWithinMemory repeats a read whose next message was too large, if the memory for that needs no wait.
func (p *pull) readWithinMemory(
	ctx context.Context, by *coordinator.Serving, req *storagev1.GetRequest, room consume.Padding, read readFunc,
) (consume.ReadResult, error) {
	got, err := read(ctx, by, p.reserveFor(req), room)
	if n := got.GetNeededBytes(); n > 0 && p.memory.Ensure(&p.broker.Reads, int64(n)) {
		return read(ctx, by, p.reserveFor(req), room)
	}
	return got, err
}

// fitIntoMemory returns errLacksMemory unless the pull has the memory for the result of a read. That may have been made
// for another pull, or have come from a cache.
func (p *pull) fitIntoMemory(got consume.ReadResult) error {
	size := int64(got.RecordBytes())
	if got.GetNeededBytes() > 0 || !p.memory.Ensure(nil, size) {
		p.neededBytes = max(int64(got.GetNeededBytes()), firstRecordBytes(got))
		return errLacksMemory
	}
	p.memory.Keep(size)
	if p.neededBytes = 0; size > 0 {
		p.cursor.lastAnswerBytes.Store(int32(size))
	}
	return nil
}

func firstRecordBytes(got consume.ReadResult) int64 {
	if records := got.GetRecords(); len(records) > 0 {
		return int64(len(records[0]))
	}
	return 0
}

// awaitMemory parks the pull until it has the memory for its next message. When its time is over, the client is asked
// to pull again.
func (p *pull) awaitMemory() (wire.Answer, error) {
	wait := time.Until(p.holdEnd())
	if p.conn.service.shortensLongPolls.Load() {
		wait = time.Until(p.request.StartedAt.Add(briefHold))
	}
	if wait <= 0 {
		return p.buildAnswer(p.cursor, wire.PullRetry, nil), nil
	}
	if err := p.interruptionError(); err != nil {
		return wire.Answer{}, err
	}
	if err := p.prepareParking(wait); !errors.Is(err, errParked) {
		return wire.Answer{}, err
	}
	p.neededBytes = cmp.Or(p.neededBytes, leastClaim)
	p.memory.Await(&p.broker.Reads, p.neededBytes, p.wake)
	return wire.Answer{}, errLacksMemory
}

// releaseReadResources ends a step.
func (p *pull) releaseReadResources() {
	switch p.handoffReason {
	case errSharesRead, errMustUnpack:
		return
	case errLacksMemory, errMustWait:
		p.releaseUnclaimedMemory()
	default:
		p.neededBytes = 0
		p.memory.Release()
	}
	p.releaseTurn()
}

// releaseUnclaimedMemory keeps only the memory for which the pull has had to wait, or still waits. If all woken pulls
// kept what was on offer, they would fill their connection far beyond its limit before the first answer counted.
func (p *pull) releaseUnclaimedMemory() {
	if p.neededBytes == 0 {
		p.memory.Release()
	} else {
		p.memory.Narrow(p.neededBytes)
	}
}
