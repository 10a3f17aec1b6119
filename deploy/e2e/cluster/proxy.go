package cluster

import (
	"context"
	"net"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/faults"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/spawn"
)

// AddProxy starts a proxy in front of the group, and returns it and its address when it listens.
func (c *Cluster) AddProxy(ctx context.Context, i int, settings ...string) (*faults.Process, string, error) {
	port, err := c.Ports.Take(1)
	if err != nil {
		return nil, "", err
	}
	addr := spawn.Loopback(port)
	p, err := c.Add("proxy", i, append([]string{
		"listen=" + addr, "storages=" + strings.Join(c.Addrs, ","), "configsyncs=" + strings.Join(c.SyncAddrs, ","),
	}, settings...)...)
	if err != nil {
		return nil, "", err
	}
	return p, addr, c.Await(ctx, p.Name, func() bool {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		return err == nil && conn.Close() == nil
	})
}

// AddTopic creates a topic of four queues for a type of messages, such as NORMAL or FIFO.
func (c *Cluster) AddTopic(ctx context.Context, name, messageType string) error {
	_, err := c.Config.Topics().Create(ctx, &config.Topic{
		Name: name, ReadQueues: 4, WriteQueues: 4, Attributes: map[string]string{"message.type": messageType},
	}, nil)
	return err
}
