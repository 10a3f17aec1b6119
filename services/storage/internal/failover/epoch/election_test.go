package epoch

import (
	"slices"
	"testing"
	"time"

	"github.com/tandemlog/tandem/services/internal/epochs"
)

// view is slave 1 of the nodes 0, 1 and 2, whose members are agreed. A tick takes a second, the timeout eight.
type view struct {
	e *Elector
	LocalState
	disk DiskHealth
	// master and slave are what the nodes 0 and 2 answer; nil: nothing.
	master, slave *PeerState
}

const viewEnd = 10 * maxLagForPriority

func agreedPeer(id int64) *PeerState {
	return &PeerState{
		NodeID: id, Epochs: epochs.History{entryOf(1, 0, 1)}, Promised: keyOf(1, 1), End: viewEnd, Complete: true,
		Ballot: Ballot{HasFailover: true, Members: []int64{0, 1, 2}, MembersAgreed: true, GrantsVote: true, Priority: 1},
	}
}

func newView() *view {
	v := &view{LocalState: LocalState{Now: time.Unix(1, 0), End: viewEnd}, master: agreedPeer(0), slave: agreedPeer(2)}
	v.master.WritableMaster, v.master.Ballot.Priority, v.master.Ballot.GrantsVote = true, 0, false
	v.Lineage = AfterStepDown(startingMaster().Lineage)
	v.restart()
	v.Lineage.Membership = Membership{PeersHash: PeersHash(v.e.Peers), Members: []int64{0, 1, 2}}
	v.pass(20)
	return v
}

func (v *view) restart() {
	v.e = NewElector(ElectorConfig{
		NodeID: 1, Peers: []string{"node0", "node2"}, RequiredSlaves: 1, Priority: 1, Timeout: 8 * time.Second,
		StallTimeout: 4 * time.Second, Jitter: func(time.Duration) time.Duration { return 0 },
	}, v.LocalState)
}

func (v *view) pass(ticks int) {
	for range ticks {
		v.Now = v.Now.Add(time.Second)
		v.e.Tick(v.LocalState, v.disk)
		for i, h := range []*PeerState{v.master, v.slave} {
			if h != nil {
				v.e.ObservePeerAnswer(v.LocalState, i, v.Now, *h)
			}
		}
	}
}

// leads makes the node the master of both others.
func (v *view) leads() {
	v.Writable, v.Lineage.Role, v.master = true, RoleSyncMaster, agreedPeer(0)
	v.master.Ballot.FollowsCaller, v.slave.Ballot.FollowsCaller = true, true
	v.e.OnWritable(v.LocalState)
}

func TestTheQuorumOfAnElection(t *testing.T) {
	for _, tc := range []struct {
		n, required int
		peers       string // c: complete, i: incomplete, r: has refused
		want        LeadAction
	}{
		{3, 1, "", LeadWait},
		{3, 1, "c", LeadNow},
		{3, 1, "rr", LeadWait},
		{3, 1, "ir", LeadWait},
		{3, 1, "ii", LeadNow},
		{4, 1, "c", LeadWait},
		{4, 1, "cc", LeadNow},
		{5, 1, "cc", LeadWait},
		{5, 1, "ccc", LeadNow},
		{5, 2, "cii", LeadWait},
		{5, 2, "ccrr", LeadNow},
	} {
		v := newView()
		s := v.e.LeadFacts(v.LocalState)
		s.NumNodes, s.RequiredSlaves, s.ProposedEpoch = tc.n, tc.required, keyOf(2, 2)
		s.Lineage.GroupAcks = RequiredAcks{tc.required, tc.required, 0}
		for _, kind := range tc.peers {
			v.slave.GavePromise, v.slave.Complete = kind != 'r', kind != 'i'
			s.Peers = append(s.Peers, *v.slave)
		}
		if d := DecideCandidateStep(s); d.Action != tc.want || d.HasMajority != (tc.want == LeadNow) {
			t.Errorf("%+v: %+v", tc, d)
		}
	}
}

func TestANewMasterGetsTheTimeToFindItsSlaves(t *testing.T) {
	v := newView()
	v.master = agreedPeer(0)
	v.master.Ballot.Priority = 0
	v.slave.WritableMaster, v.slave.Ballot.CannotServeReason, v.slave.Ballot.Priority = true, ReasonTooFewSlaves, 0
	v.slave.Epochs, v.slave.Promised = epochs.History{entryOf(1, 0, 1), entryOf(3, viewEnd, 3)}, keyOf(3, 3)
	v.Lineage.Epochs, v.Lineage.Promised = v.slave.Epochs, v.slave.Promised
	for tick := range 10 {
		v.pass(1)
		if _, stands := v.e.DecideCandidacy(v.LocalState); stands != (tick >= 8) {
			t.Errorf("%d s after the first answer of the new master, the node stands: %t", tick, stands)
		}
	}
}

