package adminapi

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	"github.com/tandemlog/tandem/pkg/client/clienttest/configtest"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/testkit"
)

func TestOnlyGroupsThatAreIdleEverywhereAreDeleted(t *testing.T) {
	a, b := configtest.Start(t, 1), configtest.Start(t, 1)
	api, hour := adminv1.NewConsumerGroupServiceClient(apiOfGroups(t, nil, a, b)), durationpb.New(time.Hour)
	for _, name := range []string{"TOOLS_CONSUMER", "g1", "g2", "g3", "used-in-b", "z"} {
		a.SetIdle(name, 3*time.Hour)
	}
	inB := map[string]time.Duration{"b1": 0, "b2": 0, "b3": 0, "g2": time.Hour, "used-in-b": time.Minute}
	for name, idle := range inB {
		b.SetIdle(name, idle)
	}
	expect := func(idleFor *durationpb.Duration, want ...string) {
		t.Helper()
		var got []string
		req := &adminv1.ListConsumerGroupsRequest{IdleFor: idleFor, PageSize: 1}
		for more := true; more; more = req.GetPageToken() != "" {
			resp, err := api.ListConsumerGroups(t.Context(), req)
			testkit.Must(t, err)
			for _, g := range resp.GetGroups() {
				got = append(got, fmt.Sprint(g.GetName(), " ", g.GetIdle().AsDuration().Hours()))
			}
			req.PageToken = resp.GetNextPageToken()
		}
		if !slices.Equal(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	}
	remove := func(req *adminv1.DeleteIdleConsumerGroupsRequest, want int64, class errdefs.Class) {
		t.Helper()
		resp, err := Achieved(api.DeleteIdleConsumerGroups(t.Context(), req))
		if resp.GetDeleted() != want || resp.GetMore() || errdefs.ClassOf(err) != class {
			t.Errorf("%v: %v, %v", req, resp, err)
		}
	}
	succeeds := errdefs.ClassOf(nil)
	remove(&adminv1.DeleteIdleConsumerGroupsRequest{}, 0, errdefs.InvalidArgument)
	remove(&adminv1.DeleteIdleConsumerGroupsRequest{IdleFor: hour, ValidateOnly: true}, 4, succeeds)
	b.BeforeCall(func(*configtest.Node, string) error {
		return errdefs.New(errdefs.FailedPrecondition, "BROKEN", "broken")
	})
	remove(&adminv1.DeleteIdleConsumerGroupsRequest{IdleFor: hour, Broker: "a"}, 0, errdefs.FailedPrecondition)
	b.BeforeCall(nil)
	expect(hour, "g1 3", "g2 1", "g3 3", "z 3")
	remove(&adminv1.DeleteIdleConsumerGroupsRequest{IdleFor: hour, Prefix: "g"}, 3, succeeds)
	expect(hour, "z 3")
	expect(nil, "TOOLS_CONSUMER 0", "b1 0", "b2 0", "b3 0", "used-in-b 0", "z 0")
}

func TestPagesOfGroupTotalsHaveEachGroupOnce(t *testing.T) {
	a := configtest.Start(t, 1)
	a.SetEnd("t", 0, 3)
	var want []string
	for i := range 12 {
		name := fmt.Sprintf("g%02d", i)
		if i%4 != 0 { // The others have only offsets.
			a.SetIdle(name, 0)
		}
		if i < 3 || i > 8 {
			a.SetOffset(configtest.Key{Group: name, Topic: "t"}, 1, 0)
			want = append(want, name+" 2")
		}
	}
	api := offsetsOfGroups(t, nil, a)
	var got []string
	req := &adminv1.ListLagRequest{PageSize: 1}
	for more := true; more; more = req.GetPageToken() != "" {
		resp, err := api.ListLag(t.Context(), req)
		testkit.Must(t, err)
		for _, l := range resp.GetLags() {
			got = append(got, fmt.Sprint(l.GetGroup(), " ", l.GetLag()))
		}
		req.PageToken = resp.GetNextPageToken()
	}
	if !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}
