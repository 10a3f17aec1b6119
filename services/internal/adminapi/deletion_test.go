package adminapi

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	"github.com/tandemlog/tandem/pkg/client/clienttest/configtest"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/testkit"
)

func TestADeletionOfIdleGroupsWarnsOfWhatItCanAndCannotCount(t *testing.T) {
	a, b := configtest.Start(t, 1), configtest.Start(t, 1)
	for _, g := range []*configtest.Group{a, b} {
		g.SetEnd("t", 0, 5)
		for group, offset := range map[string]int64{"behind": 2, "done": 5, "busy": 0} {
			g.SetOffset(configtest.Key{Group: group, Topic: "t"}, offset, 0)
			g.SetIdle(group, 2*time.Hour)
		}
	}
	b.SetIdle("busy", 0)
	api := adminv1.NewConsumerGroupServiceClient(apiOfGroups(t, nil, a, b))
	expect := func(want ...string) {
		t.Helper()
		resp, err := api.DeleteIdleConsumerGroups(t.Context(),
			&adminv1.DeleteIdleConsumerGroupsRequest{IdleFor: durationpb.New(time.Hour), ValidateOnly: true})
		testkit.Must(t, err)
		if len(resp.GetWarnings()) != len(want) {
			t.Fatalf("got %v, want %q", resp, want)
		}
		for i, w := range resp.GetWarnings() {
			if w.GetCode() != warnUnread || !strings.Contains(w.GetMessage()+".", want[i]) {
				t.Errorf("got %v, want %q", w, want[i])
			}
		}
	}
	expect("unread by behind (6).")
	b.BeforeCall(func(_ *configtest.Node, method string) error {
		if method == "ListLag" {
			return errdefs.New(errdefs.Internal, "PLANTED", "broken")
		}
		return nil
	})
	expect("unread by behind (3).", "could be counted: 1 of 2 broker groups failed: b:")
}
