package coordinator

import (
	"context"
	"runtime"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/trace"
	"google.golang.org/protobuf/types/known/durationpb"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/receipt"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// MaxInvisible is the longest invisible time.
const MaxInvisible = 7 * 24 * time.Hour

const (
	maxReports = 2048            // in one call
	maxWaiting = 64 * maxReports // Beyond them, reports fail with ErrFull.
	// postFor is how long reports that no caller waits for are tried.
	postFor = 2 * time.Minute
	// rideWait is how long reports of sent messages wait for a call that is made anyway. Most consumers acknowledge sooner.
	rideWait = 20 * time.Millisecond

	sent         = configsyncv1.Outcome_OUTCOME_SENT
	returned     = configsyncv1.Outcome_OUTCOME_RETURNED
	acknowledged = configsyncv1.Outcome_OUTCOME_ACKNOWLEDGED
	postponed    = configsyncv1.Outcome_OUTCOME_POSTPONED
)

type report = configsyncv1.Settlement

// reports gathers what callers report just after a call of Settle has begun, for the next one.
type reports struct {
	mu      sync.Mutex
	waiting []*submission // the oldest first
	count   int           // of the reports that wait
	calls   []*round      // These are under way.
	sending bool          // One goroutine makes the next rounds.
	ride    *time.Timer   // sends the reports at last; nil: none waits for a ride
}

// submission is what one caller has reported at once.
type submission struct {
	reports  []*report
	subjects []subject // See parsed.
	since    time.Time
	done     chan struct{} // It is closed when the round has its result.
	round    *round
	at       int // the index of its first report in the round
}

// round is one call of Settle.
type round struct {
	reports     []*report
	submissions []*submission
	since       time.Time // of its oldest report

	refused map[int32]string
	// denied and cancelled are among the refused.
	denied, cancelled []int32
	err               error
}

// Ack finishes messages, and returns an error or nil for each handle. A message that is finished already is no error.
// Concurrent calls share a request, except calls in a sampled trace.
func (c *Client) Ack(ctx context.Context, group, topic string, handles ...string) []error {
	errs := make([]error, len(handles))
	var all []*report
	var places []int
	for i, h := range handles {
		if _, errs[i] = c.parse(group, topic, h); errs[i] == nil {
			all, places = append(all, &report{Handle: h, Outcome: acknowledged}), append(places, i)
		}
	}
	for part := range slices.Chunk(all, maxReports) {
		for _, err := range c.settle(ctx, part...) {
			errs[places[0]], places = err, places[1:]
		}
	}
	return errs
}

// ChangeInvisible makes a message visible again after d, and ends its renewal. The handle stays valid. A message that
// is finished is no error; one that was delivered again since is ErrInvalidHandle.
func (c *Client) ChangeInvisible(ctx context.Context, group, topic, handle string, d time.Duration) error {
	return c.postpone(ctx, group, topic, &report{Handle: handle}, d)
}

func (c *Client) postpone(ctx context.Context, group, topic string, r *report, d time.Duration) error {
	if d < 0 || d > MaxInvisible {
		return errdefs.Invalid("invisible", "%v is not within 0 and %v", d, MaxInvisible)
	}
	if _, err := c.parse(group, topic, r.GetHandle()); err != nil {
		return err
	}
	r.Outcome, r.Invisible = postponed, durationpb.New(d)
	return c.settle(ctx, r)[0]
}

// parse checks a handle that a consumer names. That shows that its batch has arrived.
func (c *Client) parse(group, topic, handle string) (receipt.Receipt, error) {
	r, err := receipt.Parse(handle)
	if err == nil && (r.Group != group || rocketmq.ParentOrSelf(r.Topic) != topic) {
		err = ErrInvalidHandle.WithMsg("the receipt handle is of group %q and topic %q", r.Group, r.Topic)
	}
	c.arrivals.drop(r.Delivery)
	return r, err
}

// settle sends up to maxReports and returns the result of each.
func (c *Client) settle(ctx context.Context, all ...*report) []error {
	var s *submission
	var r *round
	var at int
	var err error
	if trace.SpanContextFromContext(ctx).IsSampled() {
		r = &round{reports: all}
		err = c.send(ctx, r)
	} else if s, err = c.enqueue(all, false); err == nil {
		select {
		case <-s.done:
			r, at, err = s.round, s.at, s.round.err
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	errs := make([]error, len(all))
	for i := range errs {
		if err != nil {
			errs[i] = err
		} else if why, refused := r.refused[int32(at+i)]; refused {
			errs[i] = stale(ErrInvalidHandle.WithMsg("%s", why), slices.Contains(r.cancelled, int32(at+i)))
			if slices.Contains(r.denied, int32(at+i)) {
				errs[i] = errdefs.New(errdefs.PermissionDenied, nodes.ReasonDenied, why)
			}
		}
	}
	return errs
}

// post sends reports and does not wait. Where they are lost, their leases run out.
func (c *Client) post(all []*report) {
	if len(all) > 0 {
		_, err := c.enqueue(all, !slices.ContainsFunc(all, func(r *report) bool { return r.GetOutcome() != sent }))
		c.failed(err)
	}
}

// enqueue submits reports for one of the next rounds. Those that may wait do not start a call yet.
func (c *Client) enqueue(all []*report, mayWait bool) (*submission, error) {
	q := &c.reports
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case mayWait && q.count <= maxReports && c.life.Err() == nil:
		if q.ride == nil {
			q.ride = time.AfterFunc(rideWait, c.sendWaiting)
		}
	case !c.startSending():
		return nil, nodes.ErrClosed
	case q.count+len(all) > maxWaiting:
		return nil, ErrFull.WithMsg("too many acknowledgements wait for the coordinator")
	}
	s := &submission{reports: all, since: time.Now(), done: make(chan struct{})}
	q.waiting, q.count = append(q.waiting, s), q.count+len(all)
	return s, nil
}

// startSending reports whether the waiting reports will be sent. The caller holds their lock.
func (c *Client) startSending() bool {
	q := &c.reports
	if q.ride != nil {
		q.ride.Stop()
		q.ride = nil
	}
	q.sending = q.sending || c.spawn(c.sendRounds)
	return q.sending
}

// sendWaiting sends the reports that have found no ride.
func (c *Client) sendWaiting() {
	c.reports.mu.Lock()
	defer c.reports.mu.Unlock()
	c.startSending()
}

// sendRounds sends the waiting reports. If a call takes long, another goroutine goes on with the next rounds.
func (c *Client) sendRounds() {
	grpcx.GrowStack()
	runtime.Gosched() // callers that are ready to run add their reports first
	for {
		next, gatherTime := c.reports.beginCall()
		if next == nil {
			return
		}
		c.background.Add(1)
		successor := time.AfterFunc(gatherTime, func() {
			defer c.background.Done()
			c.sendRounds()
		})
		for r := next; r != nil; r = c.roundToRepeat(r) {
			r.err = c.send(c.life, r)
			for _, s := range r.submissions {
				close(s.done)
			}
		}
		resumes := c.reports.endCall(next)
		if successor.Stop() {
			c.background.Done()
		} else if !resumes {
			return
		}
	}
}

// roundToRepeat returns, after a pause, the reports of a failed round that no caller waits for, or else nil. Without
// them the coordinator would hand out batches again that consumers are working on.
func (c *Client) roundToRepeat(r *round) *round {
	if r.err == nil {
		return nil
	}
	posted := slices.DeleteFunc(slices.Clone(r.reports), func(x *report) bool { return x.GetOutcome() > returned })
	if len(posted) < len(r.reports) { // not every client repeats an acknowledgement
		c.journal.miss(time.Now())
	}
	passing := outage(r.err) || errdefs.ClassOf(r.err) == errdefs.DeadlineExceeded
	switch {
	case len(posted) == 0:
	case !passing || time.Since(r.since) > postFor || !backoff.Sleep(c.life, answerTime):
		c.failed(r.err)
	default:
		return &round{reports: posted, since: r.since}
	}
	return nil
}

func (c *Client) send(ctx context.Context, r *round) error {
	resp, err := call(ctx, c, service.Settle, &configsyncv1.SettleRequest{Settlements: r.reports, Caller: c.journal.caller})
	r.refused, r.denied, r.cancelled = resp.GetRefused(), resp.GetDenied(), resp.GetCancelled()
	c.journal.add(r.reports, resp)
	return err
}
