package epoch

import (
	"strings"
	"testing"
)

func TestDecideGroup(t *testing.T) {
	others := []int64{0, 1, 3}
	for name, tc := range map[string]struct {
		change        func(*view)
		before, after bool // agreed
	}{
		"master, all follow":         {(*view).leads, false, true},
		"master, one is behind":      {func(v *view) { v.leads(); v.End++ }, false, false},
		"master, one is silent":      {func(v *view) { v.leads(); v.slave = nil }, false, false},
		"master, one is incomplete":  {func(v *view) { v.leads(); v.slave.Complete = false }, false, false},
		"master, one has others":     {func(v *view) { v.leads(); v.slave.Ballot.Members = others }, false, false},
		"master, one id twice":       {func(v *view) { v.leads(); v.slave.NodeID = 0 }, false, false},
		"master, one changes later":  {func(v *view) { v.leads(); v.slave.Ballot = Ballot{} }, true, true},
		"slave of an agreed master":  {func(*view) {}, false, true},
		"of an outdated one":         {func(v *view) { v.Lineage.Promised = keyOf(2, 2) }, false, false},
		"of one that has not agreed": {func(v *view) { v.master.Ballot.MembersAgreed = false }, false, false},
		"of one with others":         {func(v *view) { v.master.Ballot.Members = others }, true, false},
		"of one without failover":    {func(v *view) { v.master.Ballot = Ballot{} }, true, false},
		"of none":                    {func(v *view) { v.master = nil }, true, true},
	} {
		v := newView()
		tc.change(v)
		if !tc.before {
			v.Lineage.Membership = Membership{}
		}
		v.pass(9)
		g, changed := v.e.DecideMembership(v.LocalState, v.End == viewEnd)
		v.Lineage.Membership = g
		if v.e.MembersAgreed(v.LocalState) != tc.after || changed != (tc.before != tc.after) {
			t.Errorf("%s: %+v, changed %t", name, g, changed)
		}
	}
}

func TestWhatEndsAnAgreement(t *testing.T) {
	l := newView().Lineage
	promised := func(members ...int64) Lineage {
		return DecidePromise(l, PromiseRequest{Epoch: keyOf(2, 2), Members: members}, nil).NextLineage
	}
	for name, tc := range map[string]struct {
		next Lineage
		ends bool
	}{
		"peers in another order":     {AfterBoot(l, StartupFacts{PeersHash: PeersHash([]string{"node2", "node0"})}), false},
		"other peers":                {AfterBoot(l, StartupFacts{PeersHash: PeersHash([]string{"node0", "node3"})}), true},
		"failover is off":            {AfterBoot(l, StartupFacts{}), true},
		"a restored lineage":         {AfterBoot(l, StartupFacts{PeersHash: l.Membership.PeersHash, LineageFromBackup: true}), true},
		"a promise":                  {promised(0, 1, 2), false},
		"to a node with others":      {promised(0, 1, 3), true},
		"to a node without failover": {promised(), true},
	} {
		if tc.next.Membership.agreed() == tc.ends {
			t.Errorf("%s: %+v", name, tc.next.Membership)
		}
	}
}

// TestReadiness asks slave 1, while the other slave has priority 0.
func TestReadiness(t *testing.T) {
	for name, tc := range map[string]struct {
		change         func(*view)
		reason, remedy string
		own            bool // the reason is this node's obstacle too
	}{
		"ready":           {func(*view) {}, "", "", false},
		"master silent":   {func(v *view) { v.master = nil }, ReasonNoMaster, "no answer from node0", false},
		"master unable":   {func(v *view) { v.master.Ballot.CannotServeReason = ReasonDiskFull }, ReasonNoMaster, "wait", false},
		"peer silent":     {func(v *view) { v.slave = nil }, ReasonNoQuorum, "no answer from node2", true},
		"peer incomplete": {func(v *view) { v.slave.Complete = false }, ReasonNoQuorum, "node2 is not complete", true},
		"peer off":        {func(v *view) { v.slave.Ballot = Ballot{} }, ReasonConfigDiffers, "node2 has no", true},
		"peer differs":    {func(v *view) { v.slave.Ballot.Members[0] = 3 }, ReasonConfigDiffers, "[3 1 2]", true},
		"peer not agreed": {func(v *view) { v.slave.Ballot.MembersAgreed = false }, ReasonNotAgreed, "is new", true},
		"not agreed":      {func(v *view) { v.Lineage.Membership = Membership{} }, ReasonNotAgreed, "is new", true},
		"incomplete":      {func(v *view) { v.Lineage.Unclean = true }, ReasonNotComplete, "caught up", true},
		"priority 0":      {func(v *view) { v.e.Priority = 0 }, ReasonPriorityZero, "ha.priority", true},
		"stopping":        {func(v *view) { v.Stopping = true }, ReasonStopping, "start", true},
		"disk full":       {func(v *view) { v.disk.Full = true }, ReasonDiskFull, "space", true},
		"disk stalled":    {func(v *view) { v.disk.Busy = true }, ReasonDiskStalled, "does not end", true},
		"as master":       {(*view).leads, "", "", false},
		"no slave has tables": {func(v *view) {
			v.ConfigSync.State, v.master.Ballot.ConfigSync, v.master.Ballot.Tables.ChangeCount = SyncUp, SyncUp, 1
		}, ReasonNoTables, "config status", false},
		"the other slave has tables": {func(v *view) {
			v.ConfigSync.State, v.slave.Ballot.ConfigSync, v.slave.Ballot.Tables.ChangeCount = SyncUp, SyncUp, 1
		}, "", "", false},
		"the other slave had tables, and is down": {func(v *view) {
			v.ConfigSync.State, v.slave.Ballot.ConfigSync, v.slave.Ballot.Tables.ChangeCount = SyncUp, SyncDown, 1
		}, ReasonNoTables, "config status", false},
		"as master, no slave has tables": {func(v *view) {
			v.leads()
			v.ConfigSync.Tables.ChangeCount, v.slave.Ballot.ConfigSync = 1, SyncSteady
		}, ReasonNoTables, "config status", false},
		"as master, a ballot from before its election": {func(v *view) {
			v.leads()
			v.master.Ballot.MembersAgreed = false
		}, ReasonNotAgreed, "is new", false},
		"as master, a slave's disk full": {func(v *view) {
			v.leads()
			v.master.Ballot.TakeoverObstacle = ReasonDiskFull
		}, ReasonDiskFull, "node0 reports DISK_FULL", false},
	} {
		v := newView()
		v.slave.Ballot.TakeoverObstacle = ReasonPriorityZero
		tc.change(v)
		v.pass(9)
		r, obstacle := v.e.Readiness(v.LocalState), ""
		if tc.own {
			obstacle = tc.reason
		}
		if r.NotReadyReason != tc.reason || r.TakeoverObstacle != obstacle ||
			!strings.Contains(r.NotReadyRemedy, tc.remedy) ||
			(r.MasterSilence > 0) != (tc.reason == ReasonNoMaster) {
			t.Errorf("%s: %+v", name, r)
		}
		if b := v.e.Ballot(v.LocalState, PromiseRequest{}); b.TakeoverObstacle != obstacle {
			t.Errorf("%s: its ballot is %+v", name, b)
		}
	}
}
