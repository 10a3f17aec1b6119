package app

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/testkit"
)

// awaitID waits until all have the same settled id, and returns it.
func awaitID(group ...*testNode) (id uint64) {
	for _, s := range group {
		s.t.Helper()
		id = s.await("the id", func(st *ledgerv1.StatusResponse) bool {
			return st.GetGroupIdSettled() && (id == 0 || st.GetGroupId() == id)
		}).GetGroupId()
	}
	return id
}

func (s *testNode) awaitReason(part string) *ledgerv1.StatusResponse {
	s.t.Helper()
	return s.await(part, func(st *ledgerv1.StatusResponse) bool { return strings.Contains(st.GetReason(), part) })
}

func (s *testNode) tryBootstrapAll(ctx context.Context) (*ledgerv1.BootstrapResponse, error) {
	return s.admin().Bootstrap(ctx, &ledgerv1.BootstrapRequest{Members: memberIDs})
}

// TestNodeOfAnEarlierGroup: the founders lose their disks while an added member is down, and are bootstrapped again.
// That member has the higher term and the longer log. It gets no vote, and neither log changes.
func TestNodeOfAnEarlierGroup(t *testing.T) {
	t.Parallel()
	all, admin := withSpares(t, 1)
	founders, earlier := all[:3], all[3]
	change(admin, ledger.AddMember, earlier)
	earlier.awaitMembers(change(admin, ledger.PromoteMember, earlier).GetMembersIndex())
	oldID := awaitID(all...)
	for _, s := range all {
		s.crash()
	}
	startEmpty(founders...)

	earlier.start()
	founders[1].awaitReason("n3 takes it for a member")
	_, err := founders[1].tryBootstrapAll(t.Context())
	if e := wantReason(t, "a bootstrap beside it", err, "GROUP_EXISTS"); e.Meta["claimed_by"] != "n3" {
		t.Errorf("%v", e)
	}
	had := earlier.status()
	earlier.end()

	startEmpty(founders...)
	made, err := founders[0].tryBootstrapAll(t.Context())
	if err != nil || made.GetGroupId() == oldID || made.GetGroupId() != awaitID(founders...) {
		t.Fatal(made, err)
	}
	earlier.start() // before the first election, which it would win
	last := newClient(t).put(founders, "new").GetIndex()
	st := earlier.awaitReason("another group")
	if st.GetLastIndex() != had.GetLastIndex() || st.GetTerm() != had.GetTerm() || !strings.Contains(st.GetRemedy(), "keep") {
		t.Errorf("%v", st)
	}
	for _, s := range founders {
		if got := s.bodies(last); !slices.Equal(got, []string{"new"}) {
			t.Errorf("%s has %v", s.cfg.SelfID, got)
		}
	}
	// Nor does a node of a release without ids get a vote.
	_, err = founders[0].vote(t.Context(), "n1", 99)
	wantReason(t, "a vote without an id", err, "WRONG_GROUP")
}

