package replica

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/testkit"
)

var testPacking = packing{batches: true, largest: largestBatch, largestBody: 4 << 20}

func newSubmission(size int, now time.Time, patience time.Duration) *submission {
	return &submission{
		command: command{newCommandID(0), make([]byte, size)}, anonymous: true, came: now, deadline: now.Add(patience),
		span: trace.SpanFromContext(context.Background()), done: make(chan struct{}),
	}
}

// path is a ledger and a machine in simulated time. Whichever of the link and Apply is slower sets its pace.
type path struct {
	roundTrip, apply time.Duration
	size, linkRate   int
}

func (p path) each() time.Duration {
	return max(p.apply, time.Duration(p.size)*time.Second/time.Duration(p.linkRate))
}

// offer plays 20 s at a multiple of the capacity, with deadlines of 1 s. It returns the confirmed and the unknown
// commands as parts of the capacity, and the number of refused ones.
func (p path) offer(multiple float64) (confirmed, unknown float64, refused int) {
	type landing struct {
		*flight
		at time.Time
	}
	const length = 20 * time.Second
	q, began := newQueue(), time.Now()
	var calls []*submission
	var landings []landing
	freeAt, oldest := began, 0
	for now := began; now.Sub(began) < length+2*time.Second; now = now.Add(time.Millisecond) {
		for ; len(landings) > 0 && !landings[0].at.After(now); landings = landings[1:] {
			b, _ := decodeBatch(landings[0].bodies[0])
			q.settle(b.commands, make([]outcome, len(b.commands)), p.apply*time.Duration(len(b.commands)))
			q.landed(landings[0].flight, now)
		}
		for ; oldest < len(calls) && !calls[oldest].deadline.After(now); oldest++ {
			q.giveUp(calls[oldest], context.DeadlineExceeded)
		}
		for float64(len(calls)) < multiple*float64(min(now.Sub(began), length))/float64(p.each()) {
			s := newSubmission(p.size, now, time.Second)
			if calls = append(calls, s); q.add(s) != nil {
				s.left, s.outcome.err = true, ErrBusy
			}
		}
		for f := q.take(now, testPacking); f != nil; f = q.take(now, testPacking) {
			freeAt = now.Add(max(freeAt.Sub(now), 0) + p.each()*time.Duration(f.load.commands))
			landings = append(landings, landing{f, freeAt.Add(p.roundTrip)})
		}
	}
	part := float64(p.each()) / float64(length)
	for _, s := range calls {
		switch {
		case s.outcome.err == nil:
			confirmed += part
		case errors.Is(s.outcome.err, ledger.ErrAppendUnknown):
			unknown += part
		default:
			refused++
		}
	}
	return confirmed, unknown, refused
}

func TestOverloadIsRefusedAndTheCapacityIsUsed(t *testing.T) {
	for _, roundTrip := range []time.Duration{time.Millisecond, 40 * time.Millisecond, 160 * time.Millisecond} {
		for _, p := range []path{
			{roundTrip, 2 * time.Millisecond, 50, 5e6},
			{roundTrip, 50 * time.Millisecond, 50, 5e6},
			{roundTrip, 10 * time.Microsecond, 5000, 2e6},
			{roundTrip, 10 * time.Microsecond, 100_000, 2e6},
		} {
			t.Run(fmt.Sprintf("%+v", p), func(t *testing.T) {
				if confirmed, unknown, _ := p.offer(5); confirmed < 0.9 || unknown > 0.03 {
					t.Errorf("at five times the capacity, %.2f of it is confirmed, and %.2f unknown", confirmed, unknown)
				}
				if _, unknown, refused := p.offer(0.6); refused > 0 || unknown > 0 {
					t.Errorf("below the capacity, %d commands are refused, and %.2f unknown", refused, unknown)
				}
			})
		}
	}
}

func TestOnlyAnIDThatCannotComeAgainIsReleased(t *testing.T) {
	q, now := newQueue(), time.Now()
	q.window.each = time.Microsecond
	calls := map[string]*submission{}
	add := func(name string) {
		calls[name] = newSubmission(1, now, time.Minute)
		calls[name].anonymous = name != "named"
		q.add(calls[name])
	}
	add("repeated")
	q.failed(q.take(now, testPacking), now, ledger.ErrAppendUnknown, true)
	for _, name := range []string{"named", "given up", "answered"} {
		add(name)
	}
	f := q.take(now, testPacking)
	q.giveUp(calls["given up"], context.Canceled)
	b, _ := decodeBatch(f.bodies[0])
	q.settle(b.commands, make([]outcome, len(b.commands)), time.Microsecond)
	q.landed(f, now)
	if len(b.commands) != 4 || len(q.released) != 1 || q.released[0] != calls["answered"].id || len(q.byID) > 0 {
		t.Errorf("of %d commands, %v are released", len(b.commands), q.released)
	}
}

func TestAFailedAppendNamesItsCauseAndSendsNoAbandonedCommand(t *testing.T) {
	q, now := newQueue(), time.Now()
	s := newSubmission(1, now, time.Minute)
	q.add(s)
	q.failed(q.take(now, testPacking), now, ledger.ErrNoLeader, false)
	q.giveUp(s, context.DeadlineExceeded)
	if err := s.outcome.err; !errors.Is(err, ledger.ErrNoLeader) || !errors.Is(err, context.DeadlineExceeded) ||
		errors.Is(err, ledger.ErrAppendUnknown) || q.take(now, testPacking) != nil {
		t.Error(err)
	}
}

func TestOnlyACommandThatIsNotStoredIsRefusedAsBusy(t *testing.T) {
	q, now := newQueue(), time.Now()
	sent, other, unsent := newSubmission(1, now, time.Minute), newSubmission(1, now, time.Minute), newSubmission(1, now, 0)
	q.window.each = time.Microsecond
	q.add(other)
	landing := q.take(now, testPacking)
	q.add(sent)
	q.failed(q.take(now, testPacking), now, ledger.ErrAppendUnknown, true)
	q.add(unsent)
	q.giveUp(unsent, context.DeadlineExceeded)
	if err := unsent.outcome.err; !errors.Is(err, ErrBusy) || errors.Is(err, ledger.ErrAppendUnknown) {
		t.Errorf("a command that was never sent ends with %v", err)
	}
	testkit.WantError(t, q.landed(landing, now), errLost) // Its command has not been applied.
	q.settle([]command{other.command}, []outcome{{}}, time.Microsecond)
	testkit.Must(t, q.landed(landing, now))
	q.giveUp(sent, context.DeadlineExceeded)
	if err := sent.outcome.err; errors.Is(err, ErrBusy) || !errors.Is(err, ledger.ErrAppendUnknown) {
		t.Errorf("a command that may be stored ends with %v", err)
	}
}

func TestABatchWaitsForTheCallersThatWereJustAnswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, now := newQueue(), time.Now()
		q.window.each = time.Microsecond
		answered := newSubmission(1, now, time.Minute)
		q.add(answered)
		q.take(now, testPacking)
		q.add(newSubmission(1, now, time.Minute))
		q.settle([]command{answered.command}, []outcome{{}}, time.Microsecond)
		var next *flight
		go func() {
			q.gather(t.Context())
			next = q.take(now, testPacking)
		}()
		synctest.Wait()
		q.add(newSubmission(1, now, time.Minute))
		q.leave(answered)
		if synctest.Wait(); next == nil || next.load.commands != 2 {
			t.Errorf("the next batch is %+v", next)
		}
	})
}
