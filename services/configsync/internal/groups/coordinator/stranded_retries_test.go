package coordinator

import (
	"math"
	"testing"
	"time"

	"github.com/tandemlog/tandem/services/configsync/internal/tables/registry"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// The members of G read only U. A retry that names T as its origin must not reach the group G_T.
func TestARetryIsNotForwardedToAnotherGroup(t *testing.T) {
	simulate(t, func(r *rig) {
		_, err := r.tables.PutTopic(r.t.Context(), entry.NewTopic("U"), registry.Precondition{})
		r.must(err)
		_, err = r.tables.PutGroup(r.t.Context(), entry.NewGroup("G_T"), registry.Precondition{})
		r.must(err)
		r.put("%RETRY%G", 0, 1)
		r.expect(&request{Topic: "U", ClientId: "m"})
		pass(time.Minute)
		ends := r.ends(math.MaxInt64)
		foreign, dead := ends.Max("%RETRY%G_T", 0), ends.Max("%DLQ%G", 0)
		r.check(foreign == 0 && dead == 1, "%d retries of G_T and %d dead letters of G, want 0 and 1", foreign, dead)
	})
}
