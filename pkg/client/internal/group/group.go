package group

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
	"github.com/tandemlog/tandem/pkg/client/internal/share"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

// Errors; pkg/client/ledger has them under its own name too.
var (
	ErrNoLeader  = errdefs.New(errdefs.Unavailable, nodes.ReasonNoLeader, "no node leads the group")
	ErrNotLeader = errdefs.New(errdefs.FailedPrecondition, nodes.ReasonNotLeader, "this node does not lead the group")
)

// surveyTimeout bounds the question who leads.
const surveyTimeout = 2 * time.Second

// Set is the members of a group, and its leader as far as it is known.
type Set struct {
	*nodes.Set[*Node, *ledgerv1.StatusResponse]
	Generations *Generations
	members     *members
	identity    *identity
}

// Node is a connection to one member.
type Node struct {
	Addr     string
	Ledger   ledgerv1.LedgerServiceClient
	Admin    ledgerv1.LedgerAdminServiceClient
	Election ledgerv1.ElectionServiceClient
	Appends  share.Lanes[int32, []byte, *ledgerv1.AppendResponse] // by channel
}

type reply = nodes.Reply[*Node, *ledgerv1.StatusResponse]

// New makes a set of at least one address; connections are made when they are first needed. With fixed it learns of
// no new members. For forget see Generations.
func New(addresses []string, fixed bool, dialer *grpcx.Dialer, forget func()) (Set, error) {
	s := Set{
		Generations: &Generations{Forget: forget}, members: &members{seeds: slices.Clone(addresses), fixed: fixed},
		identity: &identity{},
	}
	var err error
	s.Set, err = nodes.New(addresses, dialer, nodes.Kind[*Node, *ledgerv1.StatusResponse]{
		Example: "node, such as 127.0.0.1:20911", Timeout: surveyTimeout,
		New: func(addr string, conn *grpc.ClientConn) *Node {
			return &Node{
				Addr: addr, Ledger: ledgerv1.NewLedgerServiceClient(checkedConn{conn, addr, &s}),
				Admin: ledgerv1.NewLedgerAdminServiceClient(conn), Election: ledgerv1.NewElectionServiceClient(conn),
			}
		},
		Status: func(ctx context.Context, n *Node) (*ledgerv1.StatusResponse, error) {
			return n.Admin.Status(ctx, &ledgerv1.StatusRequest{})
		},
	})
	return s, err
}

// asked returns all known addresses, the address of the node that got the last appends, and the given ones.
func (s Set) asked(more ...string) []string {
	all := s.Candidates()
	for _, addr := range slices.Concat(s.Known(), more) {
		if !slices.Contains(all, addr) {
			all = append(all, addr)
		}
	}
	return all
}

// Find asks all addresses, and the node that got the last appends, who leads, and notes it. Once a majority has answered, and
// the leader among these is of the newest term, it does not wait for the others.
func (s Set) Find(ctx context.Context) (*Node, error) {
	asked := s.asked()
	ctx, cancel := context.WithCancel(ctx)
	var all sync.WaitGroup
	defer all.Wait()
	defer cancel()
	answers := make(chan reply, len(asked))
	for _, addr := range asked {
		all.Go(func() {
			ctx, release := s.SurveyContext(ctx, addr)
			defer release()
			answers <- s.AskMember(ctx, addr)
		})
	}
	var got []reply
	for range asked {
		got = append(got, <-answers)
		s.members.take(got[len(got)-1].Status)
		s.refuseOld(got)
		if n := leaderOf(got); n != nil && len(got) > len(asked)/2 {
			s.Moved(n.Addr)
			return n, nil
		}
	}
	if addr := namedBy(got, asked); addr != "" {
		s.Moved(addr)
		return s.Get(addr)
	}
	return nil, noLeader(got)
}

// refuseOld turns the answers of older generations into errors: their terms say nothing. The last answer is new.
func (s Set) refuseOld(got []reply) {
	for i, h := range slices.Backward(got) {
		if h.Err == nil {
			got[i].Err = nodes.Explain(s.Generations.check(h.Status.GetGeneration()), h.Node.Addr)
		}
	}
}

// leaderOf returns the node that leads the newest term of all answers, or nil.
func leaderOf(got []reply) *Node {
	var best *Node
	term := int64(-1)
	for _, h := range got {
		switch t := h.Status.GetTerm(); {
		case h.Err != nil || t < term:
		case h.Status.GetRole() == ledgerv1.Role_ROLE_LEADER:
			best, term = h.Node, t
		case t > term:
			best, term = nil, t
		}
	}
	return best
}

// namedBy returns the leader's address as the node of the newest term knows it, if it was not asked itself.
func namedBy(got []reply, asked []string) string {
	addr, term := "", int64(-1)
	for _, h := range got {
		if h.Err == nil && h.Status.GetTerm() > term && h.Status.GetLeaderAddress() != "" {
			addr, term = h.Status.GetLeaderAddress(), h.Status.GetTerm()
		}
	}
	if nodes.CheckAddress(addr) != nil || slices.Contains(asked, addr) {
		return ""
	}
	return addr
}

// noLeader says of each node why appends do not go there; when none has answered their errors say it.
func noLeader(got []reply) error {
	var parts []string
	var errs []error
	for _, h := range got {
		if nodes.IsDenial(h.Err) { // that node may be the leader
			return h.Err
		}
		if h.Err != nil {
			errs = append(errs, h.Err)
			continue
		}
		part := h.Node.Addr + " is a " + RoleName(h.Status.GetRole())
		if l := h.Status.GetLeader(); l != "" {
			part += " of " + l
		}
		if r := h.Status.GetReason(); r != "" {
			part += " (" + r + ")"
		}
		parts = append(parts, part)
	}
	if len(parts) == 0 {
		return nodes.Join(errs...)
	}
	for _, err := range errs {
		if e := errdefs.As(err); e != nil {
			parts = append(parts, fmt.Sprintf("%s is not reached (%s)", e.Meta["address"], strings.TrimPrefix(e.Msg, grpcx.UnreachableText)))
		}
	}
	slices.Sort(parts)
	return ErrNoLeader.WithMsg("no node leads the group: %s", strings.Join(parts, ", "))
}

// RoleName returns a role in words: leader, follower, candidate, pre-candidate.
func RoleName(r ledgerv1.Role) string {
	return strings.ToLower(strings.ReplaceAll(nodes.EnumName(r.String(), "ROLE_", int32(r)), "_", "-"))
}
