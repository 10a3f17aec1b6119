package app

import (
	"net/netip"
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/spawn"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/release"
)

// TestReleasedIdleTimes opens the folder of a broker with three consumer groups. When it stopped, "abandoned" had been
// idle for minutes, "unused" had never been used, and "busy" had just committed. The idle times go on, but an outage
// does not make a group idle.
func TestReleasedIdleTimes(t *testing.T) {
	t.Parallel()
	release.Each(t, 9, func(t *testing.T, from release.Release) {
		stopped := release.Stored[timestamppb.Timestamp](t, from, "broker", "idle-time")[0].AsTime()
		started := time.Now()
		if started.Before(stopped) {
			t.Skip("the clock of this machine is behind that of the release")
		}
		r := unpackReleased(t, from)
		r.dir = filepath.Join(r.dir, "idle")
		r.keyFile = filepath.Join(r.dir, "cluster.key")
		r.startOn("data")
		have := r.groupActivities()
		groups := release.Stored[configsyncv1.ListGroupActivityResponse_Group](t, from, "broker", "idle-group")
		for _, want := range groups {
			idleSince := stopped.Add(-want.GetActivity().GetIdle().AsDuration())
			if want.GetName() == "busy" {
				idleSince = started
			}
			const rounding = 3 * time.Second
			least, most := started.Sub(idleSince)-rounding, time.Since(idleSince)+rounding
			got := have[want.GetName()]
			idle := got.GetIdle().AsDuration()
			if got == nil || idle < least || idle > most || got.GetNeverUsed() != want.GetActivity().GetNeverUsed() {
				t.Errorf("got %v, want %v to %v of idle time; the release had %v", got, least, most, want)
			}
		}
	})
}

func (r *released) groupActivities() map[string]*configsyncv1.GroupActivity {
	storage := netip.MustParseAddrPort(r.addr)
	service := configsyncv1.NewCoordinatorServiceClient(r.dial(spawn.Loopback(int(storage.Port()) + toConfigSync)))
	activities := map[string]*configsyncv1.GroupActivity{}
	testkit.Eventually(r.t, "a coordinator", func() bool {
		list, err := service.ListGroupActivity(r.t.Context(), &configsyncv1.ListGroupActivityRequest{})
		for _, group := range list.GetGroups() {
			activities[group.GetName()] = group.GetActivity()
		}
		return err == nil
	})
	return activities
}
