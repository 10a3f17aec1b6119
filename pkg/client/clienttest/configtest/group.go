package configtest

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/internal/fake"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// Errors as the real service gives them.
var (
	errNotMaster    = errdefs.New(errdefs.FailedPrecondition, errdefs.ReasonNotMaster, "this node takes no changes")
	errExists       = errdefs.New(errdefs.AlreadyExists, "ENTRY_EXISTS", "there is one of that name")
	errNotFound     = errdefs.New(errdefs.NotFound, "ENTRY_NOT_FOUND", "there is none of that name")
	errNoName       = errdefs.New(errdefs.InvalidArgument, "INVALID_NAME", "is empty")
	errNoOffsets    = errdefs.New(errdefs.NotFound, "NO_OFFSETS", "the group has no offset in the topic")
	errPrecondition = errdefs.New(errdefs.FailedPrecondition, "PRECONDITION_FAILED", "it was changed since")
	errWasReset     = errdefs.New(errdefs.FailedPrecondition, "OFFSET_WAS_RESET", "the offset was reset after the consumer read it")
	errBeyondEnd    = errdefs.New(errdefs.OutOfRange, "OFFSET_BEYOND_END", "the offset lies behind the queue's end")
)

// Key is a queue of a group.
type Key struct {
	Group, Topic string
	Queue        int32
}

// Group is nodes that share their tables. All methods may be called concurrently.
type Group struct {
	Nodes []*Node

	mu      sync.Mutex
	leader  int // index of the node that leads, -1: none
	epoch   int64
	topics  map[string]*configsyncv1.Topic
	groups  map[string]*configsyncv1.SubscriptionGroup
	offsets map[Key]*configsyncv1.QueryOffset
	delays  map[int32]*configsyncv1.DelayOffset
	ends    map[Key]int64 // without a group
	idle    map[string]time.Duration
	before  func(n *Node, method string) error
	after   func(n *Node, method string) error
	status  func(*Node, *configsyncv1.StatusResponse)
	diff    []*configsyncv1.Difference
}

// Node is one of them.
type Node struct {
	configsyncv1.UnimplementedTopicServiceServer
	configsyncv1.UnimplementedSubscriptionGroupServiceServer
	configsyncv1.UnimplementedOffsetServiceServer
	configsyncv1.UnimplementedConfigAdminServiceServer
	configsyncv1.UnimplementedCoordinatorServiceServer
	clusterv1.UnimplementedDiscoveryServiceServer

	group  *Group
	number int

	server *fake.Server
}

// Start starts n nodes, the first one leading in epoch 1, that stop at the end of the test. Their tables are empty. addrs are where
// they listen; without them they take free loopback ports.
func Start(tb testing.TB, n int, addrs ...string) *Group {
	tb.Helper()
	g := &Group{
		epoch: 1, topics: map[string]*configsyncv1.Topic{}, groups: map[string]*configsyncv1.SubscriptionGroup{},
		offsets: map[Key]*configsyncv1.QueryOffset{}, delays: map[int32]*configsyncv1.DelayOffset{}, ends: map[Key]int64{},
		idle: map[string]time.Duration{},
	}
	for i := range n {
		addr := ""
		if i < len(addrs) {
			addr = addrs[i]
		}
		node := &Node{group: g, number: i, server: fake.New(tb, addr)}
		g.Nodes = append(g.Nodes, node)
		node.Restart()
		tb.Cleanup(node.Stop)
	}
	return g
}

// Addrs returns the addresses of all nodes.
func (g *Group) Addrs() []string {
	all := make([]string, 0, len(g.Nodes))
	for _, n := range g.Nodes {
		all = append(all, n.Addr())
	}
	return all
}

// Lead makes a node the master of the next epoch; -1: no node leads.
func (g *Group) Lead(node int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.leader = node
	g.epoch++
}

// SetEnd sets the next offset of a queue, as a storage does; without it any offset is taken.
func (g *Group) SetEnd(topic string, queue int32, end int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.ends[Key{Topic: topic, Queue: queue}] = end
}

// SetOffset sets an offset and its reset epoch, backwards too: as a reset, or as a new master that lacks a commit.
func (g *Group) SetOffset(k Key, offset int64, epoch uint32) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.offsets[k] = &configsyncv1.QueryOffset{QueueId: k.Queue, Offset: offset, ResetEpoch: epoch}
}

// Offset returns an offset, -1 where there is none.
func (g *Group) Offset(k Key) int64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	if o := g.offsets[k]; o != nil {
		return o.GetOffset()
	}
	return -1
}

// BeforeCall lets f refuse a call; f is called without locks and may block.
func (g *Group) BeforeCall(f func(n *Node, method string) error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.before = f
}

// AfterCall lets f spoil the answer of a call that was carried out; f is called without locks and may block.
func (g *Group) AfterCall(f func(n *Node, method string) error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.after = f
}

// OnStatus lets f change each Status answer.
func (g *Group) OnStatus(f func(*Node, *configsyncv1.StatusResponse)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.status = f
}

// SetDiff makes Diff find these differences.
func (g *Group) SetDiff(ds ...*configsyncv1.Difference) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.diff = ds
}

// Addr returns host:port, the same over restarts.
func (n *Node) Addr() string { return n.server.Addr() }

// Calls returns how often a method, such as "Commit", was called.
func (n *Node) Calls(method string) int { return n.server.Calls(method) }

// Restart listens and serves again after Stop.
func (n *Node) Restart() {
	n.server.Serve([]grpc.UnaryServerInterceptor{n.unary}, n,
		&configsyncv1.TopicService_ServiceDesc, &configsyncv1.SubscriptionGroupService_ServiceDesc,
		&configsyncv1.OffsetService_ServiceDesc, &configsyncv1.ConfigAdminService_ServiceDesc,
		&configsyncv1.CoordinatorService_ServiceDesc, &clusterv1.DiscoveryService_ServiceDesc)
}

// Stop breaks all connections and closes the port.
func (n *Node) Stop() { n.server.Stop() }

func (n *Node) unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	method := path.Base(info.FullMethod)
	n.group.mu.Lock()
	before, after := n.group.before, n.group.after
	n.group.mu.Unlock()
	if before != nil {
		if err := before(n, method); err != nil {
			return nil, err
		}
	}
	resp, err := next(ctx, req)
	if err == nil && after != nil {
		err = after(n, method)
	}
	return resp, err
}

// leads returns NOT_MASTER unless the node leads. g.mu is held.
func (n *Node) leads() error {
	g := n.group
	switch {
	case g.leader == n.number:
		return nil
	case g.leader < 0:
		return errNotMaster
	}
	return errNotMaster.With("master", g.Nodes[g.leader].Addr())
}

// pageSize is the default size of a list's pages. It is small, so that there is more than one page.
const pageSize = 2

// page cuts a page out of sorted names; a token is the last name of the page before.
func page(names []string, token string, size int32) (cut []string, next string) {
	size = cmp.Or(size, pageSize)
	at, found := slices.BinarySearch(names, token)
	if found {
		at++
	}
	end := min(at+int(size), len(names))
	if end < len(names) {
		next = names[end-1]
	}
	return names[at:end], next
}

// etag is a hash of what m is.
func etag(m proto.Message) uint64 {
	h := uint64(14695981039346656037)
	for _, c := range fmt.Sprint(m) {
		h = (h ^ uint64(c)) * 1099511628211
	}
	return h | 1
}

func queueName(k Key) string {
	return k.Topic + "@" + k.Group + " " + strconv.Itoa(1_000_000+int(k.Queue))
}
