package cli

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"

	pb "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

// refusingNode is a config sync node that knows only the group billing, and refuses every lease.
type refusingNode struct {
	pb.UnimplementedCoordinatorServiceServer
	pb.UnimplementedSubscriptionGroupServiceServer
	refusal func(*pb.LeaseRequest) error
}

func startRefusingNode(t *testing.T, refusal func() error) string {
	t.Helper()
	return startLeasingNode(t, func(*pb.LeaseRequest) error { return refusal() })
}

func startLeasingNode(t *testing.T, refusal func(*pb.LeaseRequest) error) string {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s, n := grpc.NewServer(), &refusingNode{refusal: refusal}
	pb.RegisterCoordinatorServiceServer(s, n)
	pb.RegisterSubscriptionGroupServiceServer(s, n)
	go s.Serve(ln)
	t.Cleanup(s.Stop)
	return ln.Addr().String()
}

func (n *refusingNode) Lease(req *pb.LeaseRequest, _ pb.CoordinatorService_LeaseServer) error {
	return grpcx.ToStatus(n.refusal(req))
}

func (*refusingNode) Heartbeat(context.Context, *pb.HeartbeatRequest) (*pb.HeartbeatResponse, error) {
	return &pb.HeartbeatResponse{}, nil
}

func (*refusingNode) DescribeGroup(_ context.Context, req *pb.DescribeGroupRequest) (*pb.DescribeGroupResponse, error) {
	if req.GetGroup() != "billing" {
		return &pb.DescribeGroupResponse{}, nil
	}
	return &pb.DescribeGroupResponse{Queues: []*pb.GroupQueue{{Topic: "demo"}}}, nil
}

func (*refusingNode) GetSubscriptionGroup(
	_ context.Context, req *pb.GetSubscriptionGroupRequest,
) (*pb.GetSubscriptionGroupResponse, error) {
	if req.GetName() != "billing" {
		return nil, grpcx.ToStatus(errdefs.New(errdefs.NotFound, "ENTRY_NOT_FOUND", "there is no such entry"))
	}
	return &pb.GetSubscriptionGroupResponse{}, nil
}

// consumeRefused runs consume until it has handled two refusals, and returns its stderr.
func consumeRefused(t *testing.T, group string, refusal error) string {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var leases atomic.Int32
	addr := startRefusingNode(t, func() error {
		if leases.Add(1) == 3 {
			cancel()
		}
		return refusal
	})
	out, errOut, wait := beginCtl(ctx, addr, "consume", "-t", "demo", "-g", group, "--config-addr", addr, "--timeout=1m")
	if code := wait(); code != exitOK || out.String() != "" {
		t.Errorf("exit code %d\n%s\n%s", code, out, errOut)
	}
	return errOut.String()
}

func TestConsumeGivesTheRemedyOnce(t *testing.T) {
	for _, e := range []*errdefs.Error{
		coordinator.ErrTopicNotFound, coordinator.ErrNoPermission, coordinator.ErrGroupDisabled,
	} {
		got := consumeRefused(t, "billing", e.WithRemedy("do this"))
		if strings.Count(got, e.Msg) != 1 || !strings.Contains(got, "-> do this\n") || strings.Contains(got, "table") {
			t.Errorf("%s:\n%s", e.Reason, got)
		}
	}
}

func TestConsumeWithAGroupThatIsNotInTheTable(t *testing.T) {
	if got := consumeRefused(t, "trial", coordinator.ErrTopicNotFound); !strings.Contains(got, "group create trial") {
		t.Error(got)
	}
}

func TestMembersOfAnUnknownGroup(t *testing.T) {
	addr := startRefusingNode(t, nil)
	r := ctl(t, addr, "", "group", "members", "biling", "--addr", addr, "--timeout=1m")
	if r.code != exitOK || r.out != "0 members\n" || !strings.Contains(r.err, "-> check the name") {
		t.Errorf("%+v", r)
	}
	if r := ctl(t, addr, "", "group", "members", "billing", "--addr", addr, "--timeout=1m"); r.err != "" {
		t.Errorf("a group whose members have left: %+v", r)
	}
}
