package app

import (
	"fmt"
	"log/slog"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
	"github.com/tandemlog/tandem/services/ledger/internal/node"
)

// lostMajority ends the remedy of a node without a leader.
const lostMajority = "If a majority has no vote or is gone for good, waiting does not help: see `ledger recover -h`"

var errGeneration = errdefs.New(errdefs.FailedPrecondition, "WRONG_GENERATION",
	"the two members are of different generations").
	WithRemedy("the group was recovered: start the member of the older generation with an empty folder")

// successor is a member that is of a newer generation than this node.
type successor struct {
	id         raft.NodeID
	generation raft.Generation
}

// checkGeneration refuses a message that the core would refuse for its generation, and notes a newer one.
func (a *app) checkGeneration(from raft.NodeID, g raft.Generation) error {
	s := a.node.Soft()
	if g == s.Generation || s.Blank && g.After(s.Generation) {
		return nil
	}
	if g.After(s.Generation) && a.newer.Swap(&successor{from, g}) == nil {
		a.env.Logger.Error("the group was recovered without this node's folder",
			slog.String("peer", string(from)), slog.String("generation", g.String()))
	}
	return errGeneration.With("got", g).With("want", s.Generation)
}

// superseded adds to a status that the group was recovered. The node goes on all the same: the recovery may have been
// a trial on a copy of a folder.
func (a *app) superseded(out *ledgerv1.StatusResponse, s *node.Status) {
	if newer := a.newer.Load(); newer != nil {
		out.Reason = fmt.Sprintf("the group was recovered: %s is of generation %v, and this node of %v",
			newer.id, newer.generation, s.Generation)
		out.Remedy = "stop this node, move its folder away, and start it empty; what it acknowledges is not in the new log"
	}
}
