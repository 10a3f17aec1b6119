package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/internal/light"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/pkg/client/config"
)

// secured is what -secure gives each of Tandem's servers. A proxy's own port still takes plain text.
var secured = cluster.Security{Rights: enforced.Rights, TLS: withTLS.TLS}

// checkSecure refuses the rows whose figures would mislead with -secure.
func checkSecure(chosen []row, serverList string) error {
	for _, r := range chosen {
		if r.id != productionID {
			return fmt.Errorf("-secure (SECURE=1) works only with ROWS=%s, and not with the rows %s", productionID, r.id)
		}
	}
	if serverList == "" || slices.ContainsFunc(strings.Split(serverList, ","), isRocketMQ) {
		return errors.New("-secure (SECURE=1) cannot be measured beside RocketMQ, which has neither TLS nor ACL here; " +
			"set SERVERS=services,broker, or set REF and name no RocketMQ in SERVERS")
	}
	return nil
}

// admitClients creates the account of all loads, with which the site's light clients sign from now on.
func (s *site) admitClients(ctx context.Context) {
	rules := cluster.Grants("Pub,Sub Topic:*", "Sub Group:*")
	must.Do(s.group.AddAccount(ctx, &config.Account{Name: account, Rules: rules}, secret))
	s.account = light.Account{Name: account, Secret: secret}
}

// awaitRights waits until the proxy knows the account. It fails unless the proxy then refuses an unsigned send.
func (s *site) awaitRights(ctx context.Context) {
	s.awaitSend(ctx)
	connected, leave := withPatience(ctx)
	defer leave()
	unsigned := s.producer(connected, 1, sendTopic)
	unsigned.Conns[0].Account = light.Account{}
	_, err := unsigned.Place()
	must.Hold(errors.Is(err, light.ErrDenied), "rights are not enforced: an unsigned send ends with %v", err)
}

// conn returns a connection of the light client, which ends with ctx.
func (s *site) conn(ctx context.Context) *light.Conn {
	c := light.NewConn(ctx, s.broker)
	c.Account = s.account
	return c
}
