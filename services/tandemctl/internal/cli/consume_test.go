package cli

import (
	"strings"
	"testing"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/clienttest"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
)

func TestConsumeSaysWhatIsWrong(t *testing.T) {
	s := clienttest.Start(t, clienttest.Options{})
	for args, want := range map[string]string{
		"-t demo":               "--group is missing",
		"-g g":                  "--topic is missing",
		"-t demo -g g --from 7": "neither first nor next",
		"-t demo -g g":          "this is not", // a storage answers there
	} {
		r := ctl(t, s.Addr(), "", strings.Fields("consume --config-addr "+s.Addr()+" "+args)...)
		if r.code == exitOK || !strings.Contains(r.err, want) {
			t.Errorf("%s: %+v", args, r)
		}
	}
}

func TestShowMembers(t *testing.T) {
	var out strings.Builder
	(&app{out: &out, errOut: &out}).showMembers(&coordinator.Description{
		MemberCount: 1, Mixed: true,
		Members: []*configsyncv1.GroupMember{{ClientId: "a", InFlight: 2, Subscriptions: []*coordinator.Subscription{{Topic: "t"}}}},
		Queues:  []*configsyncv1.GroupQueue{{Topic: "t", Floor: 5, Next: 9, End: 20, InFlight: 2, Due: 1, MaxAttempts: 3, LockedBy: "a"}},
	})
	for _, want := range []string{"1 member ", " 2 t (*) ", " t 0 5 11 2 1 3 a ", "both kinds"} {
		if !strings.Contains(strings.Join(strings.Fields(out.String()), " "), want) {
			t.Errorf("%q is missing in\n%s", want, &out)
		}
	}
}
