package playground

import (
	"testing"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/client/admin/diagnosis"
)

// TestLedgerWhoseMembersHaveChanged: n2 was removed and does not know it, and n3 was added by hand and is down.
func TestLedgerWhoseMembersHaveChanged(t *testing.T) {
	members := []*ledgerv1.Member{{Id: "n0"}, {Id: "n1"}, {Id: "n3"}}
	follower := &ledgerv1.StatusResponse{Id: "n1", Voter: true, MembersIndex: 5, Members: members}
	all := []diagnosis.Member{
		{Status: &ledgerv1.StatusResponse{
			Id: "n0", Role: ledgerv1.Role_ROLE_LEADER, Leader: "n0", Voter: true, MembersIndex: 5, Members: members,
			Followers: []*ledgerv1.Follower{
				{Id: "n1", Connected: true, State: ledgerv1.PushState_PUSH_STATE_APPEND}, {Id: "n3"},
			},
		}},
		{Status: follower},
		{Status: &ledgerv1.StatusResponse{Id: "n2", Voter: true}},
	}
	if got := groupProgress(stillMembers(all)); got != "no leader yet" {
		t.Errorf("while a member has no leader: %q", got)
	}
	follower.Leader = "n0"
	if got := groupProgress(stillMembers(all)); got != "" {
		t.Errorf("when all members follow: %q", got)
	}
}
