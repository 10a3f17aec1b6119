package app

import (
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"testing"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/release"
	"github.com/tandemlog/tandem/pkg/testkit/testmark"
)

// TestReleasedNames: commands, flags, keys, variables and exit codes of the manual are there.
func TestReleasedNames(t *testing.T) { release.KeepService(t, "ledger", childVar, defaultConfig()) }

// TestReleasedMetrics: so are the metrics, which say to which group they belong.
func TestReleasedMetrics(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3)
	for _, s := range g {
		s.bootstrap().start()
	}
	hurry(g)
	l := leader(t, g)
	appendInAllWays(t, g, l)
	var debug []net.Addr
	for _, s := range g {
		_, err := s.ledger().Append(t.Context(), &ledgerv1.AppendRequest{})
		t.Logf("an append without a body: %v", err)
		debug = append(debug, s.app.env.DebugAddr())
	}
	release.KeepMetrics(t, "ledger", debug...)
	servicetest.BelongsTo(t, debug[0], fmt.Sprintf("tandem_group=%q", g[0].cfg.Group), `tandem_node="n0"`)
}

// TestReleasedFolders opens the folders of a group that three members had led: each alone, with its vote, then all together.
func TestReleasedFolders(t *testing.T) {
	testmark.Heavy(t)
	t.Parallel()
	release.Each(t, 1, openReleasedFolders)
}

func openReleasedFolders(t *testing.T, r release.Release) {
	dir := r.Folders(t, "ledger")
	g := newGroup(t, 3, func(c *Config) {
		c.Group, c.MappedFileSizeForEntryData, c.MappedFileSizeForEntryIndex, c.MaxBodySize, c.MaxBatchSize = r.Name(), 0, 0, 1<<10, 2<<10
	})
	entries := release.Stored[ledgerv1.LedgerEntry](t, r, "ledger", "entry")
	read := func(s *testNode, how ledgerv1.Consistency) []*ledgerv1.LedgerEntry {
		got, err := s.ledger().GetRange(t.Context(), &ledgerv1.GetRangeRequest{Consistency: how})
		testkit.Must(t, err)
		return got.GetEntries()[:min(len(entries), len(got.GetEntries()))]
	}
	for i, want := range release.Stored[ledgerv1.StatusResponse](t, r, "ledger", "member") {
		s := g[i].onDisk()
		s.cfg.StorePath = filepath.Join(dir, want.GetId())
		st := s.start().status()
		have := &ledgerv1.StatusResponse{
			Id: st.GetId(), Term: st.GetTerm(), Vote: st.GetVote(), Voter: st.GetVoter(),
			FirstIndex: st.GetFirstIndex(), LastIndex: st.GetLastIndex(), CommittedIndex: st.GetCommittedIndex(),
		}
		sameMember(t, st, have, want)
		release.Same(t, "entries of "+want.GetId(), read(s, ledgerv1.Consistency_CONSISTENCY_LOCAL), entries[:want.GetCommittedIndex()+1])
		s.end()
	}
	for _, s := range g {
		s.start()
	}
	hurry(g)
	release.Same(t, "entries of the leader", read(leader(t, g), ledgerv1.Consistency_CONSISTENCY_LINEARIZABLE), entries)
	keyed := entries[slices.IndexFunc(entries, func(e *ledgerv1.LedgerEntry) bool { return e.GetSequence() > 0 })]
	again, err := leader(t, g).ledger().Append(t.Context(), &ledgerv1.AppendRequest{
		Body: keyed.GetBody(), Channel: keyed.GetChannel(),
		Key: &ledgerv1.IdempotenceKey{ClientId: keyed.GetClientId(), Sequence: keyed.GetSequence(), AfterIndex: -1},
	})
	if err != nil || again.GetIndex() != keyed.GetIndex() {
		t.Errorf("entry %d, appended again with its key: %v, %v", keyed.GetIndex(), again, err)
	}
	newClient(t).put(g, "one more")
}

// sameMember compares a part of a member's status with the release's, and the id of the group if the release had one.
func sameMember(t *testing.T, status, part, want *ledgerv1.StatusResponse) {
	t.Helper()
	if want.GetGroupId() != 0 {
		part.GroupId, part.GroupIdSettled = new(status.GetGroupId()), status.GetGroupIdSettled()
	}
	release.Same(t, "members", []*ledgerv1.StatusResponse{part}, []*ledgerv1.StatusResponse{want})
}

// TestReleasedMembersAndPurge opens the folders of a group that has removed all its founders, and has purged the
// entries of its first changes: n0 is as its removal left it, n3 is the only voter, and n4 a non-voter. Nothing listens
// at the addresses in their log, so the group goes on as after a move.
func TestReleasedMembersAndPurge(t *testing.T) {
	t.Parallel()
	release.Each(t, 3, func(t *testing.T, r release.Release) {
		dir := filepath.Join(r.Folders(t, "ledger"), "changed")
		entries := release.Stored[ledgerv1.LedgerEntry](t, r, "ledger", "changed-entry")
		nodes := map[string]*testNode{}
		for _, want := range release.Stored[ledgerv1.StatusResponse](t, r, "ledger", "changed-member") {
			s := newGroup(t, 1, briefStop, func(c *Config) {
				c.Group, c.SelfID, c.Peers = r.Name(), want.GetId(), nil
				c.MappedFileSizeForEntryData, c.MappedFileSizeForEntryIndex = 0, 0
				c.MaxBodySize, c.MaxBatchSize = 1<<10, 2<<10
			})[0].onDisk()
			s.cfg.StorePath, nodes[want.GetId()] = filepath.Join(dir, want.GetId()), s
			st := s.start().status()
			have := &ledgerv1.StatusResponse{
				Id: st.GetId(), Key: st.GetKey(), FirstIndex: st.GetFirstIndex(), Floor: st.GetFloor(),
				Members: st.GetMembers(), MembersIndex: st.GetMembersIndex(),
			}
			sameMember(t, st, have, want)
		}
		read := func(s *testNode, from int64) ([]*ledgerv1.LedgerEntry, error) {
			got, err := s.ledger().GetRange(t.Context(), &ledgerv1.GetRangeRequest{
				Index: from, MaxEntries: int32(len(entries)), Consistency: ledgerv1.Consistency_CONSISTENCY_LOCAL,
			})
			return got.GetEntries(), err
		}
		nodes["n0"].end()
		g, first := []*testNode{nodes["n3"], nodes["n4"]}, entries[0].GetIndex()
		c := goClient(t, leader(t, g[:1]))
		for _, s := range g {
			change(c, ledger.UpdateMember, s)
		}
		last := newClient(t).put(g, "one more").GetIndex()
		for _, s := range g {
			s.awaitCommit(last)
			have, err := read(s, first)
			testkit.Must(t, err)
			release.Same(t, "entries of "+s.cfg.SelfID, have, entries)
			_, err = read(s, first-1)
			wantReason(t, "a read of a purged entry", err, "INDEX_OUT_OF_RANGE")
		}
	})
}
