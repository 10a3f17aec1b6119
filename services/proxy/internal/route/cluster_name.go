package route

import (
	"cmp"
	"context"
	"slices"
)

// defaultClusterName stands in for the nodes' name until one of them has answered.
const defaultClusterName = "DefaultCluster"

// ClusterNames returns the brokerClusterName of the broker groups that have answered, each name once.
func (c *Cluster) ClusterNames() (names []string) {
	for _, b := range c.brokers {
		if name := b.roster.Chosen().Cluster; name != "" && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// ClusterName returns the name that classic clients see: the configured name, or else the brokerClusterName of the
// first broker group that has answered. It neither waits nor allocates.
func (c *Cluster) ClusterName() string { return cmp.Or(c.knownClusterName(), defaultClusterName) }

// AskClusterName is ClusterName for a request that calls no node by itself. It asks the nodes if none has answered
// yet, and fails rather than guess.
func (c *Cluster) AskClusterName(ctx context.Context) (string, error) {
	if c.knownClusterName() == "" {
		AskAll(c.brokers, func(b *Broker) (bool, error) { return true, b.roster.Survey(ctx) })
	}
	if name := c.knownClusterName(); name != "" {
		return name, nil
	}
	return "", errNotReady
}

func (c *Cluster) knownClusterName() string {
	name := c.opts.ClusterName
	for i := 0; name == "" && i < len(c.brokers); i++ {
		name = c.brokers[i].roster.Chosen().Cluster
	}
	return name
}
