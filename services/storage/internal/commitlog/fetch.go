package commitlog

import (
	"context"
	"runtime"

	"github.com/tandemlog/tandem/services/internal/mappedfile"
)

const (
	// maxFetches bounds the calls of Fetch for which the disk works, and so what a flush finds in its queue.
	maxFetches = 16
	// maxGap is the longest distance between two spans that the disk reads as one, bytes. A cloud disk reads about
	// as much in the time of one request.
	maxGap = 32 << 10
)

// Span is the bytes [From, To) of the log.
type Span struct{ From, To int64 }

// fetches has an element in running for each Fetch that has asked the disk, and in waiting for each of them that is in
// a system call. Go takes up to 20 ms to get its processors back when all of them are in such calls, so only half may
// be. That costs no throughput: the disk works for the others meanwhile.
type fetches struct{ running, waiting chan struct{} }

func newFetches() fetches {
	return fetches{make(chan struct{}, maxFetches), make(chan struct{}, halfOfProcessors())}
}

func halfOfProcessors() int { return max(1, runtime.GOMAXPROCS(0)/2) }

// Cached reports whether a View of the n bytes from offset on needs no disk. It is true for what the log does not have.
func (l *Log) Cached(offset int64, n int) bool {
	f := l.queue.Find(offset)
	return f == nil || f.Cached(offset-f.Start(), int64(n))
}

// Fetch brings spans, which it may change, into memory for the Views that follow. The disk gets all of them at once.
// Callers beyond maxFetches wait for their turn, without a lease. The only error is that ctx has ended: the Views
// report all others.
func (l *Log) Fetch(ctx context.Context, spans []Span) error {
	if spans = l.join(spans); len(spans) == 0 {
		return nil
	}
	l.coldSlots.noteFetch(spans[0].From) // the later spans may be in memory
	return inTurn(ctx, l.fetches.running, func() error {
		slot, err := l.AwaitColdSlot(ctx, spans[0].From) // a request costs about as much CPU as the copies
		if err != nil {
			return err
		}
		l.each(ctx, spans, (*mappedfile.File).Request)
		slot.End()
		return inTurn(ctx, l.fetches.waiting, func() error {
			l.each(ctx, spans, (*mappedfile.File).Load)
			return ctx.Err()
		})
	})
}

func inTurn(ctx context.Context, places chan struct{}, work func() error) error {
	select {
	case places <- struct{}{}:
		defer func() { <-places }()
		return work()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// join makes one span of neighbours in a file.
func (l *Log) join(spans []Span) []Span {
	joined, size := spans[:0], l.FileSize()
	for _, s := range spans {
		if n := len(joined); n > 0 {
			last := &joined[n-1]
			if gap := s.From - last.To; gap >= 0 && gap <= maxGap && s.From/size == last.From/size {
				last.To = s.To
				continue
			}
		}
		joined = append(joined, s)
	}
	return joined
}

// each calls read under a lease, for each span that the log has.
func (l *Log) each(ctx context.Context, spans []Span, read func(f *mappedfile.File, pos, n, end int64)) {
	for _, s := range spans {
		if ctx.Err() != nil {
			return
		}
		if f, n, _ := l.acquire(s.From, int(s.To-s.From)); f != nil {
			read(f, s.From-f.Start(), n, l.endIn(f))
			f.Release()
		}
	}
}

// endIn returns the position in f up to which it is written.
func (l *Log) endIn(f *mappedfile.File) int64 { return min(l.End(), f.End()) - f.Start() }
