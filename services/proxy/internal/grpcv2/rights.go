package grpcv2

import (
	"context"
	"fmt"
	"strings"

	"google.golang.org/grpc/peer"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/proxy/internal/access"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
	"github.com/tandemlog/tandem/services/proxy/internal/usage"
)

// right is what a method needs. It is checked before anything is looked up, so a refusal shows no name to exist.
type right func(who access.Caller, req any) error

// on makes a right for requests of one shape.
func on[R any](check func(access.Caller, R) error) right {
	return func(who access.Caller, req any) error {
		if r, ok := req.(R); ok {
			return check(who, r)
		}
		return authz.ErrUnchecked
	}
}

type (
	withTopic interface{ GetTopic() *v2.Resource }
	withGroup interface{ GetGroup() *v2.Resource }
	withBoth  interface {
		withTopic
		withGroup
	}
)

// methodRights has the right of each method. A handle or a transaction id gives none: the coordinator and the storage
// compare it with the names that were checked here.
func methodRights() map[string]right {
	account := func(who access.Caller, _ any) error { return who.Authenticate() }
	publisher := on(func(who access.Caller, r withTopic) error {
		return checkTopic(who, rights.Pub, r.GetTopic())
	})
	consumer := on(func(who access.Caller, r withBoth) error { return checkConsumer(who, r.GetGroup(), r.GetTopic()) })
	settler := on(func(who access.Caller, r withBoth) error {
		err := consumer(who, r)
		if errdefs.ClassOf(err) == errdefs.PermissionDenied { // after any other code, push consumers repeat it for ever
			return refuse(v2.Code_INVALID_RECEIPT_HANDLE, "%v", err)
		}
		return err
	})
	member := on(func(who access.Caller, r withGroup) error {
		if r.GetGroup().GetName() == "" {
			return who.Authenticate()
		}
		return checkGroup(who, r.GetGroup())
	})
	return map[string]right{
		"QueryRoute": on(func(who access.Caller, r withTopic) error {
			name := r.GetTopic().GetName()
			return access.InvalidNameOrDenial(who.CheckRoute(name), core.CheckTopic(name))
		}),
		"SendMessage": on(checkSend),
		"ReceiveMessage": on(func(who access.Caller, r *v2.ReceiveMessageRequest) error {
			return checkConsumer(who, r.GetGroup(), r.GetMessageQueue().GetTopic())
		}),
		"RecallMessage": publisher, "EndTransaction": publisher,
		"QueryAssignment": consumer, "SyncLiteSubscription": consumer, "ForwardMessageToDeadLetterQueue": consumer,
		"AckMessage": settler, "ChangeInvisibleDuration": settler,
		"Heartbeat": member, "NotifyClientTermination": member,
		"Telemetry": account, // Only the topics and the group that it may use are registered.
	}
}

// checkDeclared fails unless each method of the service has a right.
func checkDeclared(declared map[string]right) error {
	d, names := v2.MessagingService_ServiceDesc, map[string]bool{}
	for _, m := range d.Methods {
		names[m.MethodName] = true
	}
	for _, m := range d.Streams {
		names[m.StreamName] = true
	}
	for name := range names {
		if declared[name] == nil {
			return authz.ErrNoRight.With("method", fmt.Sprint(d.ServiceName, ".", name)).WithRemedy("add it to methodRights")
		}
	}
	return nil
}

func checkTopic(who access.Caller, action rights.Action, topic *v2.Resource) error {
	if err := who.Check(access.RightForTopic(action, topic.GetName())); err != nil {
		return access.InvalidNameOrDenial(err, core.CheckTopic(topic.GetName()))
	}
	return nil
}

func checkGroup(who access.Caller, group *v2.Resource) error {
	if err := who.Check(rights.Sub, rights.Group(group.GetName())); err != nil {
		return access.InvalidNameOrDenial(err, core.CheckSharingGroup(group.GetName()))
	}
	return nil
}

func checkConsumer(who access.Caller, group, topic *v2.Resource) error {
	if err := checkGroup(who, group); err != nil {
		return err
	}
	return checkTopic(who, rights.Sub, topic)
}

// checkSend looks at the topic of the first message, as split refuses other topics, and at each light queue that the
// messages enter.
func checkSend(who access.Caller, r *v2.SendMessageRequest) error {
	if len(r.GetMessages()) == 0 {
		return who.Authenticate()
	}
	for _, m := range r.GetMessages() {
		list := core.WithoutLiteQueues(m.GetUserProperties()[record.PropertyInnerMultiDispatch])
		for name := range strings.SplitSeq(list, ",") {
			if name == "" {
				continue
			}
			if err := who.Check(rights.Pub, rights.Topic(name)); err != nil {
				return err
			}
		}
	}
	return checkTopic(who, rights.Pub, r.GetMessages()[0].GetTopic())
}

// identify returns ctx with the caller of a call, unless it has one.
func (s *Server) identify(ctx context.Context, method string) (context.Context, access.Caller) {
	conn := connectionOf(ctx)
	conn.met.Do(func() {
		p, _ := peer.FromContext(ctx) // gRPC gives each call one
		_, state := authz.PeerOf(ctx)
		conn.peer = s.core.Gate.NewAuthenticator(p.Addr, state)
		counted := s.core.Usage.NewConn(usage.GRPC, s.core.Gate.ClientAddr(p.Addr))
		conn.usage.Store(counted)
		conn.WhenBroken(counted.Close)
	})
	if who := access.CallerFrom(ctx); conn.peer == nil || who.Caller != nil {
		return ctx, who
	}
	who := conn.peer.GRPCCaller(method, header(ctx, grpcx.AuthorizationHeader), header(ctx, "x-mq-date-time"))
	return access.NewContext(ctx, who), who
}

// authorize checks the right of a method.
func (s *Server) authorize(who access.Caller, method string, req any) error {
	if who.Caller == nil {
		return nil
	}
	if check := s.rights[method]; check != nil {
		return ofClient(check(who, req))
	}
	return authz.ErrUnchecked
}

// ofClient gives the error of a check its code. The same class from a broker is about the proxy's key, and is 50001.
func ofClient(err error) error {
	if err != nil && errdefs.ClassOf(err) == errdefs.Unauthenticated {
		return refuse(v2.Code_UNAUTHORIZED, "%v", err)
	}
	return err
}

// ownID is the client id under which the proxy keeps what is a client's own.
func ownID(ctx context.Context) string { return access.CallerFrom(ctx).AccountScopedID(clientID(ctx)) }