func TestAnEmptyNodeLetsARestoredPeerBeTheFirstMaster(t *testing.T) {
	for priority, wantStands := range []bool{true, false} {
		v := newView()
		v.master, v.End, v.Lineage.Epochs, v.Lineage.Promised = agreedPeer(0), 0, nil, epochs.Key{}
		v.master.Epochs, v.master.Promised, v.master.Ballot.Priority = nil, epochs.Key{}, priority
		v.slave.Epochs, v.slave.Promised, v.slave.End = nil, epochs.Key{}, 0
		v.pass(30)
		if _, stands := v.e.DecideCandidacy(v.LocalState); stands != wantStands {
			t.Errorf("beside a restored peer with the priority %d, the node stands: %t", priority, stands)
		}
	}
}

// TestVotes has node 2 ask for a promise when the master has been silent for longer than the timeout.
func TestVotes(t *testing.T) {
	var v *view
	var r PromiseRequest
	serves := func() { v.master = newView().master; v.pass(1); v.master = nil }
	starts := func() { v.restart(); v.pass(2) }
	for name, tc := range map[string]struct {
		change func()
		want   string
	}{
		"silence":                   {func() {}, ""},
		"a master a timeout ago":    {func() { serves(); v.pass(8) }, voteMasterServes},
		"the caller was that":       {func() { serves(); r.NodeID = 0 }, ""},
		"an outdated master":        {func() { serves(); v.Lineage.Promised = keyOf(2, 9) }, ""},
		"an operator's order":       {func() { serves(); r.IsElection = false }, ""},
		"it serves":                 {func() { v.leads(); v.pass(9) }, voteMasterServes},
		"it cannot serve":           {func() { v.leads(); v.disk.Full = true; v.pass(9) }, ""},
		"its disk is stalled":       {func() { v.disk.Busy = true; v.pass(6) }, voteDiskStalled},
		"other members":             {func() { r.Members = []int64{1, 2, 3} }, voteOtherMembers},
		"after a start":             {starts, voteNotAwake},
		"the last master is back":   {func() { starts(); r.WasMaster = true }, ""},
		"an earlier master is back": {func() { starts(); r.WasMaster, r.HighestEpoch = true, 0 }, voteNotAwake},
		"in a pause":                {func() { v.Now = v.Now.Add(5 * time.Second) }, voteNotAwake},
		"after a pause":             {func() { v.Now = v.Now.Add(4 * time.Second); v.pass(8) }, voteNotAwake},
		"isolated":                  {func() { v.slave = nil; v.pass(7) }, voteNotAwake},
		"promised to another":       {func() { v.e.OnPromised(v.LocalState, 0); v.pass(8) }, voteOtherCandidate},
		"promised long ago":         {func() { v.e.OnPromised(v.LocalState, 0); v.pass(9) }, ""},
		"promised to the caller":    {func() { v.e.OnPromised(v.LocalState, 2) }, ""},
		"it is a candidate":         {func() { v.e.OnCandidacy(v.LocalState) }, voteOtherCandidate},
		"with a shorter log":        {func() { v.e.OnCandidacy(v.LocalState); v.End-- }, ""},
		"but a higher number":       {func() { v.e.OnCandidacy(v.LocalState); v.End--; v.Lineage.CandidateEpoch.Number = 4 }, voteOtherCandidate},
	} {
		v, r = newView(), PromiseRequest{
			NodeID: 2, Epoch: keyOf(3, 3), IsElection: true, HighestEpoch: 1, Members: []int64{0, 1, 2},
		}
		v.master = nil
		v.pass(9)
		tc.change()
		if got := v.e.PromiseRefusal(v.LocalState, r); got != tc.want {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
	}
}

func TestWhenASlaveIsACandidate(t *testing.T) {
	const first, second, not = 9, 12, 40 // ticks of silence
	for name, tc := range map[string]struct {
		change func(*view)
		want   int
	}{
		"the lower id":             {func(*view) {}, first},
		"a shorter log":            {func(v *view) { v.End-- }, second},
		"a lower priority":         {func(v *view) { v.End++; v.slave.Ballot.Priority = 2 }, second},
		"priority, near the best":  {func(v *view) { v.End -= maxLagForPriority; v.e.Priority = 2 }, first},
		"priority, far behind":     {func(v *view) { v.End -= maxLagForPriority + 1; v.e.Priority = 2 }, second},
		"priority, an older epoch": {func(v *view) { v.slave.Epochs = epochs.History{entryOf(2, 0, 2)}; v.e.Priority = 2 }, second},
		"the best has priority 0":  {func(v *view) { v.End, v.slave.Ballot.Priority = 0, 0 }, first},
		"priority 0":               {func(v *view) { v.e.Priority = 0 }, not},
		"a full disk":              {func(v *view) { v.disk.Full = true }, not},
		"not complete":             {func(v *view) { v.Lineage.Unclean = true }, not},
		"stopping":                 {func(v *view) { v.Stopping = true }, not},
		"no vote":                  {func(v *view) { v.slave.Ballot.GrantsVote = false }, not},
		"not agreed":               {func(v *view) { v.Lineage.Membership = Membership{} }, not},
		"demoted":                  {func(v *view) { v.e.OnDemoted(v.LocalState) }, 24},
		"the last master": {
			func(v *view) { v.Lineage.Role = RoleSyncMaster; v.restart(); v.Lineage.Role = RoleSlave }, 1,
		},
	} {
		v, ticks := newView(), 0
		v.master = nil
		tc.change(v)
		for ok := false; !ok && ticks < not; ticks++ {
			v.pass(1)
			_, ok = v.e.DecideCandidacy(v.LocalState)
		}
		if ticks != tc.want {
			t.Errorf("%s: after %d ticks, want %d", name, ticks, tc.want)
		}
	}
}

func TestACandidateTakesTheBestLog(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(a, b *PeerState)
		from   int
	}{
		"its own":           {func(a, _ *PeerState) { a.End-- }, None},
		"the longest":       {func(a, b *PeerState) { a.End++; b.End += 2 }, 1},
		"the newest epoch":  {func(a, b *PeerState) { a.Epochs, a.End = epochs.History{entryOf(2, 5, 2)}, 5; b.End++ }, 0},
		"which it reached":  {func(a, _ *PeerState) { a.Epochs, a.End = epochs.History{entryOf(2, 5, 2)}, 4 }, None},
		"an incomplete one": {func(a, _ *PeerState) { a.End++; a.Complete = false }, 0},
		"without a promise": {func(a, _ *PeerState) { a.End++; a.GavePromise = false }, None},
	} {
		v := newView()
		s := v.e.LeadFacts(v.LocalState)
		v.slave.GavePromise = true
		s.ProposedEpoch, s.Peers = keyOf(3, 3), []PeerState{*v.slave, *v.slave}
		tc.change(&s.Peers[0], &s.Peers[1])
		want := LeadDecision{Action: LeadCopy, CopyFromPeer: tc.from}
		if tc.from == None {
			want = LeadDecision{Action: LeadNow, Epoch: s.ProposedEpoch, GroupAcks: RequiredAcks{1, 1, 0}, HasMajority: true, HasAllConfirmed: true}
		}
		if d := DecideCandidateStep(s); d != want {
			t.Errorf("%s: %+v", name, d)
		}
	}
}

