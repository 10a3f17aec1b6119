package authz

import (
	"context"
	"net/netip"
	"strings"

	"google.golang.org/grpc/metadata"

	"github.com/tandemlog/tandem/pkg/grpcx"
)

// actor is whom the audit log names for a call.
type actor struct {
	account, address string
	via              string // the address of the process that makes the call for the actor, if one does
}

// OnBehalfOf returns a context with which the audit lines of the nodes name a client of another protocol, and not this
// process. The caller may be nil. The handlers of Tandem's own audited methods have such a context already.
func OnBehalfOf(ctx context.Context, c *Caller, from netip.AddrPort) context.Context {
	a := actor{address: addressText(from)}
	if c != nil {
		a.account = c.logName(c.find())
	}
	return a.passOn(ctx)
}

// passOn returns a context whose calls name the actor.
func (a actor) passOn(ctx context.Context) context.Context {
	return grpcx.OnBehalfOf(ctx, a.address+" "+a.account)
}

// actorOf returns the caller of a call that begins, or whom that caller names if it is a process of the cluster. In
// mode Off without a key, nothing tells those apart from other callers.
func (c *Caller) actorOf(ctx context.Context) actor {
	f := c.find()
	own := actor{address: addressText(c.from)}
	if f.id != nil || c.g.On() {
		own.account = c.logName(f)
	}
	named := metadata.ValueFromIncomingContext(ctx, grpcx.OnBehalfHeader)
	mayName := f.id != nil && f.id.IsNode() || c.g.Mode() == Off && f.state.keys == nil
	if len(named) != 1 || !mayName {
		return own
	}
	address, account, _ := strings.Cut(named[0], " ")
	return actor{account: clip(account), address: clip(address), via: own.address}
}
