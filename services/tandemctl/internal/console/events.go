package console

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"strings"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/services/tandemctl/internal/operation"
)

// eventsShown is the length of a page of events, and latestShown of the list in the overview.
const eventsShown, latestShown = 50, 6

// event is a row in a list of events.
type event struct{ *admin.Event }

// KindName returns the word for the event's kind.
func (e event) KindName() string { return operation.EventKindName(e.GetKind()) }

// Tone says how well the broker group was after the event.
func (e event) Tone() tone {
	switch e.GetKind() {
	case storagev1.EventKind_EVENT_KIND_SENDS_STOPPED:
		return toneBad
	case storagev1.EventKind_EVENT_KIND_SLAVE_BEHIND, storagev1.EventKind_EVENT_KIND_TRUNCATION:
		return toneWarn
	case storagev1.EventKind_EVENT_KIND_SLAVE_IN_SYNC, storagev1.EventKind_EVENT_KIND_SENDS_RESUMED:
		return toneOK
	default:
		return toneLead
	}
}

// eventList is a page of events, with the broker groups that it lacks.
type eventList struct {
	Rows    []event
	Notices []notice
	Read    bool // A broker group has answered.
	more    bool
}

func readEvents(ctx context.Context, c *admin.Cluster, q admin.EventQuery) *eventList {
	events, more, err := c.Events(ctx, q)
	l := &eventList{Notices: notices(err), Read: !failed(err), more: more}
	for _, e := range events {
		l.Rows = append(l.Rows, event{e})
	}
	return l
}

// watchEvents keeps the latest events for the overview, which must not wait for a silent node.
func (v *view) watchEvents(ctx context.Context, c *admin.Cluster) {
	for pause := time.Duration(0); len(c.Brokers()) > 0 && backoff.Sleep(ctx, pause); pause = listRefresh {
		asking, cancel := context.WithTimeout(ctx, listRefresh)
		v.events.Store(readEvents(asking, c, admin.EventQuery{Max: latestShown}))
		cancel()
	}
}

// eventsBody is the page of the events.
type eventsBody struct {
	*eventList

	Broker, Kind, Since, Until string
	Brokers, Kinds             []string
	Older                      string // the address of the next page
}

func eventsPage(r *http.Request, v *view) (page, error) {
	c, err := v.reached()
	if err != nil {
		return page{Every: retryAfter(err)}, err
	}
	body := &eventsBody{
		Broker: r.FormValue("broker"), Kind: r.FormValue("kind"), Since: r.FormValue("since"), Until: r.FormValue("until"),
		Kinds: operation.EventKindNames(),
	}
	for _, b := range c.Brokers() {
		body.Brokers = append(body.Brokers, b.Name)
	}
	if err := body.search(r, c); err != nil { // The form stays, to be corrected.
		body.eventList = &eventList{Notices: notices(err)}
	}
	return page{Template: "events", Title: "Events", Body: body}, nil
}

func (b *eventsBody) search(r *http.Request, c *admin.Cluster) error {
	since, badSince := parseTime("since", b.Since, time.Now())
	until, badUntil := parseTime("until", b.Until, time.Now())
	kinds, badKind := operation.ParseEventKinds("kind", strings.Fields(b.Kind))
	c, badBroker := c.For(b.Broker, nil)
	if err := cmp.Or(badSince, badUntil, badKind, badBroker); err != nil {
		return err
	}
	b.eventList = readEvents(r.Context(), c,
		admin.EventQuery{Since: since, Until: until, Kinds: kinds, BeforeID: r.FormValue("before"), Max: eventsShown})
	if b.more {
		q := maps.Clone(r.URL.Query())
		q.Set("before", b.Rows[len(b.Rows)-1].GetId())
		b.Older = r.URL.Path + "?" + q.Encode()
	}
	return nil
}
