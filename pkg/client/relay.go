package client

import (
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// Relay takes the checks of transactions for producers that are not clients of the storage themselves, as a proxy's
// are. Their half messages name them in the property TANDEM_PRODUCER. All methods may be called concurrently.
type Relay struct {
	// MarksAnswers says that the producers' answers reach the master with Ending.FromCheck. Only then are they asked
	// about the transactions of another producer that is live. It is set before Run.
	MarksAnswers bool

	p    *Producer
	ask  func(id string, check *Check) bool
	wake chan struct{} // tells the stream of a change

	mu       sync.Mutex
	live     map[string][]string // groups by producer
	possible map[string][]string // see SetPossible
	changed  map[string]bool     // producers of which the master has old news; nil without a stream that tells it
}

// Relay returns a relay without producers. ask passes a check to a producer, which answers with EndTransaction, and
// reports whether it has reached it. Other checks wait while ask runs.
func (p *Producer) Relay(ask func(id string, check *Check) bool) *Relay {
	return &Relay{
		p: p, ask: ask, wake: make(chan struct{}, 1), live: map[string][]string{}, possible: map[string][]string{},
	}
}

// Set makes a producer live, or changes its groups. It is asked about its own transactions, and in turn about the
// other transactions of its groups.
func (r *Relay) Set(id string, groups []string) {
	r.change(id, func() { r.live[id] = slices.Clone(groups) })
}

// SetPossible names further groups of a live producer, for which it may have no checker. It is asked about their
// transactions too, but a check that it does not answer does not bring a transaction closer to being given up.
func (r *Relay) SetPossible(id string, groups []string) {
	r.change(id, func() { r.possible[id] = slices.Clone(groups) })
}

// Remove says that a producer is no longer live.
func (r *Relay) Remove(id string) {
	r.change(id, func() {
		delete(r.live, id)
		delete(r.possible, id)
	})
}

func (r *Relay) change(id string, apply func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	apply()
	if r.changed != nil {
		r.changed[id] = true
	}
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// Run takes checks. It follows the master and ends as AnswerChecks does. Only one may run at a time.
func (r *Relay) Run(ctx context.Context) error {
	return r.p.atMaster(ctx, func(ctx context.Context, n *nodes.Node) error {
		err := r.serve(ctx, n)
		if errdefs.ClassOf(nodes.Explain(err, n.Addr)) == errdefs.Unimplemented {
			return r.serveByGroup(ctx, n)
		}
		return err
	}, func(error) {})
}

// serve reads one stream to its end.
func (r *Relay) serve(ctx context.Context, n *nodes.Node) error {
	all, ctx := errgroup.WithContext(ctx)
	stream, err := n.Delivery.RelayChecks(ctx)
	reports := make(chan bool)
	all.Go(func() error {
		for err == nil {
			var resp *storagev1.RelayChecksResponse
			if resp, err = stream.Recv(); err == nil {
				select {
				case reports <- r.ask(resp.GetProducerId(), resp.GetCheck()):
				case <-ctx.Done():
				}
			}
		}
		return ended(err)
	})
	if stream != nil {
		r.tell(ctx, stream, reports)
	}
	return all.Wait()
}

func ended(err error) error {
	if errors.Is(err, io.EOF) {
		return errEnded
	}
	return err
}

// tell sends all producers, and then changes and reports, until ctx ends.
func (r *Relay) tell(ctx context.Context, stream storagev1.DeliveryService_RelayChecksClient, reports <-chan bool) {
	defer func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.changed = nil
	}()
	for news := r.news(); ; {
		for _, req := range news {
			_ = stream.Send(req) // Recv says why not
		}
		select {
		case <-r.wake:
			news = r.news()
		case reached := <-reports:
			news = []*storagev1.RelayChecksRequest{{News: &storagev1.RelayChecksRequest_Reached{Reached: reached}}}
		case <-ctx.Done():
			return
		}
	}
}

// news returns what has changed since its last call for this stream; at the first, all producers.
func (r *Relay) news() (news []*storagev1.RelayChecksRequest) {
	r.mu.Lock()
	defer r.mu.Unlock()
	ids := maps.Keys(r.changed)
	if r.changed == nil {
		ids = maps.Keys(r.live)
	}
	for id := range ids {
		req := &storagev1.RelayChecksRequest{News: &storagev1.RelayChecksRequest_Gone{Gone: id}}
		if groups, ok := r.live[id]; ok {
			req.News = &storagev1.RelayChecksRequest_Live{Live: &storagev1.LiveProducer{
				Id: id, Groups: groups, PossibleGroups: r.possible[id], MarksAnswers: r.MarksAnswers,
			}}
		}
		news = append(news, req)
	}
	r.changed = map[string]bool{}
	return news
}
