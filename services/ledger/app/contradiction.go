package app

import (
	"fmt"
	"strings"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
	"github.com/tandemlog/tandem/services/ledger/internal/node"
)

// contradictionRemedy is for a leader, which goes on with the majority; ownRemedy is for the member whose log differs.
const (
	contradictionRemedy = "was a member started on an older copy of its folder? See what that member says"
	ownRemedy           = "was a member started on an older copy of its folder? Keep a copy of this one; append again what only this node has " +
		"(`tandemctl ledger get --local` at its address shows it), then start this node empty"
)

// contradiction names the two members that have committed different entries.
func (a *app) contradiction(with ...raft.NodeID) string {
	names := make([]string, len(with))
	for i, id := range with {
		names[i] = string(id)
	}
	return fmt.Sprintf("the committed entries of this node, %s, contradict those of %s", a.cfg.SelfID, strings.Join(names, " and "))
}

// contradictions adds to a status which members have committed other entries. A leader serves on, as a majority has its entries.
func (a *app) contradictions(out *ledgerv1.StatusResponse, s *node.Status) {
	if s.Contradicts != "" {
		out.Contradicts = []string{string(s.Contradicts)}
		return
	}
	var with []raft.NodeID
	for _, p := range s.Peers {
		if p.Conflicts {
			with, out.Contradicts = append(with, p.ID), append(out.Contradicts, string(p.ID))
		}
	}
	if len(with) > 0 && out.GetReason() == "" {
		out.Reason, out.Remedy = a.contradiction(with...), contradictionRemedy
	}
}
