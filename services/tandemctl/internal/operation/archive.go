package operation

import (
	"context"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/config"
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

// AdviseOnArchive says where a topic's new retention has no archive, and the nodes remove files by their own rules.
func AdviseOnArchive(
	ctx context.Context, c *admin.Cluster, changes []admin.In[admin.Change[*config.Topic]], advise func(string),
) {
	for _, change := range changes {
		keep := Retention(change.Value.After)
		b, err := c.Broker(change.Broker)
		if err != nil || keep == 0 || keep == Retention(change.Value.Before) {
			continue
		}
		storages, err := b.Storage()
		if err != nil {
			continue
		}
		st := FindStorage(ctx, storages, func(st *client.NodeStatus) bool {
			return st.GetArchive() != nil || st.GetRetention() != nil
		})
		if st == nil || st.GetArchive() != nil {
			continue
		}
		group := "the broker group"
		if c.Clustered() {
			group = change.Broker
		}
		advise(group + " has no archive, so the retention has no effect: messages are removed by " +
			st.GetRetention().GetPolicy() + ". Set archive.url to keep them")
	}
}
