package config_test

import (
	"testing"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/clienttest/configtest"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

func TestANodeOfAnotherGroupIsNeverUsed(t *testing.T) {
	t.Parallel()
	own, other := configtest.Start(t, 2), configtest.Start(t, 1)
	other.OnStatus(func(_ *configtest.Node, s *configsyncv1.StatusResponse) { s.BrokerName, s.Epoch = "broker-b", 99 })
	c, err := config.Dial(config.Options{Addresses: append(other.Addrs(), own.Addrs()...), Timeout: 5 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Topics().Create(t.Context(), &config.Topic{Name: "t"}, nil); err != nil {
		t.Fatal(err)
	}
	for _, n := range own.Nodes {
		n.Stop()
	}
	if _, err := c.Topics().Get(t.Context(), "t"); errdefs.ClassOf(err) != errdefs.Unavailable &&
		errdefs.ClassOf(err) != errdefs.DeadlineExceeded {
		t.Errorf("a topic is read without a node of the group: %v", err)
	}
	if addr, err := c.FindMaster(t.Context()); errdefs.ClassOf(err) != errdefs.Unavailable {
		t.Errorf("%s leads: %v", addr, err)
	}
	if n := other.Nodes[0]; n.Calls("CreateTopic")+n.Calls("GetTopic") > 0 || n.Calls("Status") == 0 {
		t.Errorf("the other group got %d changes and %d reads", n.Calls("CreateTopic"), n.Calls("GetTopic"))
	}
}