// TestBootstrapsAtOnce make one group.
func TestBootstrapsAtOnce(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3, briefStop)
	startEmpty(g...)
	var operators sync.WaitGroup
	for _, s := range g {
		operators.Go(func() {
			if _, err := s.tryBootstrapAll(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
	operators.Wait()
	awaitID(g...)
}

// TestWipedNodeWithOtherPeers counts with the members of its group, also after a loss of power, and reports its `peers`.
func TestWipedNodeWithOtherPeers(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 5, briefStop)
	startAll(g)
	last := newClient(t).put(g, "x").GetIndex()
	right := g[0].cfg.Peers
	short, alone := g[4], g[3]
	short.cfg.Peers, alone.cfg.Peers = right[2:], nil // neither names the leader
	startEmpty(short, alone)
	for _, s := range g[3:] {
		s.awaitMembers(0)
		s.crash()
		if st := s.start().status(); len(st.GetMembers()) != 5 || !st.GetVoter() || st.GetLastIndex() < last {
			t.Errorf("%v", st)
		}
	}
	short.awaitReason("`peers` is not used")
	if err := short.app.ready(t.Context()); err != nil {
		t.Error(err)
	}
	short.end()
	short.cfg.Peers = right
	awaitReady(short.start(), alone)
}

// TestBootstrapWithOtherPeers changes no member.
func TestBootstrapWithOtherPeers(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 4)
	for _, s := range g[:2] {
		s.cfg.Peers = s.cfg.Peers[:3]
	}
	startEmpty(g[:3]...)
	_, err := g[0].tryBootstrapAll(t.Context())
	if e := wantReason(t, "bootstrap", err, "INVALID_FIELD"); e.Meta["member"] != "n2" {
		t.Errorf("%v", e)
	}
	if slices.ContainsFunc(g[:3], func(s *testNode) bool { return s.status().GetVoter() }) {
		t.Error("a member is a voter")
	}
}

// TestBootstrapOfAnEnlistedNode would give the new group the id of the one that was to add the node.
func TestBootstrapOfAnEnlistedNode(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3)
	startEmpty(g...)
	_, err := g[1].admin().Enlist(t.Context(), &ledgerv1.EnlistRequest{
		Group: "test", Id: "n1", GroupId: 77, GroupIdSettled: true,
	})
	testkit.Must(t, err)
	_, err = g[0].tryBootstrapAll(t.Context())
	wantReason(t, "bootstrap", err, "GROUP_EXISTS")
	if g[0].status().GetGroupId() != 0 {
		t.Error("another node has got an id")
	}
}

// TestRequestsForAnotherGroup change nothing, and those that name no group are served.
func TestRequestsForAnotherGroup(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1)
	startAll(g)
	s, ctx := g[0], t.Context()
	last, id := newClient(t).put(g, "x").GetIndex(), awaitID(g...)
	for _, ref := range []*ledgerv1.GroupRef{
		{Name: "other"}, {Name: "test", Id: id + 1}, {Name: "test", Id: id, Generation: &ledgerv1.Generation{Number: 1, Id: 5}},
	} {
		_, err := s.admin().Purge(ctx, &ledgerv1.PurgeRequest{Before: last, Group: ref})
		wantReason(t, "a purge", err, "WRONG_GROUP")
		_, err = s.admin().ChangeMembers(ctx, &ledgerv1.ChangeMembersRequest{
			Kind: ledger.UpdateMember, Id: "n0", Address: s.cfg.Listen, Group: ref,
		})
		wantReason(t, "a change", err, "WRONG_GROUP")
		_, err = s.election().TransferLeadership(ctx, &ledgerv1.TransferLeadershipRequest{Group: ref})
		wantReason(t, "a transfer", err, "WRONG_GROUP")
	}
	bodies := [][]byte{[]byte("y")}
	_, err := s.ledger().Append(ctx, &ledgerv1.AppendRequest{Body: bodies[0], GroupId: id + 1})
	wantReason(t, "an append", err, "WRONG_GROUP")
	_, err = s.ledger().AppendBatch(ctx, &ledgerv1.AppendBatchRequest{Bodies: bodies, GroupId: id + 1})
	wantReason(t, "a batch", err, "WRONG_GROUP")
	stream, err := s.ledger().AppendStream(ctx)
	if err == nil {
		err = stream.Send(&ledgerv1.AppendStreamRequest{Sequence: 1, Bodies: bodies, GroupId: id + 1})
	}
	if err == nil {
		_, err = stream.Recv()
	}
	wantReason(t, "a stream", err, "WRONG_GROUP")
	if st := s.status(); st.GetLastIndex() != last || st.GetFloor() != 0 {
		t.Errorf("%v", st)
	}
	_, err = s.admin().Purge(ctx, &ledgerv1.PurgeRequest{Before: last, Group: &ledgerv1.GroupRef{Name: "test", Id: id}})
	_, unnamed := s.admin().Purge(ctx, &ledgerv1.PurgeRequest{Before: last + 1})
	if err = errors.Join(err, unnamed); err != nil {
		t.Error(err)
	}
}
