package sim

import (
	"context"
	"math/rand/v2"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

// createAtProxy creates a topic by the admin API of any proxy, which may be in trouble itself. A success must hold in
// every broker group that is not being retired, and a call with validate_only must leave no topic.
func (r *run) createAtProxy(ctx context.Context, name string, validateOnly bool) {
	proxy := r.world.Proxies[rand.N(len(r.world.Proxies))]
	err := r.callCreate(ctx, proxy, &adminv1.CreateTopicRequest{Topic: newTopic(name), ValidateOnly: validateOnly})
	r.logf("operator", "creates %s at the proxy of %s, validate_only %t; the error: %v", name, proxy.Name, validateOnly, err)
	for _, g := range r.world.Groups {
		if validateOnly || err == nil && !r.now.viewOf(g).retired {
			r.noteChange(judge.Entry{Broker: g.Name, Name: name}, !validateOnly)
		}
	}
}

func (r *run) callCreate(ctx context.Context, proxy *world.Machine, request *adminv1.CreateTopicRequest) error {
	dialer, err := grpcx.NewDialer(grpcx.ClientOptions{Network: r.access.Network, Credentials: r.access.Credentials})
	if err != nil {
		return err
	}
	conn, err := dialer.Dial(proxy.Address(world.ProxyPort))
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }() // The call is over.
	_, err = adminv1.NewTopicServiceClient(conn).CreateTopic(ctx, request)
	return err
}
