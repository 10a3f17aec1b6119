package store

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/watermark"
)

const (
	// backlogTime is the period over which the progress of a backlog is measured. The log may be ahead of the slaves
	// by what they have confirmed in that time, or by minUnconfirmed bytes.
	backlogTime    = 500 * time.Millisecond
	minUnconfirmed = 1 << 20
	// uncheckedBytes is how much is appended between two looks at a backlog that is not full.
	uncheckedBytes = 256 << 10
	// maxDrainTime bounds the estimate of how long a backlog takes, which a short pause would inflate. The bound is
	// doubled for sheddingTime after a put has found no room.
	maxDrainTime, sheddingTime = 2 * backlogTime, 2 * time.Second
)

// logBacklog is the part of an epoch's log that the slaves, or the disk, still lack. It bounds that part by making
// appends wait in the order of their arrival.
type logBacklog struct {
	log Log
	// progress returns the watermark below which nothing is lacking. Until its first move, start stands for it.
	progress func() *watermark.Mark
	start    int64
	// size returns how many bytes may be lacking, given how many were worked off within backlogTime.
	size func(recent int64) int64

	freeUpTo atomic.Int64 // Below this offset, an append need not look at the backlog.
	line     line

	mu         sync.Mutex
	samples    []backlogSample // are the moves of the watermark within backlogTime, the oldest first.
	lastSample backlogSample   // may have left that list.
	olderFull  backlogSample   // is the last full sample that has left it.
	// The store's own records may take ownCredit bytes without a wait. They get more when ownFrom is worked off.
	ownCredit, ownFrom int64
	refusedAt          time.Time // is when a put last found no room.
	// refusedPatience is the most time that such a put has had, since the backlog began to shed.
	refusedPatience time.Duration
}

type backlogSample struct {
	at   time.Time
	done int64
	full bool
}

// backlogState is a backlog at one moment.
type backlogState struct {
	mark                *watermark.Mark
	done, lacking, size int64 // done is the value of mark, and the others are bytes.
	// rate is the bytes that are worked off each second. It is 0 unless the backlog has lately been full for a while.
	rate float64
	// sheds says that puts have lately found no room, although one of them had the time refusedPatience.
	sheds           bool
	refusedPatience time.Duration
}

// hasEnded reports whether the watermark will not move again. The append then learns why.
func (s backlogState) hasEnded() bool { return s.mark.Err() != nil }

func (s backlogState) isFull() bool { return s.lacking >= s.size && !s.hasEnded() }

// drainTime estimates how long the backlog and so many further bytes take. It is 0 if that is unknown. The last put of
// a burst gets the benefit of the doubt. In a lasting overload, another put makes better use of the room. patience is
// all the time that the put has had; the refusal of a put with far less time shows no overload.
func (s backlogState) drainTime(further int, patience time.Duration) time.Duration {
	if s.rate == 0 {
		return 0
	}
	takes := time.Duration(float64(s.lacking+int64(further)) / s.rate * float64(time.Second))
	if s.sheds && s.refusedPatience > patience*2/3 { // The progress comes in steps, and the put may just miss one.
		return min(takes*5/4+backlogTime, 2*maxDrainTime)
	}
	return min(takes*4/5, maxDrainTime)
}

func newLogBacklog(log Log, progress func() *watermark.Mark, start int64, size func(recent int64) int64) *logBacklog {
	return &logBacklog{log: log, progress: progress, start: start, size: size}
}

// isFree reports whether an append may go ahead without a look at the backlog.
func (b *logBacklog) isFree() bool { return b.line.isEmpty() && b.log.End() < b.freeUpTo.Load() }

