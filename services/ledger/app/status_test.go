package app

import (
	"slices"
	"testing"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
)

// TestAPeerThatIsBack: the reason that a leader reports for a member that was away, and had entries of its own, disappears when the member follows again.
func TestAPeerThatIsBack(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3)
	startAll(g[:2])
	c := newClient(t)
	last := c.put(g[:2], "x").GetIndex()
	l, late := leader(t, g[:2]), g[2]
	of := func(st *ledgerv1.StatusResponse) *ledgerv1.Follower {
		return st.GetFollowers()[slices.IndexFunc(st.GetFollowers(), func(f *ledgerv1.Follower) bool { return f.GetId() == late.cfg.SelfID })]
	}
	l.await("a member that is away", func(st *ledgerv1.StatusResponse) bool { return of(st).GetLastError() != "" })
	late.bootstrap().start()
	l.await("no old news of it", func(st *ledgerv1.StatusResponse) bool {
		f := of(st)
		return f.GetMatchIndex() >= last && f.GetLastError() == "" && f.GetRefused() == ledgerv1.Reason_REASON_UNSPECIFIED
	})
}
