package rpc

import (
	"context"
	"testing"

	"google.golang.org/grpc"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/testkit/rightstest"
)

// firstStatus is a stream that ends with its first answer.
type firstStatus struct {
	grpc.ServerStream

	ctx    context.Context //nolint:containedctx // a stream has one
	status *storagev1.StatusResponse
}

func (s *firstStatus) Context() context.Context { return s.ctx }

func (s *firstStatus) Send(r *storagev1.WatchStatusResponse) error {
	s.status = r.GetStatus()
	return context.Canceled
}

func TestStatusNamesOnlyDamagedTopicsThatTheCallerMaySee(t *testing.T) {
	keys := rightstest.New(t)
	guard, err := authz.Open(authz.Options{Section: keys.Section(authz.Enforce), Cluster: "c"})
	if err != nil {
		t.Fatal(err)
	}
	guard.Install(keys.Document(keys.Account("shop", "Pub Topic:orders"), keys.Account("hr", "Pub Topic:payroll"),
		keys.Account("watcher", "Get Cluster:*")))
	const unit = "payroll/0 unit 7"
	admin := &Admin{Compose: func() *storagev1.StatusResponse {
		return &storagev1.StatusResponse{Damage: &storagev1.KnownDamage{Places: []*storagev1.DamagedPlace{{Unit: unit}, {}}}}
	}}
	for account, want := range map[string]string{"shop": "(a topic)/0 unit 7", "hr": unit, "watcher": unit} {
		who := guard.NewCaller("test", authz.Origin{}, account, authz.ByToken(rightstest.As(account).Token()))
		stream := &firstStatus{ctx: authz.NewContext(t.Context(), who)}
		_ = admin.WatchStatus(&storagev1.WatchStatusRequest{}, stream)
		asked, _ := admin.Status(stream.ctx, nil)
		for _, s := range []*storagev1.StatusResponse{asked, stream.status} {
			if places := s.GetDamage().GetPlaces(); len(places) != 2 || places[0].GetUnit() != want || places[1].GetUnit() != "" {
				t.Errorf("%s sees %v, want %s", account, places, want)
			}
		}
	}
}
