package nodes

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/internal/share"
	"github.com/tandemlog/tandem/pkg/client/roster"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/network"
	"github.com/tandemlog/tandem/pkg/statusdelta"
	"github.com/tandemlog/tandem/pkg/tracing"
)

// ErrNoMaster says that none of the nodes that answered is a writable master; pkg/client has it under its own name too.
var ErrNoMaster = errdefs.New(errdefs.Unavailable, "NO_OPEN_MASTER", "no writable master")

const (
	// surveyTimeout bounds the question who is master.
	surveyTimeout = 3 * time.Second
	// checkTimeout bounds the question to a silent node whether it is there; while it is, it is asked that often.
	checkTimeout = time.Second
	// checkRarely is how often a silent node without ha.failover is asked.
	checkRarely = 5 * time.Second
)

// Storages are the storages of one broker.
type Storages struct {
	*Set[*Node, *storagev1.StatusResponse]
}

// Node is a connection to one storage.
type Node struct {
	Addr     string
	Msg      storagev1.MessageServiceClient
	Delivery storagev1.DeliveryServiceClient
	Admin    storagev1.StorageAdminServiceClient
	Puts     share.Lanes[Waits, *storagev1.Message, *storagev1.PutResult]
	// SlaveTimeout is how long puts wait for slaves that do not say it, nanoseconds; 0: not known yet.
	SlaveTimeout atomic.Int64
	// FlushTimeout is the same for the flush; it is also 0 where puts do not wait for it.
	FlushTimeout atomic.Int64

	watch  *watch                         // carries the calls of Msg and Delivery
	direct storagev1.MessageServiceClient // passes no gate
	epoch  atomic.Int64                   // from the node's last status; 0: not known

	watchedAdmin storagev1.StorageAdminServiceClient // is Admin behind watch
}

// LeftBehind reports whether the node was just found silent or cut off from a group that has another master.
func (n *Node) LeftBehind() bool { return n.watch.leftBehind.Load() }

// Waits is what puts wait for. Answers on a stream come in order: only puts that wait for the same share one.
type Waits struct {
	HasAcks bool // else as the store is set up
	Acks    int32
	Timeout time.Duration // for slaves; 0: the store's
	Flush   time.Duration // the same for the flush
}

// NewStorages is New for storages; r and wrap may be nil. What wrap returns carries the calls that pass a node's watch.
func NewStorages(
	addresses []string, dialer *grpcx.Dialer, via *network.Network, r *roster.Roster,
	wrap func(addr string, conn grpc.ClientConnInterface) grpc.ClientConnInterface,
) (Storages, error) {
	var s Storages
	var err error
	s.Set, err = New(addresses, dialer, Kind[*Node, *storagev1.StatusResponse]{
		Example: "storage, such as 127.0.0.1:10911", Timeout: surveyTimeout,
		Report: storageReport, Roster: r, Storages: true, Network: via,
		New: func(addr string, conn *grpc.ClientConn) *Node {
			var carrier grpc.ClientConnInterface = conn
			if wrap != nil {
				carrier = wrap(addr, conn)
			}
			w := &watch{
				conn: s.Gate(addr, carrier), calls: map[context.Context]context.CancelCauseFunc{},
				check: func(broken bool) (bool, time.Duration) { return s.leftBehind(addr, broken) },
			}
			return &Node{
				Addr: addr, Msg: storagev1.NewMessageServiceClient(w), Admin: statusdelta.NewClient(conn),
				Delivery: storagev1.NewDeliveryServiceClient(w), watch: w,
				direct: storagev1.NewMessageServiceClient(conn), watchedAdmin: statusdelta.NewClient(w),
			}
		},
		Elects: expectsNewMaster,
		Status: func(ctx context.Context, n *Node) (*storagev1.StatusResponse, error) {
			st, err := n.Admin.Status(ctx, &storagev1.StatusRequest{})
			if err == nil {
				n.epoch.Store(lastEpoch(st))
			}
			return st, err
		},
	})
	return s, err
}

// outranksSilentNodes reports whether the node can be taken for the master without the answers of the others, as soon
// as it is writable. That holds for an elected node, and for a standby that has taken over from the nodes.
func outranksSilentNodes(st *storagev1.StatusResponse) bool {
	site := st.GetSite()
	return st.GetFailover() != nil || site.GetStandby() && !site.GetDrill() && isWritableMaster(st)
}

