package delivery

import (
	"context"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/storage/internal/derived/waiting"
)

const (
	maxProducerID = 255
	// maxUnreported bounds the checks that a relay has been sent and has not reported on. Further ones are put off.
	maxUnreported = roundRecords
)

// Check asks a producer for the outcome of a transaction.
type Check struct {
	Half     waiting.Record
	Number   int32
	Producer string // the id of the one to ask

	reached chan bool // takes the one report
}

// Checker is a producer that takes checks.
type Checker struct {
	ID     string
	Groups []string
	// MarksAnswers says that its answers have Ending.Checked.
	MarksAnswers bool
	// PossibleGroups are those for which it may have no checker.
	PossibleGroups []string
}

// stream is a caller that takes checks, for one producer or for many.
type stream struct {
	checks chan *Check // without a buffer: a stream that is stuck takes none
	group  string      // the only one that it answers for; empty: a relay, which answers for any
	// takes reports whether it may be asked about a topic; nil: about any.
	takes func(topic string) bool

	// Guarded by producers.mu.
	producers  map[string]*producer // nil after its end
	registered int                  // see maxRegistered
}

// Serve sends checks to a producer of one group until ctx ends, send fails, or this node accepts no writes. The first
// one is nil and says that the producer is registered. Its id may be empty. It is asked only about the topics that
// it takes.
func (s *Service) Serve(ctx context.Context, to Checker, takes func(topic string) bool, send func(*Check) error) error {
	group := to.Groups[0]
	if err := checkLength("producer_group", group, 1, rocketmq.MaxGroup); err != nil {
		return err
	}
	if err := checkLength("producer_id", to.ID, 0, maxProducerID); err != nil {
		return err
	}
	w, err := s.store.Writer()
	if err != nil {
		return err
	}
	st := s.producers.open(w, group)
	st.takes = takes
	defer s.producers.close(st)
	if err := s.producers.add(st, to); err != nil {
		return err
	}
	if err := send(nil); err != nil {
		return err
	}
	return s.forwardChecks(ctx, st, func(c *Check) error {
		err := send(c)
		c.reached <- err == nil
		return err
	})
}

// Relay is the master's end of a stream that stands for many producers.
type Relay struct {
	producers  *producers
	stream     *stream
	unreported chan chan<- bool
}

// ServeRelay is Serve for a relay. It calls listen in a goroutine that it does not wait for; listen passes on what the
// relay says, and its error ends the stream.
func (s *Service) ServeRelay(ctx context.Context, listen func(*Relay) error, send func(*Check) error) error {
	w, err := s.store.Writer()
	if err != nil {
		return err
	}
	r := &Relay{s.producers, s.producers.open(w, ""), make(chan chan<- bool, maxUnreported)}
	defer s.producers.close(r.stream)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() { cancel(listen(r)) }()
	return s.forwardChecks(ctx, r.stream, func(c *Check) error {
		select {
		case r.unreported <- c.reached:
			return send(c)
		default:
			c.reached <- false
			return nil
		}
	})
}

// Live registers a producer, or changes its groups.
func (r *Relay) Live(c Checker) error {
	if err := checkLength("live.id", c.ID, 1, maxProducerID); err != nil {
		return err
	}
	for _, group := range slices.Concat(c.Groups, c.PossibleGroups) {
		if err := checkLength("live.groups", group, 1, rocketmq.MaxGroup); err != nil {
			return err
		}
	}
	return r.producers.add(r.stream, c)
}

// Gone removes a producer.
func (r *Relay) Gone(id string) { r.producers.remove(r.stream, id) }

// Report says whether the oldest check without a report has reached its producer.
func (r *Relay) Report(reached bool) error {
	select {
	case to := <-r.unreported:
		to <- reached
		return nil
	default:
		return errdefs.Invalid("reached", "reports on no check").WithRemedy("send one report for each check")
	}
}

func (s *Service) forwardChecks(ctx context.Context, st *stream, send func(*Check) error) (err error) {
	look := time.NewTicker(offerTime)
	defer look.Stop()
	for err == nil {
		select {
		case c := <-st.checks:
			err = send(c)
		case <-look.C:
			_, err = s.store.Writer()
		case <-ctx.Done():
			err = context.Cause(ctx)
		}
	}
	return err
}

func checkLength(field, text string, least, most int) error {
	if len(text) < least || len(text) > most {
		return errdefs.Invalid(field, "has %d bytes, not %d to %d", len(text), least, most)
	}
	return nil
}
