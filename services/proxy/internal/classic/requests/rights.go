package requests

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting"
	"github.com/tandemlog/tandem/services/proxy/internal/access"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/brokers"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// Right is what a type of request needs. It is checked before any lookup, so a denial reveals no existing name.
type Right struct {
	Doc   string // describes the right in the manual
	Check func(*Request) error
}

// Sets of actions, of which one suffices.
const (
	SubOrGet    = rights.Sub | rights.Get
	SubOrUpdate = rights.Sub | rights.Update
)

func describeActions(anyOf rights.Action) string {
	if anyOf == authz.See {
		return "any right"
	}
	return strings.Join(anyOf.Names(), " or ")
}

// AnyAccount requires only valid credentials.
var AnyAccount = Right{"an account", func(r *Request) error { return r.Caller.Authenticate() }}

// AnyAsker is AnyAccount, but also passes an unsigned request if the account anonymous exists.
var AnyAsker = Right{"an account", func(r *Request) error { return r.Caller.AuthenticateForRoutes("*") }}

// OnCluster requires one of the actions on the cluster.
func OnCluster(anyOf rights.Action) Right {
	return Right{describeActions(anyOf) + " on the cluster", func(r *Request) error {
		return r.RequireRight(anyOf, r.Conn.Env.Core.Gate.ClusterResource())
	}}
}

// OnTopic requires one of the actions on the topic in the field "topic".
func OnTopic(anyOf rights.Action) Right {
	return Right{describeActions(anyOf) + " on the topic", func(r *Request) error {
		return r.AuthorizeTopic(anyOf, r.Fields["topic"])
	}}
}

// OnGroup requires one of the actions on the consumer group in a field.
func OnGroup(anyOf rights.Action, field string) Right {
	return Right{describeActions(anyOf) + " on the group", func(r *Request) error {
		return r.AuthorizeGroup(anyOf, r.Fields[field])
	}}
}

// OnGroupAndTopic combines OnGroup and OnTopic. To read, the group of tools needs only Sub or Get on the topic.
func OnGroupAndTopic(anyOf rights.Action, groupField string) Right {
	return Right{describeActions(anyOf) + " on the group and on the topic", func(r *Request) error {
		group, topic := r.Fields[groupField], r.Fields["topic"]
		if group == wire.ToolsGroup && anyOf&rights.Sub != 0 {
			return r.AuthorizeTopic(anyOf|rights.Get, topic)
		}
		return r.AuthorizeGroupAndTopic(anyOf, group, topic)
	}}
}

// WithNote extends the description by a check that the handler itself makes.
func (r Right) WithNote(more string) Right { return Right{r.Doc + "; " + more, r.Check} }

// Authorize returns the request's Refusal, if it has one. Else it finds the caller, and checks the right of the Type.
func (r *Request) Authorize() error {
	if r.Refusal != nil {
		return r.Refusal
	}
	r.Caller = r.Conn.Authenticator.ClassicCaller(r.Type.Name, r.Command, r.Body)
	r.Counter = r.Conn.Usage.CounterFor("", r.Caller, func() (language, version string) {
		return r.Language.String(), remoting.VersionName(r.Version)
	})
	return r.authorize(r.Type.Right.Check)
}

// StillAuthorized checks a right again after a wait. It skips the mode audit, which would count twice.
func (r *Request) StillAuthorized(check func(*Request) error) error {
	if !r.Conn.Env.Core.Gate.EnforcesACLs() {
		return nil
	}
	return r.authorize(check)
}

// WasDenied reports whether the caller lacks the right of the request.
func (r *Request) WasDenied() bool { return r.accessDenied }

func (r *Request) authorize(check func(*Request) error) error {
	if r.Caller.Caller == nil {
		return nil
	}
	err := check(r)
	r.accessDenied = err != nil && !errors.Is(err, rights.ErrNotLoaded)
	if r.accessDenied && errdefs.ClassOf(err) == errdefs.Unauthenticated { // CodeOf would blame the proxy.
		return wire.Refuse(wire.NoPermission, "%s", err.Error())
	}
	return err
}