func storageReport(st *storagev1.StatusResponse) roster.Report {
	r := reportOf(st)
	r.Drill = st.GetSite().GetDrill()
	if st.GetRole() == storagev1.Role_ROLE_SLAVE {
		return r
	}
	r.Alive, r.Size = 1, int(st.GetGroupSize())
	for _, s := range st.GetSlaves() {
		if s.GetInSync() && !s.GetLegacy() {
			r.Alive++
		}
	}
	return r
}

// leftBehind reports whether the node at addr does not respond or has lost its group, while another one is the master
// of a group with ha.failover, its promoted standby, or the master of a later epoch. Puts go to that one from then on.
func (s Storages) leftBehind(addr string, broken bool) (is bool, next time.Duration) {
	patience := checkTimeout
	if broken { // The address of a container that has died answers no attempt to connect.
		patience = pollEvery
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	if r := s.Ask(ctx, addr); r.Err == nil {
		f := r.Status.GetFailover()
		if f == nil {
			return s.unlinked(addr, r.Status)
		}
		follows := f.GetSilence().AsDuration() <= f.GetTimeout().AsDuration() && f.GetObstacle() != "DISK_FULL"
		if follows && r.Status.GetRole() == storagev1.Role_ROLE_SLAVE || isWritableMaster(r.Status) {
			return false, checkTimeout
		}
	}
	best, replies := s.search(context.Background())
	for _, r := range replies {
		if best == nil || r.Node != best || best.Addr == addr {
			continue
		}
		// The node at addr may only serve reads, so the node that takes puts must not be newer than best either.
		mayTakePuts := best.Addr == s.Chosen() || s.isSuperseded(s.Chosen(), r.Status)
		if outranksSilentNodes(r.Status) || mayTakePuts && s.isSuperseded(addr, r.Status) {
			s.Moved(best.Addr)
			return true, watchEvery
		}
	}
	return false, watchEvery
}

// isSuperseded reports whether the node at addr was last seen in an earlier epoch than the master's. Without
// ha.failover, only that tells a promoted slave from an old master that still takes puts. A drill supersedes no node.
func (s Storages) isSuperseded(addr string, master *storagev1.StatusResponse) bool {
	n, err := s.Get(addr)
	if err != nil || master.GetSite().GetDrill() {
		return false
	}
	seen := n.epoch.Load()
	return seen > 0 && seen < lastEpoch(master)
}

// unlinked is leftBehind for a node without ha.failover that responds: it is a slave without a link, while another one
// of the addresses is a writable master.
func (s Storages) unlinked(addr string, st *storagev1.StatusResponse) (is bool, next time.Duration) {
	if st.GetUpstream().GetReason() != "" && len(s.Addresses()) > 1 {
		best, _ := s.search(context.Background())
		if best != nil && best.Addr != addr && slices.Contains(s.Addresses(), best.Addr) {
			return true, watchEvery
		}
	}
	return false, checkRarely
}

// Queues reads all pages of ListQueues.
func (n *Node) Queues(ctx context.Context, topic string) ([]*storagev1.Queue, error) {
	return listQueues(ctx, n.Msg, &storagev1.ListQueuesRequest{Topic: topic})
}

// OwnQueues is Queues for a caller that means this node, whichever broker group it belongs to.
func (n *Node) OwnQueues(ctx context.Context, topic string) ([]*storagev1.Queue, error) {
	return listQueues(ctx, n.direct, &storagev1.ListQueuesRequest{Topic: topic})
}

// AllOwnQueues is OwnQueues for all topics, with the queues of lite topics.
func (n *Node) AllOwnQueues(ctx context.Context) ([]*storagev1.Queue, error) {
	return listQueues(ctx, n.direct, &storagev1.ListQueuesRequest{WithLite: true})
}

func listQueues(
	ctx context.Context, from storagev1.MessageServiceClient, req *storagev1.ListQueuesRequest,
) ([]*storagev1.Queue, error) {
	var all []*storagev1.Queue
	for {
		resp, err := from.ListQueues(ctx, req)
		if err != nil {
			return nil, err
		}
		all = append(all, resp.GetQueues()...)
		next := resp.GetNextPageToken()
		if next == "" {
			return all, nil
		}
		if next == req.GetPageToken() {
			return nil, errdefs.New(errdefs.Internal, "PAGE_TOKEN_REPEATED", "the list of queues does not come to an end")
		}
		req.PageToken = next
	}
}

// WaitReady returns when one of the addresses has answered, or with their errors when ctx ends.
func (s Storages) WaitReady(ctx context.Context) error {
	var last error
	for try := 0; ; try++ {
		var errs []error
		for _, r := range s.Survey(ctx, s.Addresses()) {
			if r.Err == nil {
				return nil
			}
			errs = append(errs, r.Err)
		}
		if i := slices.IndexFunc(errs, IsDenial); i >= 0 {
			return errs[i]
		}
		if last == nil || ctx.Err() == nil { // that the time is up says less
			last = Join(errs...)
		}
		s.Reconnect()
		if !backoff.Sleep(ctx, Backoff(try)) {
			return last
		}
	}
}

// WritableMaster returns a node that says of itself that it is a writable master: the guess if it does, else one found by asking.
func (s Storages) WritableMaster(ctx context.Context) (*Node, error) {
	n, err := s.Guess()
	if err != nil {
		return nil, err
	}
	ask, cancel := context.WithTimeout(tracing.Untraced(ctx), surveyTimeout)
	defer cancel()
	st, err := n.watchedAdmin.Status(ask, &storagev1.StatusRequest{})
	if err == nil && isWritableMaster(st) {
		return n, nil
	}
	return s.Find(ctx)
}

// Find asks all addresses, and the upstreams of the slaves among them, who is the writable master, and notes it.
func (s Storages) Find(ctx context.Context) (*Node, error) {
	best, replies := s.search(ctx)
	if best == nil {
		return nil, noMaster(replies)
	}
	s.Moved(best.Addr)
	return best, nil
}

func (s Storages) search(ctx context.Context) (*Node, []Reply[*Node, *storagev1.StatusResponse]) {
	return s.Search(ctx, s.Candidates(),
		func(st *storagev1.StatusResponse) (int64, bool) { return lastEpoch(st), isWritableMaster(st) },
		func(st *storagev1.StatusResponse) string { return st.GetUpstream().GetAddress() })
}

// expectsNewMaster is Kind.Elects. A planned switch of the site counts as an election, since it fences the old master.
func expectsNewMaster(st *storagev1.StatusResponse) bool {
	site := st.GetSite()
	return outranksSilentNodes(st) || site.GetSwitched() || site != nil && !isWritableMaster(st)
}

// noMaster says of each node, in one sentence, why it takes no puts. The remedy comes from the first master that is not
// writable.
func noMaster(replies []Reply[*Node, *storagev1.StatusResponse]) error {
	remedy := ""
	why, err := Reasons(replies, func(n *Node, st *storagev1.StatusResponse) string {
		if st.GetRole() == storagev1.Role_ROLE_WITNESS {
			return n.Addr + " is a witness without a log"
		}
		if st.GetRole() != storagev1.Role_ROLE_SLAVE {
			remedy = cmp.Or(remedy, st.GetRemedy())
			if r := st.GetReason(); r != "" {
				return n.Addr + " is a master but not writable (" + r + ")"
			}
			return n.Addr + " is a master but not writable"
		}
		up := st.GetUpstream()
		if up.GetAddress() == "" {
			return n.Addr + " is a slave"
		}
		switch up.GetState() {
		case storagev1.LinkState_LINK_STATE_IN_SYNC, storagev1.LinkState_LINK_STATE_CATCHING_UP:
			return n.Addr + " is a slave of " + up.GetAddress()
		default:
			return n.Addr + " is a slave without a link to " + up.GetAddress()
		}
	})
	if err != nil {
		return err
	}
	return ErrNoMaster.WithMsg("no node takes sends: %s", why).WithRemedy("%s", remedy)
}

func isWritableMaster(s *storagev1.StatusResponse) bool {
	return s.GetOpen() && (s.GetRole() == storagev1.Role_ROLE_SYNC_MASTER || s.GetRole() == storagev1.Role_ROLE_ASYNC_MASTER)
}

func lastEpoch(s *storagev1.StatusResponse) int64 {
	if e := s.GetEpochs(); len(e) > 0 {
		return e[len(e)-1].GetEpoch()
	}
	return 0
}

// RoleName returns a role as RocketMQ's config writes it: SYNC_MASTER, ASYNC_MASTER, SLAVE.
func RoleName(r storagev1.Role) string { return EnumName(r.String(), "ROLE_", int32(r)) }

// EnumName cuts the prefix that protobuf wants from a value's name; a value that this build does not know stays a number.
func EnumName(name, prefix string, value int32) string {
	if short, ok := strings.CutPrefix(name, prefix); ok {
		return short
	}
	return strconv.Itoa(int(value))
}
