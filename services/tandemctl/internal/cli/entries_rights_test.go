package cli

import (
	"testing"

	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/services/internal/process/programtest"
)

// TestATeamChangesItsTopicAtAProxy has an account without rights on the other team's topic and consumer group.
func TestATeamChangesItsTopicAtAProxy(t *testing.T) {
	t.Parallel()
	s := securedStage(t, programtest.BinDir(t, "broker"))
	g := s.groups[0]
	s.must(g.AddProxy(t.Context(), g.Nodes[0]))
	shop := &config.Account{Name: "shop", Rules: cluster.Grants("Update Topic:orders*", "All Group:billing")}
	shop.Rules = append(shop.Rules, cluster.Grants("Sub Topic:prices")...)
	s.must(g.AddAccount(t.Context(), shop, teamSecret))
	s.topic("orders")
	s.topic("salaries")
	s.topic("prices")
	s.put(0, text("prices", "", "a price"))
	s.soon("get -t prices --raw --key-file "+g.KeyFile(), "a price")
	s.put(0, text("orders", "", "an order"))
	s.soon("get -t orders --raw --key-file "+g.KeyFile(), "an order")
	s.run("group create payroll --key-file "+g.KeyFile(), exitOK)
	s.run("offset commit -g payroll -t orders --queue 0 --offset 0 --key-file "+g.KeyFile(), exitOK)

	s = s.at(g.Nodes[0].ProxyAddr)
	s.as("shop", "topic list", exitOK, "orders")
	s.as("shop", "topic list --prefix none", exitOK, "no topics")
	s.as("shop", "group create billing", exitOK)
	s.as("shop", "group list", exitOK, "billing")
	s.as("shop", "offset reset -g billing -t prices --to first --yes", exitOK)
	s.as("shop", "topic update prices --perm r", exitFailed, "--action Update")
	s.as("shop", "topic update orders --type FIFO --create", exitOK)
	// Only the proxy sees the other team's lag, so this answer also shows that the commands have called it.
	s.as("shop", "topic update orders --queues 4", exitFailed, "consumer groups that this account may not see")
	s.as("shop", "topic update orders --queues 4 --force", exitOK, "unread by 1 other group")
	s.as("shop", "topic update orders2 --create", exitFailed, "--action Create")
	s.as("shop", "topic get orders2", exitFailed, `there is no topic "orders2"`)
	s.as("shop", "topic delete orders --yes", exitFailed, "--action Delete")
	s.as("shop", "topic get other", exitFailed, "access is denied")
}