// RequireRight checks that the caller may take one of the actions on a resource.
func (r *Request) RequireRight(anyOf rights.Action, on rights.Resource) error {
	if r.Type.IsAdminChange {
		r.AuditedResources = append(r.AuditedResources, fmt.Sprintf("%.200s", on))
	}
	return r.Caller.Check(anyOf, on)
}

// AuthorizeTopic is RequireRight for a topic.
func (r *Request) AuthorizeTopic(anyOf rights.Action, name string) error {
	if err := r.RequireRight(access.RightForTopic(anyOf, name)); err != nil {
		return access.InvalidNameOrDenial(err, CheckReadTopic(name))
	}
	return nil
}

// AuthorizeGroup is RequireRight for a consumer group.
func (r *Request) AuthorizeGroup(anyOf rights.Action, name string) error {
	if err := r.RequireRight(anyOf, rights.Group(name)); err != nil {
		return access.InvalidNameOrDenial(err, core.CheckGroup(name))
	}
	return nil
}

// AuthorizeGroupAndTopic is RequireRight for a consumer group and a topic.
func (r *Request) AuthorizeGroupAndTopic(anyOf rights.Action, group, topic string) error {
	if err := r.AuthorizeGroup(anyOf, group); err != nil {
		return err
	}
	return r.AuthorizeTopic(anyOf, topic)
}

// DecodeAndAuthorize decodes a JSON body, and then calls check. The body of an unknown caller is not decoded.
func (r *Request) DecodeAndAuthorize(into any, check func() error) error {
	if r.Caller.IsRevoked() {
		return r.Caller.Authenticate()
	}
	r.DecodeBody(into)
	if r.Err != nil {
		return r.Err
	}
	return check()
}

// AuthorizeMessage checks the right to get a stored message, and does not reveal its topic.
func (r *Request) AuthorizeMessage(anyOf rights.Action, m rights.Message, offset int64) error {
	return r.Caller.CheckRead(anyOf, m, "the topic of the message at offset "+wire.Itoa(offset))
}

// AuthorizeStoredTopic is AuthorizeTopic for the topic of a stored message, which a denial does not reveal.
func (r *Request) AuthorizeStoredTopic(anyOf rights.Action, topic string, offset int64) error {
	anyOf, on := access.RightForTopic(anyOf, topic)
	return r.Caller.CheckFound(anyOf, on, "the topic of the message at offset "+wire.Itoa(offset))
}

// WithClient returns a context with which the nodes' audit logs name the client for what is created automatically.
func (r *Request) WithClient(ctx context.Context) context.Context {
	return access.WithClient(ctx, r.Caller, r.Conn.ClientAddr)
}

// Audit writes a request that changes something to the audit log.
func (r *Request) Audit(err error) { r.Caller.AuditCall(strings.Join(r.AuditedResources, " "), err) }

// AuthorizedMessageAt returns the message at an offset of the log, if its topic is readable and the caller has one of
// the rights on it. For a delayed or a half message, the topic to which it was sent is checked.
func (r *Request) AuthorizedMessageAt(
	ctx context.Context, b *brokers.Broker, offset int64, anyOf rights.Action,
) (*record.View, error) {
	stored, err := b.MessageAtOffset(ctx, offset)
	if err != nil {
		return nil, err
	}
	topic := wire.RealTopic(stored)
	if err := cmp.Or(r.AuthorizeStoredTopic(anyOf, topic, offset), CheckTopic(topic)); err != nil {
		return nil, err
	}
	if anyOf&rights.Sub != 0 {
		if err := r.AuthorizeMessage(anyOf, wire.Described(stored), offset); err != nil {
			return nil, err
		}
	}
	_, data, err := b.QueueData(ctx, topic, func(_ route.Topic, q route.QueueData) bool {
		return q.AdminReadQueues > 0
	})
	if err == nil && data.AdminReadQueues == 0 {
		err = wire.Refuse(wire.NoPermission, "the topic %s may not be read", topic)
	}
	return stored, err
}
