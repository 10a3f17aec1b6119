package replica

import (
	"cmp"
	"context"
	"errors"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/tracing"
)

// patienceWithoutDeadline is the time that admission grants to a caller without a deadline.
const patienceWithoutDeadline = time.Minute

var errNoTimeToRepeat = errors.New("too little time is left to append it again")

// submission is one call of Submit. The queue's lock guards what changes.
type submission struct {
	command
	anonymous      bool // The id is Submit's own, and nobody knows it unless the caller gives up.
	came, deadline time.Time
	span           trace.Span

	done    chan struct{}
	outcome outcome // It may be read once done is closed.
	twin    *submission

	queued      bool
	underWay    bool
	maybeStored bool // An earlier append may have come through.
	left        bool // The caller has its outcome, or has given up.
	gaveUp      bool
	answered    bool // It counts in the queue's leaving.
}

func (s *submission) remaining(now time.Time) time.Duration {
	if s.deadline.IsZero() {
		return patienceWithoutDeadline
	}
	return s.deadline.Sub(now)
}

// flight is a batch that is under way.
type flight struct {
	submissions []*submission
	released    []commandID
	span        trace.SpanContext // It is the first recorded submission's span.
	channel     int32
	bodies      [][]byte
	full        bool // The queue had more commands than fitted.

	began          time.Time
	load, underWay load
}

// packing says how commands become entries.
type packing struct {
	batches     bool // The log has format 2.
	largest     load // It bounds one append, apart from its first command.
	largestBody int
}

// queue holds the calls of Submit from their start to their outcome. It refuses those that it cannot carry in time.
type queue struct {
	bell bell // It rings when take may have something to return.
	// leaving counts the calls that have their results, but have yet to return. allLeft rings when it falls to 0.
	leaving atomic.Int64
	allLeft bell

	mu       sync.Mutex
	byID     map[commandID]*submission // Calls with the same id are chained by twin.
	line     []*submission             // It may have some that are no longer queued.
	length   int                       // It counts those that are.
	window   window
	released []commandID
	refused  int64

	failure   error // It is the error of the last append, if that has failed.
	pauses    backoff.Backoff
	notBefore time.Time
}

func newQueue() *queue {
	return &queue{
		bell: newBell(), allLeft: newBell(), byID: map[commandID]*submission{}, window: window{bytes: leastWindow},
		pauses: backoff.Backoff{Min: 20 * time.Millisecond, Max: 250 * time.Millisecond},
	}
}

// add queues a call, or refuses it.
func (q *queue) add(s *submission) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	// During an outage, callers wait for as long as they like.
	if first := q.first(); first != nil && q.failure == nil &&
		q.window.tooMany(q.length, s.came.Sub(first.came), s.remaining(s.came)) {
		q.refused++
		return ErrBusy
	}
	s.twin, q.byID[s.id] = q.byID[s.id], s
	s.queued, q.line = true, append(q.line, s)
	if q.length++; q.length == 1 {
		q.bell.ring()
	}
	return nil
}

// first returns the call that has waited longest, or nil.
func (q *queue) first() *submission {
	for ; len(q.line) > 0; q.line = q.line[1:] {
		if q.line[0].queued {
			return q.line[0]
		}
		q.line[0] = nil
	}
	return nil
}

func (q *queue) dequeue(s *submission) {
	if s.queued {
		s.queued = false
		q.length--
	}
}

// end gives a call its outcome, unless it has one.
func (q *queue) end(s *submission, o outcome) {
	if s.left {
		return
	}
	q.dequeue(s)
	if before := q.byID[s.id]; before != s {
		for before.twin != s {
			before = before.twin
		}
		before.twin = s.twin
	} else if q.byID[s.id] = s.twin; s.twin == nil {
		delete(q.byID, s.id)
	}
	s.outcome, s.left, s.body = o, true, nil
	close(s.done)
}

// fail ends a call that has no result.
func (q *queue) fail(s *submission, cause error) {
	if s.left {
		return
	}
	if s.gaveUp = true; s.underWay || s.maybeStored {
		cause = unknownOutcome(s.id, cause)
	}
	q.end(s, outcome{err: cause})
}

// giveUp ends a call whose caller waits no longer, unless it has its outcome.
func (q *queue) giveUp(s *submission, cause error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	reason := q.failure
	if s.queued && errors.Is(cause, context.DeadlineExceeded) {
		reason = q.whyLate(s)
	}
	q.fail(s, explained(cause, reason))
}

// whyLate returns the reason why a queued call cannot be carried in time, and counts a refusal. ErrBusy promises that
// the command is not stored, and ErrAppendUnknown that it may be, so each is only for such a call.
func (q *queue) whyLate(s *submission) error {
	switch {
	case s.maybeStored:
		return cmp.Or(q.failure, errNoTimeToRepeat)
	case errors.Is(q.failure, ledger.ErrAppendUnknown):
		return ErrBusy.WithMsg("the command was not stored, as the ledger has not confirmed earlier ones")
	case q.failure != nil:
		return q.failure
	}
	q.refused++
	return ErrBusy
}

// settle hands the outcomes of an entry's commands to their callers. The entry's commands have taken so long.
func (q *queue) settle(commands []command, outcomes []outcome, took time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for i, o := range outcomes {
		q.endAll(commands[i].id, o)
	}
	if len(outcomes) > 0 {
		q.window.noteApply(took, len(outcomes))
	}
}

