package config

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

// set is the nodes, and the master as far as it is known.
type set struct {
	*nodes.Set[*node, *configsyncv1.StatusResponse]
	// byAnswer has all addresses, and those first that have answered the last search.
	byAnswer *atomic.Pointer[[]string]
}

// node is a connection to one config sync node.
type node struct {
	addr  string
	conn  grpc.ClientConnInterface // behind the gate
	admin configsyncv1.ConfigAdminServiceClient

	ungated grpc.ClientConnInterface // for what the nodes of all broker groups serve alike
}

func newSet(o *Options, dialer *grpcx.Dialer) (s set, err error) {
	s.Set, err = nodes.New(o.Addresses, dialer, nodes.Kind[*node, *configsyncv1.StatusResponse]{
		Example: "node, such as 127.0.0.1:10921", Timeout: 2 * time.Second,
		Report: nodes.ConfigSyncReport, Roster: o.Roster, Network: o.Network,
		New: func(addr string, conn *grpc.ClientConn) *node {
			admin := configsyncv1.NewConfigAdminServiceClient(conn)
			return &node{addr: addr, conn: s.Gate(addr, inProcessConn{conn, addr, o.InProcess}), admin: admin, ungated: conn}
		},
		Status: func(ctx context.Context, n *node) (*configsyncv1.StatusResponse, error) {
			return n.admin.Status(ctx, &configsyncv1.StatusRequest{OnlyRole: true})
		},
	})
	if err != nil {
		return set{}, err
	}
	s.byAnswer = new(atomic.Pointer[[]string])
	s.byAnswer.Store(new(s.Addresses()))
	s.Moved("") // the first call asks who it is
	return s, nil
}

// known returns the master that took the last change, or one found by asking.
func (s set) known(ctx context.Context) (*node, error) {
	if addr := s.Chosen(); addr != "" {
		return s.Get(addr)
	}
	return s.Find(ctx)
}

// Find asks all addresses, and the masters that they name, who takes changes, and notes it: the writable one of the highest
// epoch.
func (s set) Find(ctx context.Context) (*node, error) {
	best, replies := s.Search(ctx, s.Addresses(),
		func(st *configsyncv1.StatusResponse) (int64, bool) { return st.GetEpoch(), st.GetOpen() },
		(*configsyncv1.StatusResponse).GetMasterAddress)
	s.noteAnswers(replies)
	if best == nil {
		s.Moved("")
		return nil, noMaster(replies)
	}
	s.Moved(best.addr)
	return best, nil
}

// noteAnswers takes the replies of a search, which begin with the replies from the set's addresses.
func (s set) noteAnswers(replies []nodes.Reply[*node, *configsyncv1.StatusResponse]) {
	var answered, failed []string
	for i, addr := range s.Addresses() {
		if replies[i].Err == nil {
			answered = append(answered, addr)
		} else {
			failed = append(failed, addr)
		}
	}
	s.byAnswer.Store(new(slices.Concat(answered, failed)))
}

// noMaster says of each node why it takes no changes.
func noMaster(replies []nodes.Reply[*node, *configsyncv1.StatusResponse]) error {
	remedy := ""
	why, err := nodes.Reasons(replies, func(n *node, st *configsyncv1.StatusResponse) string {
		part := n.addr + " is a slave"
		if st.GetMaster() {
			part = n.addr + " is a master but not writable"
			remedy = cmp.Or(remedy, st.GetRemedy())
		}
		if r := st.GetReason(); r != "" && r != "SLAVE" {
			part += " (" + r + ")"
		}
		if m := st.GetMasterAddress(); m != "" {
			part += " of " + m
		}
		return part
	})
	if err != nil {
		return err
	}
	remedy = cmp.Or(remedy, "during a failover, try again in a few seconds; otherwise check that the list of nodes has "+
		"all config sync nodes, and ask `tandemctl status` whether the master storage has one")
	return ErrNoMaster.WithMsg("no node takes changes: %s", why).WithRemedy("%s", remedy)
}
