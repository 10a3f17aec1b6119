package adminapi

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
)

// answerTime is the most that a call keeps of its caller's time, so that it can still name the groups that have failed.
const answerTime = 500 * time.Millisecond

// ErrOff is the answer of a proxy whose setting adminAPI keeps it from serving the API.
var ErrOff = errdefs.New(errdefs.FailedPrecondition, "ADMIN_API_OFF", "the admin API is off at this proxy")

// Server is what the services of tandem.admin.v1 share.
type Server struct {
	// Cluster returns the cluster on which the calls act.
	Cluster func(context.Context) (*admin.Cluster, error)
	// Admit refuses a call, or returns its context and a function that is called at its end. If Admit is nil, all calls
	// are admitted.
	Admit func(ctx context.Context, stream bool) (context.Context, func(), error)
	// AwaitAccounts waits until this process checks its callers by a version of the accounts. It may be nil.
	AwaitAccounts func(context.Context, rights.Version)

	// otherServers are asked for their denials too. No request can name them, because a proxy would send them its own
	// credentials.
	otherServers []string
}

// Register adds all services to a gRPC server.
func (s *Server) Register(to grpc.ServiceRegistrar) {
	adminv1.RegisterAccountServiceServer(to, accountService{Server: s})
	adminv1.RegisterConsumerGroupServiceServer(to, consumerGroupService{Server: s})
	adminv1.RegisterTopicServiceServer(to, topicService{Server: s})
	adminv1.RegisterUsageServiceServer(to, usageService{Server: s})
	adminv1.RegisterClusterServiceServer(to, clusterService{Server: s, noticeTurn: make(chan struct{}, 1)})
	adminv1.RegisterEventServiceServer(to, eventService{Server: s})
	adminv1.RegisterMessageServiceServer(to, messageService{Server: s})
	adminv1.RegisterOffsetServiceServer(to, offsetService{Server: s})
}

// serve is the frame of each unary method. The handler gets the cluster as the caller may see it, limited to a broker
// group unless that is "". If the handler returns both a response and an error, the response goes into the error's
// details.
func serve[R proto.Message](
	ctx context.Context, s *Server, broker string, handle func(context.Context, *admin.Cluster) (R, error),
) (response R, _ error) {
	err := s.run(ctx, broker, false, func(ctx context.Context, c *admin.Cluster) (err error) {
		response, err = handle(ctx, c)
		return err
	})
	return response, statusOf(ctx, err, response)
}

// serveStream is serve for a method that streams its responses.
func serveStream(
	ctx context.Context, s *Server, broker string, handle func(context.Context, *admin.Cluster) error,
) error {
	return statusOf(ctx, s.run(ctx, broker, true, handle), nil)
}

func (s *Server) run(
	ctx context.Context, broker string, stream bool, handle func(context.Context, *admin.Cluster) error,
) error {
	if s.Admit != nil {
		admitted, leave, err := s.Admit(ctx, stream)
		if err != nil {
			return err
		}
		defer leave()
		ctx = admitted
	}
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline.Add(-min(answerTime, time.Until(deadline)/10)))
		defer cancel()
	}
	c, err := s.Cluster(ctx)
	if err == nil {
		c, err = c.For(broker, authz.From(ctx))
	}
	if err != nil {
		return err
	}
	err = handle(ctx, c)
	if cause := errdefs.As(context.Cause(ctx)); cause != nil && (err != nil || stream) {
		return cause // The proxy stops, or the caller has lost a right.
	}
	return err
}
