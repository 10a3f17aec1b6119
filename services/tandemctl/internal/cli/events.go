package cli

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/human"
	"github.com/tandemlog/tandem/services/tandemctl/internal/operation"
)

// eventFlags choose events.
type eventFlags struct {
	timeFlags

	kinds []string
	most  int
}

func (a *app) eventsCommand() *cobra.Command {
	var f eventFlags
	cmd := &cobra.Command{
		Use:   "events",
		Short: "List past elections, handovers, truncations, stops of sends, and slaves that fell behind",
		Long: "List the saved history of replication, the newest event first. PAUSE says for how long the broker group\n" +
			"had confirmed no sends. The kinds are " + strings.Join(operation.EventKindNames()[:6], ", ") + ",\n" +
			strings.Join(operation.EventKindNames()[6:], ", ") + ".",
		Example: "  tandemctl events --since 24h\n  tandemctl events --kind election,truncation --max 0 -o json",
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			req, err := f.request()
			if err != nil {
				return err
			}
			return a.withAPI(cmd.Context(), func(api *adminAPI) error { return a.listEvents(cmd.Context(), api, req, f.most) })
		},
	}
	f.register(cmd, "events")
	cmd.Flags().StringSliceVar(&f.kinds, "kind", nil, "only events of these `kinds`")
	offer(cmd, "kind", operation.EventKindNames()...)
	cmd.Flags().IntVar(&f.most, "max", 100, "print at most this `number` of events; 0 means no limit")
	return cmd
}

func (f *eventFlags) request() (*adminv1.ListEventsRequest, error) {
	if f.most < 0 {
		return nil, usagef("--max %d is negative", f.most)
	}
	since, until, err := f.bounds()
	if err != nil {
		return nil, err
	}
	kinds, err := operation.ParseEventKinds("--kind", f.kinds)
	if err != nil {
		return nil, &usageError{err}
	}
	return &adminv1.ListEventsRequest{Since: grpcx.Timestamp(since), Until: grpcx.Timestamp(until), Kinds: kinds}, nil
}

func (a *app) listEvents(ctx context.Context, api *adminAPI, req *adminv1.ListEventsRequest, most int) error {
	l := a.listing(a.out, "TIME (UTC)", "BROKER", "EPOCH", "KIND", "PAUSE", "TRUNCATED", "WHAT HAPPENED")
	var missing []*adminv1.Failure
	req.Broker, req.PageSize = a.broker, largestPageSize
	for listed := 0; listed == 0 || listed != most; {
		if most > 0 {
			req.PageSize = int32(min(most-listed, largestPageSize))
		}
		page, err := adminv1.NewEventServiceClient(api).ListEvents(ctx, req)
		if errdefs.ClassOf(err) == errdefs.Unimplemented {
			err = admin.ErrNoEvents.WithMsg("the proxy is too old to list events").WithRemedy("upgrade it")
		}
		if err != nil {
			return l.end("", err)
		}
		for _, e := range page.GetEvents() {
			l.add(e, eventCells(e)...)
		}
		listed, missing = listed+len(page.GetEvents()), addMissing(missing, page.GetMissing())
		if req.PageToken = page.GetNextPageToken(); req.GetPageToken() == "" {
			break
		}
	}
	err := l.end("no event matches", api.missing(missing))
	if req.GetPageToken() != "" {
		a.advise("There are older events. Raise --max, or narrow the list with --until or --kind.")
	}
	return err
}

func eventCells(e *admin.Event) []string {
	pause, truncated, text := "-", "-", e.GetSummary()
	if e.GetPause() != nil {
		pause = human.Duration(e.GetPause().AsDuration())
	}
	if e.GetTruncatedBytes() > 0 {
		truncated = human.Size(e.GetTruncatedBytes())
	}
	if len(e.GetVoters()) > 0 {
		text += " Voters: " + strings.Join(e.GetVoters(), ", ") + "."
	}
	if e.GetTraceId() != "" {
		text += " Trace: " + e.GetTraceId()
	}
	return []string{
		stamp(e.GetTime().AsTime().UnixMilli()), e.GetBroker(), itoa(e.GetEpoch()), operation.EventKindName(e.GetKind()),
		pause, truncated, text,
	}
}
