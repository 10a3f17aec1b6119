package operation

import (
	"context"

	"github.com/tandemlog/tandem/pkg/client"
)

// FindStorage returns the status of a storage for which a test holds, or nil. Storages that do not answer are left out.
func FindStorage(ctx context.Context, c *client.Client, test func(*client.NodeStatus) bool) *client.NodeStatus {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	addresses := c.Addresses()
	answers := make(chan *client.NodeStatus, len(addresses))
	for _, address := range addresses {
		go func() {
			var st *client.NodeStatus
			if node, err := c.Admin(address); err == nil {
				st, _ = node.Status(ctx) // Only advice depends on it.
			}
			answers <- st
		}()
	}
	for range addresses {
		if st := <-answers; st != nil && test(st) {
			return st
		}
	}
	return nil
}
