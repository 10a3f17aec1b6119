package classic

import (
	"strings"
	"testing"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

// A coordinator of release 4 ends the stream at a long id, which must not keep it from the proxy's other members.
func TestALongIDIsLeftOutAfterACoordinatorHasRefusedIt(t *testing.T) {
	b, now := new(broker), time.Now()
	g := &group{presences: map[*conn]*presence{}, views: map[*broker]*view{b: {}}, locks: map[lockedQueue]heldLock{}}
	for i, id := range []string{"short", strings.Repeat("i", 256)} {
		g.presences[&conn{only: b}] = &presence{member: &member{Puller: &configsyncv1.Puller{ClientId: id}}}
		g.locks[lockedQueue{b, queue{"T", int32(i)}}] = heldLock{owner: id, at: now}
	}
	for field, want := range map[string]int{"client_id": 1, "group": 2} {
		b.shortIDs.Store(refusesID(grpcx.ToStatus(errdefs.Invalid(field, "is too long"))))
		if r := g.report(b, now); len(r.GetPullers()) != want || len(r.GetLocks()) != want {
			t.Errorf("after a refusal of %s the report is %v", field, r)
		}
	}
}
