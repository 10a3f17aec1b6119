package adminapi

import (
	"context"
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/clienttest"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/testkit"
)

// eventStorage is a storage that has elections. Without any it is silent.
type eventStorage struct {
	storagev1.UnimplementedEventServiceServer

	epochs    []int64 // the newest first
	truncated int64
}

func (s eventStorage) ListEvents(
	ctx context.Context, req *storagev1.ListEventsRequest,
) (*storagev1.ListEventsResponse, error) {
	if len(s.epochs) == 0 {
		<-ctx.Done()
	}
	out := &storagev1.ListEventsResponse{}
	for _, number := range s.epochs {
		id := fmt.Sprint(number)
		if (req.GetBeforeId() == "" || id < req.GetBeforeId()) && len(out.GetEvents()) < int(req.GetMaxEvents()) {
			out.Events = append(out.Events, &storagev1.Event{
				Id: id, Epoch: number, Kind: storagev1.EventKind_EVENT_KIND_ELECTION, Cause: "MASTER_CRASHED",
				Node: "new:1", PreviousMaster: "old:1", TruncatedBytes: s.truncated,
			})
		}
	}
	return out, ctx.Err()
}

func (s eventStorage) start(t *testing.T) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	testkit.Must(t, err)
	server := grpc.NewServer()
	storagev1.RegisterEventServiceServer(server, s)
	go server.Serve(l)
	t.Cleanup(server.Stop)
	return l.Addr().String()
}

func eventAPI(t *testing.T, patience time.Duration, groups ...admin.Nodes) adminv1.EventServiceClient {
	o := admin.Options{Patience: patience, Timeout: time.Hour}
	c, err := admin.OpenAt(t.Context(), admin.Layout{Brokers: groups}, o)
	testkit.Must(t, err)
	t.Cleanup(func() { c.Close() })
	conn, stop, err := InProcess(c)
	testkit.Must(t, err)
	t.Cleanup(stop)
	return adminv1.NewEventServiceClient(conn)
}

func TestEventsOfAllStoragesAreMergedAndPaged(t *testing.T) {
	old := clienttest.Start(t, clienttest.Options{}).Addr()
	api := eventAPI(t, time.Minute,
		admin.Nodes{Name: "a", Storages: []string{
			eventStorage{epochs: []int64{6, 4, 1}}.start(t), old, eventStorage{epochs: []int64{4, 3}, truncated: 9}.start(t),
		}},
		admin.Nodes{Name: "b", Storages: []string{eventStorage{epochs: []int64{5, 2}}.start(t)}},
		admin.Nodes{Name: "c", Storages: []string{old}})
	var got []string
	for req := (&adminv1.ListEventsRequest{PageSize: 2}); len(got) == 0 || req.GetPageToken() != ""; {
		page, err := api.ListEvents(t.Context(), req)
		testkit.Must(t, err)
		if m := page.GetMissing(); len(m) != 1 || m[0].GetBroker() != "c" || m[0].GetReason() != "VERSION_TOO_OLD" {
			t.Fatalf("these broker groups are missing: %v", m)
		}
		const summary = "new:1 was elected because the master old:1 had crashed."
		if len(page.GetEvents()) != 2 || page.GetEvents()[0].GetSummary() != summary {
			t.Fatalf("a page has %v", page.GetEvents())
		}
		for _, e := range page.GetEvents() {
			got = append(got, fmt.Sprint(e.GetBroker(), e.GetEpoch(), "/", e.GetTruncatedBytes()))
		}
		req.PageToken = page.GetNextPageToken()
	}
	if want := []string{"a6/0", "b5/0", "a4/9", "a3/9", "b2/0", "a1/0"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	_, err := api.ListEvents(t.Context(), &adminv1.ListEventsRequest{Broker: "c"})
	testkit.WantError(t, err, admin.ErrNoEvents)
}

func TestASilentStorageHardlyDelaysTheEvents(t *testing.T) {
	api := eventAPI(t, time.Millisecond,
		admin.Nodes{Name: "a", Storages: []string{eventStorage{}.start(t), eventStorage{epochs: []int64{1}}.start(t)}})
	ctx, cancel := context.WithTimeout(t.Context(), 2*testkit.Patience)
	defer cancel()
	began := time.Now()
	page, err := api.ListEvents(ctx, &adminv1.ListEventsRequest{})
	if took := time.Since(began); len(page.GetEvents()) != 1 || len(page.GetMissing()) > 0 || took > testkit.Patience {
		t.Errorf("got %v, %v after %v", page, err, took)
	}
}

func TestAWrongRequestForEventsNamesItsField(t *testing.T) {
	api := eventAPI(t, time.Minute, admin.Nodes{Name: "a"})
	for req, field := range map[*adminv1.ListEventsRequest]string{
		{PageSize: -1}:                             "page_size",
		{PageToken: "another"}:                     "page_token",
		{Kinds: []storagev1.EventKind{0}}:          "kinds",
		{Kinds: []storagev1.EventKind{99}}:         "kinds",
		{Since: &timestamppb.Timestamp{Nanos: -1}}: "since",
		{Since: timestamppb.Now(), Until: &timestamppb.Timestamp{Seconds: 1}}: "until",
	} {
		_, err := api.ListEvents(t.Context(), req)
		if errdefs.ClassOf(err) != errdefs.InvalidArgument || errdefs.As(err).Field != field {
			t.Errorf("%v: %v, want an error about %s", req, err, field)
		}
	}
}
