package app

import (
	"testing"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
)

func TestACopyTakesNoRoleFromTheOriginalsStorage(t *testing.T) {
	t.Parallel()
	nodes, storages := withStorages(t, 1)
	promote(storages, 0, 1)
	original := nodes[0].start().awaitOpen().cfg
	copied := newNode(t, 0, original.BrokerRole, func(c *Config) {
		c.Advertise, c.Storage = original.Listen, original.Storage
	})
	copied.start().await("the refusal", func(st *configsyncv1.StatusResponse) bool {
		return st.GetReason() == "DUPLICATE_NODE_ID" && !st.GetOpen()
	})
}