func TestACandidateTruncatesOnlyForThePromisedLog(t *testing.T) {
	list := epochs.History{entryOf(1, 0, 1), entryOf(2, 40, 2)}
	a := FollowAnswer{Action: ActionTruncate, Offset: 40, Epochs: list, End: 50, FileSize: 1000}
	for name, tc := range map[string]struct {
		source *PeerState
		reason string
	}{
		"as promised":  {&PeerState{Epochs: list, End: 50}, ""},
		"shorter":      {&PeerState{Epochs: list, End: 51}, ReasonSourceChanged},
		"other epochs": {&PeerState{Epochs: list[:1], End: 50}, ReasonSourceChanged},
		"no election":  {nil, ReasonLogDiverges},
	} {
		p := DecideFollowPlan(SlaveState{Lineage: newView().Lineage, End: 100, CopiesToLead: true, CopySource: tc.source}, a)
		if p.Reason != tc.reason || (p.Truncate && p.SaveRollback && p.RollbackFrom == 40) != (tc.reason == "") {
			t.Errorf("%s: %+v", name, p)
		}
	}
}

func TestSuccessors(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(*view)
		want   []int
	}{
		"equal":         {func(*view) {}, []int{0, 1}},
		"preferred":     {func(v *view) { v.slave.Ballot.Priority = 2 }, []int{1, 0}},
		"priority 0":    {func(v *view) { v.slave.Ballot.Priority = 0 }, []int{0}},
		"silent":        {func(v *view) { v.slave = nil }, []int{0}},
		"another epoch": {func(v *view) { v.slave.Epochs = nil }, []int{0}},
	} {
		v := newView()
		v.leads()
		tc.change(v)
		v.pass(5)
		if got := v.e.Successors(v.LocalState); !slices.Equal(got, tc.want) {
			t.Errorf("%s: %v, want %v", name, got, tc.want)
		}
	}
}

func TestEquallyFullDisksCauseNoElection(t *testing.T) {
	for name, tc := range map[string]struct{ nearlyFull, masterLost, stands bool }{
		"this node has space":  {false, false, true},
		"this node is as full": {true, false, false},
		"the master is lost":   {true, true, true},
	} {
		v := newView()
		v.master.Ballot.CannotServeReason, v.disk.NearlyFull = ReasonDiskFull, tc.nearlyFull
		v.pass(10)
		if tc.masterLost {
			v.master = nil
		}
		v.pass(30)
		if _, stands := v.e.DecideCandidacy(v.LocalState); stands != tc.stands {
			t.Errorf("%s: it is a candidate: %t", name, stands)
		}
	}
}
