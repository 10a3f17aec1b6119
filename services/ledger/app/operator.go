package app

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/push"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
	"github.com/tandemlog/tandem/services/ledger/internal/node"
)

var errNoTarget = errdefs.New(errdefs.FailedPrecondition, "NO_TARGET", "no other member could take over now")

// Transfer implements rpc.Operator.
func (a *app) Transfer(ctx context.Context, to raft.NodeID) (raft.NodeID, raft.Term, error) {
	s := a.node.Soft()
	if to == raft.NodeID(a.cfg.SelfID) && s.Role == consensus.Leader {
		if s.Transferee != "" {
			return "", 0, node.ErrTransferring
		}
		return to, 0, nil // as was wanted; no term ends
	}
	if to == "" && s.Role == consensus.Leader {
		status, err := a.node.Status(ctx)
		if err != nil {
			return "", 0, err
		}
		if to = a.best(status.Peers); to == "" {
			return "", 0, errNoTarget
		}
	}
	return to, s.Term, a.node.Transfer(ctx, to)
}

// best is the follower that has most of the log, of those that are there; empty when none could take over.
func (a *app) best(peers []consensus.PeerStatus) raft.NodeID {
	var id raft.NodeID
	most := raft.NoIndex - 1
	for _, p := range peers {
		answers := a.transport.Status(p.ID).Connected && time.Duration(p.Silent)*time.Millisecond < a.cfg.MinElectionTimeout
		if answers && !p.NonVoter && !p.Learner && p.State == push.Appending && p.Match > most {
			id, most = p.ID, p.Match
		}
	}
	return id
}

// handOver gives leadership away before the node stops, so that clients need not wait for an election.
func (a *app) handOver(ctx context.Context) error {
	<-ctx.Done()
	if a.node.Soft().Role != consensus.Leader || a.Record().Voters() == 1 {
		return nil
	}
	timeout := min(2*a.cfg.LeadershipTransferWaitTimeout, a.env.StopTimeLeft()/2)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
	defer cancel()
	to, term, err := a.Transfer(ctx, "")
	if errors.Is(err, errNoTarget) {
		a.env.Logger.Info("no member can take leadership over")
		return nil
	}
	if err != nil {
		a.env.Logger.Warn("leadership was not handed over, the others will elect", slog.Any("error", err))
		return nil
	}
	a.env.Logger.Info("leadership handed over", slog.String("to", string(to)), slog.Int64("term", int64(term)))
	return nil
}

// everyOther calls do for each other member at the same time and returns those for which it succeeded.
func (a *app) everyOther(ctx context.Context, do func(context.Context, raft.NodeID, ledgerv1.LedgerAdminServiceClient) error) ([]raft.NodeID, error) {
	var mu sync.Mutex
	var done []raft.NodeID
	failed := map[raft.NodeID]error{}
	var wg sync.WaitGroup
	for id, addr := range a.cfg.members {
		if id == raft.NodeID(a.cfg.SelfID) {
			continue
		}
		wg.Go(func() {
			err := a.dial(addr, func(conn *grpc.ClientConn) error { return do(ctx, id, ledgerv1.NewLedgerAdminServiceClient(conn)) })
			mu.Lock()
			defer mu.Unlock()
			switch {
			case err == nil:
				done = append(done, id)
			case !isNotEmpty(err):
				failed[id] = ofMember(id, addr, err)
			}
		})
	}
	wg.Wait()
	if len(failed) == 0 {
		return done, nil
	}
	return done, failed[slices.Min(slices.Collect(maps.Keys(failed)))]
}

// ofMember names the member whose error it is, in a way that reaches the caller of a call.
func ofMember(id raft.NodeID, addr string, err error) error {
	e := errdefs.As(grpcx.FromStatus(err))
	if e == nil {
		return fmt.Errorf("member %s at %s: %w", id, addr, err)
	}
	return e.WithMsg("member %s at %s: %s", id, addr, e.Msg).With("member", id).With("member_address", addr)
}

// dial lends a connection.
func (a *app) dial(addr string, use func(*grpc.ClientConn) error) error {
	conn, err := a.dialer.Dial(addr)
	if err != nil {
		return err
	}
	return errors.Join(use(conn), conn.Close())
}

// problemOf returns why this node takes no appends or has no vote, and what to do about it.
func (a *app) problemOf(s *node.Status) (reason, remedy string) {
	switch {
	case a.log.Err() != nil:
		return a.log.Err().Error(), "look at the disk, then restart: what is on it is recovered"
	case s.Contradicts != "":
		return a.contradiction(s.Contradicts), ownRemedy
	case s.DiskFull != nil, s.NoSpace != nil:
		return "the disk is full", "free disk space, or purge old entries unless a state machine needs them: " +
			"the node continues by itself"
	case s.Removed:
		return "the node was removed from its group", "stop it; to add it again, start it with an empty folder"
	case s.Key != 0 && s.Term == 0:
		return "the node waits to be added to its group", "repeat `tandemctl ledger member add`"
	case s.OtherPeers != "":
		return fmt.Sprintf("the node cannot regain its vote, because it and %s were configured with different members",
				s.OtherPeers),
			"give this node the same `peers` as the other members; " +
				"if the leader runs this release, the node learns the members by itself"
	case a.claimedBy() != "":
		return fmt.Sprintf("the node is empty, and %s takes it for a member of an existing group", a.claimedBy()),
			"do not bootstrap: it joins as soon as that group has a leader. " + lostMajority
	case s.Leader == "" && a.refusedBy(s.Record) != "":
		return fmt.Sprintf("no leader is known, and a node of another group answers for %s", a.refusedBy(s.Record)), twoGroups
	case s.OldCopy:
		return "the node has no vote until it has caught up: it runs on an old copy of its folder",
			"start all members, and wait. If no leader is elected then, or one of them is gone for good, " +
				"see `ledger recover -h`"
	case !s.Voter && s.Term == 0 && s.Leader == "":
		return "the node is empty and belongs to no group that has a leader",
			"for a new group: tandemctl ledger bootstrap; for a new member: tandemctl ledger member add; " +
				"else it joins by itself as soon as it reaches the leader"
	case !s.Voter:
		reason, remedy = "the node has no vote until it has caught up", "wait until it has; all members must be up"
		if a.recovery.NoVote != "" {
			reason += ": " + a.recovery.NoVote
		}
		if s.Leader == "" {
			remedy = "it needs a leader, and all members up. " + lostMajority
		}
		return reason, remedy
	case s.Founding:
		return "the group was recovered from one node, and waits until a majority has copied that node's log",
			"start the recovered node; move the data folders of all other members aside, " +
				"and start those members with empty folders. " +
				"If the recovered node is lost, compare all folders and recover again: `ledger recover -h`"
	case s.Leader == "":
		return "no leader is known",
			"an election takes a moment; a majority of the members must be up and reach each other. " + lostMajority
	}
	return "", ""
}
