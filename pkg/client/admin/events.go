package admin

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

// ErrNoEvents says that a process is of a version that knows no events.
var ErrNoEvents = errdefs.New(errdefs.FailedPrecondition, "VERSION_TOO_OLD", "the storages are too old to keep events").
	WithRemedy("upgrade them; their events begin then")

// maxEvents bounds a page of events, which each storage of the cluster is asked for.
const maxEvents = 1000

// Event is an entry in the saved history of a broker group's replication.
type Event = storagev1.Event

// EventQuery chooses a page of events. A field with its zero value matches all events.
type EventQuery struct {
	// Since and Until are included.
	Since, Until time.Time
	Kinds        []storagev1.EventKind
	// BeforeID is the id of the last event of the page before.
	BeforeID string
	// Max is the size of the page, which is 1,000 at most.
	Max int
}

// Events returns the newest events that match, the newest first, and whether older ones match too. The error is nil or
// a *PartialError, which names the broker groups of which no storage has answered.
func (c *Cluster) Events(ctx context.Context, q EventQuery) (events []*Event, more bool, _ error) {
	size := min(cmp.Or(max(q.Max, 0), maxEvents), maxEvents)
	req := &storagev1.ListEventsRequest{
		Since: grpcx.Timestamp(q.Since), Until: grpcx.Timestamp(q.Until), Kinds: q.Kinds, BeforeId: q.BeforeID,
		MaxEvents: int32(size + 1),
	}
	groups, err := Each(ctx, c, func(ctx context.Context, b *Broker) ([]*Event, error) { return c.eventsOf(ctx, b, req) })
	for _, g := range groups {
		for _, e := range g.Value {
			e.Broker, events = g.Broker, append(events, e)
		}
	}
	// Of the copies of an event, the first one is kept: its storage has heard of the largest truncation.
	slices.SortFunc(events, func(a, b *Event) int {
		return cmp.Or(cmp.Compare(b.GetId(), a.GetId()), cmp.Compare(b.GetTruncatedBytes(), a.GetTruncatedBytes()))
	})
	events = slices.CompactFunc(events, func(a, b *Event) bool { return a.GetId() == b.GetId() })
	more, events = len(events) > size, events[:min(len(events), size)]
	for _, e := range events {
		e.Summary = summaryOfEvent(e)
	}
	return events, more, err
}

// eventsOf returns the answers of a broker group's storages. They copy each other's events, so once one has answered,
// the others get only a short time.
func (c *Cluster) eventsOf(ctx context.Context, b *Broker, req *storagev1.ListEventsRequest) ([]*Event, error) {
	if len(b.Storages) == 0 {
		return nil, ErrNoStorage
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answers, errs := make([][]*Event, len(b.Storages)), make([]error, len(b.Storages))
	var all sync.WaitGroup
	for i, addr := range b.Storages {
		all.Go(func() {
			if answers[i], errs[i] = c.eventsAt(ctx, addr, req); errs[i] == nil {
				time.AfterFunc(c.o.Patience/2, cancel)
			}
		})
	}
	all.Wait()
	if slices.Contains(errs, nil) {
		return slices.Concat(answers...), nil
	}
	// A refusal says more than the silence of another node.
	refusal := slices.IndexFunc(errs, func(err error) bool { return errdefs.ClassOf(err) != errdefs.Unavailable })
	return nil, errs[max(refusal, 0)]
}

func (c *Cluster) eventsAt(ctx context.Context, addr string, req *storagev1.ListEventsRequest) ([]*Event, error) {
	conn, err := c.conns.Get(addr)
	if err != nil {
		return nil, err
	}
	resp, err := storagev1.NewEventServiceClient(conn).ListEvents(ctx, req)
	switch {
	case errdefs.ClassOf(err) == errdefs.Unimplemented:
		return nil, ErrNoEvents.With("address", addr)
	case err != nil:
		return nil, explainSilence(err, addr)
	}
	return resp.GetEvents(), nil
}