// look measures the backlog.
func (b *logBacklog) look() backlogState {
	b.mu.Lock()
	defer b.mu.Unlock()
	now, s := time.Now(), backlogState{mark: b.progress()}
	s.done, s.sheds, s.refusedPatience = s.mark.Load(), now.Sub(b.refusedAt) < sheddingTime, b.refusedPatience
	done, end := max(s.done, b.start), b.log.End()
	for len(b.samples) > 0 && now.Sub(b.samples[0].at) > backlogTime {
		if b.samples[0].full {
			b.olderFull = b.samples[0]
		}
		b.samples = b.samples[1:]
	}
	var recent int64
	if len(b.samples) > 0 {
		recent = done - b.samples[0].done
	}
	s.lacking, s.size = end-done, b.size(recent)
	b.addSample(backlogSample{now, done, s.lacking >= s.size})
	// A very slow disk progresses in steps that are longer than backlogTime.
	if took := now.Sub(b.olderFull.at); s.sheds && took < sheddingTime {
		s.rate = float64(done-b.olderFull.done) / took.Seconds()
		return s
	}
	for _, first := range b.samples {
		if !first.full {
			continue
		}
		if took := now.Sub(first.at); took >= backlogTime/2 {
			s.rate = float64(done-first.done) / took.Seconds()
		}
		return s // While the backlog is nearly full, each put's time must be checked.
	}
	b.freeUpTo.Store(end + min(s.size-s.lacking, uncheckedBytes))
	return s
}

// addSample leaves out the times at which nothing has changed, so that a pause does not pass for a low rate.
func (b *logBacklog) addSample(s backlogSample) {
	const samplesKept = 32
	last := b.lastSample
	if s.full && !last.full || s.done != last.done && s.at.Sub(last.at) >= backlogTime/samplesKept {
		b.samples, b.lastSample = append(b.samples, s), s
	}
}

// isCrowded reports whether an append would wait.
func (b *logBacklog) isCrowded() bool { return !b.isFree() && (!b.line.isEmpty() || b.look().isFull()) }

// awaitRoom waits until a place is the first in the line, and there is room. The error is context.DeadlineExceeded at
// the deadline, or the error of ctx.
func (b *logBacklog) awaitRoom(ctx context.Context, p *place, deadline time.Time) (backlogState, error) {
	for {
		if err := b.line.awaitTurn(ctx, p, deadline); err != nil {
			return backlogState{}, err
		}
		s := b.look()
		if !s.isFull() {
			return s, nil
		}
		// Any progress is worth a look, as the size grows with it.
		if err := s.mark.WaitUntil(ctx, s.done+1, deadline); err != nil && !s.hasEnded() {
			return s, err
		}
	}
}

// refuse gives a put the outcome that there is no room for it by its deadline.
func (b *logBacklog) refuse(e *entry, deadline time.Time) {
	patience := deadline.Sub(e.arrival())
	e.fail(ErrNoRoom)
	b.mu.Lock()
	defer b.mu.Unlock()
	if time.Since(b.refusedAt) >= sheddingTime {
		b.refusedPatience = 0
	}
	b.refusedAt, b.refusedPatience = time.Now(), max(b.refusedPatience, patience)
}

// awaitOwnRoom waits until the store may append a record of its own. These records come one by one, and would get
// little in a line with the large groups of producers. So they may add a quarter of the backlog's size each time that
// it has been worked off. A larger share, which comes without warning, would make the admitted sends late.
func (b *logBacklog) awaitOwnRoom(ctx context.Context, bytes int, deadline time.Time) error {
	for !b.isFree() {
		s := b.look()
		if !s.isFull() && b.line.isEmpty() || s.hasEnded() {
			return nil
		}
		from, granted := b.takeOwnCredit(s, bytes)
		if granted {
			return nil
		}
		if err := s.mark.WaitUntil(ctx, from, deadline); err != nil && !s.hasEnded() {
			return err
		}
	}
	return nil
}

// takeOwnCredit grants bytes to the store's own records, or returns the offset that must be worked off first.
func (b *logBacklog) takeOwnCredit(s backlogState, bytes int) (from int64, granted bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ownCredit <= 0 {
		if s.done < b.ownFrom {
			return b.ownFrom, false
		}
		b.ownCredit, b.ownFrom = s.size/4, b.log.End()
	}
	b.ownCredit -= int64(bytes)
	return 0, true
}
