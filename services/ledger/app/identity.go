package app

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
	"github.com/tandemlog/tandem/services/ledger/internal/node"
	"github.com/tandemlog/tandem/services/ledger/internal/peer"
	"github.com/tandemlog/tandem/services/ledger/internal/rpc"
)

// Remedies. None of them gives up a folder: which one is the good one, a node cannot know.
const (
	lostMajority = "If a majority has no vote or is gone for good, waiting does not help: see `ledger recover -h`"
	twoGroups    = "if DNS has led to the wrong node, correct it. Otherwise " +
		"stop the node that is not of the group which you use, and keep its folder; it can join only empty"
	twoHistories = "stop the nodes of both generations and compare their folders: `ledger recover -dry-run FOLDER...`. " +
		"Go on with one generation; its other members start empty. Keep the old folders until it has all that you need"
)

// Errors for senders that the node does not take.
var (
	errOtherID = peer.ErrGroup.WithMsg("the two nodes are of different groups of one name").WithRemedy(twoGroups)
	errNoID    = peer.ErrGroup.WithMsg("the sender has no id of a group, and this group has one").
			WithRemedy(twoGroups)
	errGeneration = errdefs.New(errdefs.FailedPrecondition, "WRONG_GENERATION",
		"the two members are of different generations").WithRemedy(twoHistories)
	errPeersDiffer = errdefs.New(errdefs.FailedPrecondition, "PEERS_DIFFER", "the two voters have different `peers`").
			WithRemedy("stop the one with the wrong list, keep its folder, and start it empty: it learns the members")
)

// sighting is a message that an operator should know of.
type sighting struct {
	from       raft.NodeID
	generation raft.Generation
	at         time.Time
}

// recent says whether the sender still seems to run: one that does asks at least once in an election timeout.
func (a *app) recent(s *sighting) bool {
	return s != nil && time.Since(s.at) < 2*a.cfg.MaxElectionTimeout
}

// admit refuses a message that the core would refuse for its sender, and notes what Status has to report.
func (a *app) admit(m raft.Message) error {
	s := a.node.Soft()
	if s.Blank && a.cfg.members[m.From] == "" && (m.RecordIndex > 0 || m.Term > 1) {
		a.claimant.Store(&sighting{from: m.From, at: time.Now()})
	}
	switch s.Refuses(&m) {
	case raft.WrongGroup:
		if m.Group.ID == 0 {
			return errNoID.With("want", s.Group)
		}
		return errOtherID.With("got", m.Group).With("want", s.Group)
	case raft.PeersDiffer:
		return errPeersDiffer.With("members", idsOf(s.Record))
	case raft.WrongGeneration:
		if m.Generation.After(s.Generation) && !a.recent(a.newer.Swap(&sighting{m.From, m.Generation, time.Now()})) {
			a.env.Logger.Error("the group was recovered without this node's folder",
				slog.String("peer", string(m.From)), slog.String("generation", m.Generation.String()))
		}
		return errGeneration.With("got", m.Generation).With("want", s.Generation)
	default:
		if newer := a.newer.Load(); newer != nil && newer.from == m.From { // it has left that generation
			a.newer.CompareAndSwap(newer, nil)
		}
		return nil
	}
}

// claimedBy returns the node of an existing group that takes this empty one for a member, or "".
func (a *app) claimedBy() raft.NodeID {
	if c := a.claimant.Load(); a.recent(c) && a.node.Soft().Blank {
		return c.from
	}
	return ""
}

// CheckGroup implements rpc.Operator.
func (a *app) CheckGroup(ref *ledgerv1.GroupRef) error {
	s := a.node.Soft()
	switch {
	case ref == nil:
		return nil
	case ref.GetName() != a.cfg.Group:
		return rpc.ErrOtherGroup.With("got", a.cfg.Group).With("want", ref.GetName())
	case !s.Blank && ref.GetGeneration().GetId() != s.Generation.ID:
		return rpc.ErrOtherGroup.With("got", s.Generation).With("want", peer.DecodeGeneration(ref.GetGeneration()))
	}
	return rpc.CheckID(ref.GetId(), &s)
}

func identityOf(st *ledgerv1.StatusResponse) raft.Identity {
	return raft.Identity{ID: st.GetGroupId(), Settled: st.GetGroupIdSettled()}
}

func idsOf(r *raft.Record) string {
	ids := make([]string, len(r.Members))
	for i, m := range r.Members {
		ids[i] = string(m.ID)
	}
	return strings.Join(ids, ", ")
}

// refusedBy returns a member's id at whose address a node of another group has lately answered, or "".
func (a *app) refusedBy(r *raft.Record) raft.NodeID {
	for _, m := range r.Members {
		l := a.transport.Status(m.ID)
		if errdefs.ReasonOf(l.Err) == peer.ErrGroup.Reason && a.recent(&sighting{at: l.ErrTime}) {
			return m.ID
		}
	}
	return ""
}

// superseded adds to a status that the group was recovered. The node goes on all the same: the recovery may have been
// a trial on a copy of a folder, or a mistake.
func (a *app) superseded(out *ledgerv1.StatusResponse, s *node.Status) {
	if newer := a.newer.Load(); a.recent(newer) {
		out.Reason = fmt.Sprintf("the group was recovered: %s is of generation %v, which gets nothing that this node, "+
			"of %v, acknowledges", newer.from, newer.generation, s.Generation)
		out.Remedy = twoHistories
	}
}

// unusedPeers adds to a status that the node counts with other members than `peers` names. It serves all the same.
func (a *app) unusedPeers(out *ledgerv1.StatusResponse, s *node.Status) {
	same := slices.EqualFunc(s.Record.Members, a.cfg.ids(), func(m raft.Member, id raft.NodeID) bool { return m.ID == id })
	if out.GetReason() == "" && s.Record.At.Index == 0 && len(a.cfg.Peers) > 0 && !same {
		out.Reason = "`peers` is not used, as it differs from the members of the group: " + idsOf(s.Record)
		out.Remedy = "write these members into `peers`, and restart the node"
	}
}