func (q *queue) endAll(id commandID, o outcome) {
	for s := q.byID[id]; s != nil; s = q.byID[id] {
		s.answered = true
		q.leaving.Add(1)
		q.end(s, o)
	}
}

// leave notes that a call which has ended returns to its caller.
func (q *queue) leave(s *submission) {
	if s.answered && q.leaving.Add(-1) == 0 {
		q.allLeft.ring()
	}
}

// settleFrom ends the calls whose outcomes a restored record has.
func (q *queue) settleFrom(r *record) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for id := range q.byID {
		if o, settled := r.lookUp(id); settled {
			q.endAll(id, o)
		}
	}
}

// gather waits for the end of a pause after a failure. It then lets the callers that are ready to run add their commands.
// Those that were just answered are among them, or busy callers would take turns in two batches of half the size.
func (q *queue) gather(ctx context.Context) {
	for before := -1; ; runtime.Gosched() {
		q.mu.Lock()
		length, pause := q.length, time.Until(q.notBefore)
		q.mu.Unlock()
		if pause > 0 {
			backoff.Sleep(ctx, pause)
		}
		if pause > 0 || length <= before || length >= largestBatch.commands {
			return
		}
		for before < 0 && q.leaving.Load() > 0 {
			if !q.allLeft.wait(ctx) {
				return
			}
		}
		before = length
	}
}

// take returns the next batch, or nil if the queue is empty or the window is full.
func (q *queue) take(now time.Time, p packing) *flight {
	q.mu.Lock()
	defer q.mu.Unlock()
	f, room := &flight{began: now}, q.window.room()
	released := min(len(q.released), p.largest.bytes/2/idSize)
	overhead := batchHeaderSize + released*idSize
	for s := q.first(); s != nil; s = q.first() {
		if q.window.tooLate(now.Sub(s.came), s.remaining(now)) {
			q.fail(s, q.whyLate(s))
			continue
		}
		size := commandOverhead + len(s.body)
		f.full = f.load.commands >= min(room.commands, p.largest.commands) || f.load.bytes >= room.bytes ||
			f.load.commands > 0 && overhead+f.load.bytes+size > p.largest.bytes
		if f.full {
			break
		}
		q.dequeue(s)
		s.underWay, f.submissions = true, append(f.submissions, s)
		f.load = load{f.load.commands + 1, f.load.bytes + size}
	}
	if len(f.submissions) == 0 {
		return nil
	}
	if f.full {
		q.bell.ring()
	}
	f.underWay = q.window.enter(f.load)
	f.joinTraces()
	if size := overhead + f.load.bytes; p.batches && size <= p.largestBody {
		f.released, q.released = q.released[:released:released], q.released[released:]
		f.packBatch(size)
	} else {
		f.packEach()
	}
	return f
}

// joinTraces lets the first recorded submission's trace have the append, and links the others to it.
func (f *flight) joinTraces() {
	for _, s := range f.submissions {
		switch span := s.span.SpanContext(); {
		case !span.IsSampled():
		case f.span.IsValid():
			s.span.AddLink(trace.Link{SpanContext: f.span})
		default:
			f.span = span
		}
	}
}

func (f *flight) packBatch(size int) {
	b := batch{released: f.released, commands: make([]command, len(f.submissions))}
	b.traceParent = tracing.Parent(trace.ContextWithSpanContext(context.Background(), f.span))
	for i, s := range f.submissions {
		b.commands[i] = s.command
	}
	f.channel, f.bodies = batchChannel, [][]byte{b.encode(size)}
}

func (f *flight) packEach() {
	f.channel = commandChannel
	for _, s := range f.submissions {
		f.bodies = append(f.bodies, s.encode())
	}
}

// landed notes that a batch was stored, and that the replica has passed its index. It fails if the batch was not there.
func (q *queue) landed(f *flight, now time.Time) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if slices.ContainsFunc(f.submissions, func(s *submission) bool { return !s.left }) {
		return errLost
	}
	q.window.leave(f.load)
	q.window.noteRound(now.Sub(f.began), f.underWay)
	q.failure, q.notBefore = nil, time.Time{}
	q.pauses.Reset()
	for _, s := range f.submissions {
		// The ledger stores one append once. So no second copy can come, and the id has not left this process.
		if f.channel == batchChannel && s.anonymous && s.left && !s.gaveUp && !s.maybeStored {
			q.released = append(q.released, s.id)
		}
	}
	if q.length > 0 {
		q.bell.ring()
	}
	return nil
}

// failed takes a batch back whose append has failed. Its calls are queued again if a retry can help.
func (q *queue) failed(f *flight, now time.Time, err error, maybeStored bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.window.leave(f.load)
	q.released = append(q.released, f.released...)
	again := passing(err)
	if again {
		q.failure, q.notBefore = err, now.Add(q.pauses.Next())
	}
	for _, s := range f.submissions {
		s.underWay, s.maybeStored = false, s.maybeStored || maybeStored
		if !again {
			q.fail(s, err)
		} else if !s.left {
			s.queued = true
			q.length++
		}
	}
	q.line = slices.Concat(f.submissions, q.line)
	q.bell.ring()
}

func (q *queue) counts() (waiting int, refused int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.length + q.window.underWay.commands, q.refused
}
