package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"

	"google.golang.org/grpc"

	"github.com/tandemlog/tandem/deploy/e2e/clients"
	"github.com/tandemlog/tandem/deploy/e2e/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/rocketmq"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/spawn"
)

const (
	queuesOfLoad = 8
	// namesInARound is how many loads with a # a site gets in one round, with live at the slave.
	namesInARound = 8
)

// site is a running server of RocketMQ's clients: a master that waits for one slave, and all that they need.
type site struct {
	endpoint, atSlave string
	nameServer        string // of classic clients, where that is not the endpoint
	processes         processes
	filled            map[load]bool    // the fills that it has had
	runs              int              // of loads that need a name, so far
	group             *cluster.Cluster // Tandem only
}

func newSite() *site { return &site{processes: processes{}, filled: map[load]bool{}} }

func (s *site) endpointOf(client javaClient) string {
	if client.name == clients.Classic {
		return cmp.Or(s.nameServer, s.endpoint)
	}
	return s.endpoint
}

// site returns this part's server of a name. The client is needed to find out when RocketMQ is ready.
func (v *revision) site(ctx context.Context, server string, client javaClient) (*site, error) {
	if server == toSlave {
		server = toBroker
	}
	return shared(&v.inPart, server+" of "+v.name, func() (*site, error) {
		switch server {
		case toStub:
			return v.startStub(ctx)
		case toRocketMQ:
			return v.startProxy(ctx, client)
		}
		return v.startTandem(ctx, server, v.mem)
	})
}

// runName is the name of the topic and the group of the nth load that needs one on a site.
func runName(n int) string { return fmt.Sprint("run", n) }

// tables returns the topics and the groups that the loads of so many rounds need on a server.
func tables(rounds int) (topics []*config.Topic, groups []*config.Group) {
	topic := func(name, messageType string) {
		topics = append(topics, &config.Topic{
			Name: name, ReadQueues: queuesOfLoad, WriteQueues: queuesOfLoad,
			Attributes: map[string]string{"message.type": messageType},
		})
	}
	topic(sendTopic, "NORMAL")
	topic(backlogTopic, "NORMAL")
	topic(classicTopic, "NORMAL")
	topic(orderedTopic, "FIFO")
	for n := range rounds * namesInARound {
		name := runName(n + 1)
		topic(name, "NORMAL")
		groups = append(groups, &config.Group{Name: name},
			&config.Group{Name: orderedTopic + "-" + name, ConsumeMessageOrderly: true})
	}
	return topics, groups
}

func (r *rig) startStub(ctx context.Context) (*site, error) {
	var listeners [2]net.Listener
	for i := range listeners {
		l, err := new(net.ListenConfig).Listen(ctx, "tcp", spawn.Loopback(0))
		if err != nil {
			return nil, err
		}
		listeners[i] = l
		r.inPart.atEnd(l.Close)
	}
	s := newSite()
	s.endpoint, s.nameServer, s.processes[toStub] = listeners[0].Addr().String(), listeners[1].Addr().String(), self
	for _, fill := range fills {
		s.filled[fill] = true
	}
	const window = 1 << 20 // a fixed one spares the pings by which gRPC finds a size
	server := grpc.NewServer(
		grpc.StaticStreamWindowSize(window), grpc.StaticConnWindowSize(window), grpc.NumStreamWorkers(64))
	v2.RegisterMessagingServiceServer(server, newStub())
	go func() {
		defer server.Stop()
		_ = server.Serve(listeners[0]) // it ends with the listener
	}()
	go newClassicStub(s.nameServer).accept(listeners[1])
	return s, nil
}

// startTandem starts a server of Tandem's, on a new folder below v.disk or v.mem.
func (v *revision) startTandem(ctx context.Context, server, below string) (*site, error) {
	form, programs := cluster.Broker, []string{"broker"}
	if server == toServices {
		form, programs = cluster.Services, []string{cluster.Proxy, cluster.Storage, cluster.ConfigSync}
	}
	l, err := v.launcher(ctx, &v.inPart, below, programs...)
	if err != nil {
		return nil, err
	}
	l.Form, l.Common = form, []string{"shutdownTimeout=5m"} // a stop syncs the file of each new queue
	s := newSite()
	if server == toGuarded {
		err = errors.Join(v.needs(rightsPackage), l.Secure(enforced))
	}
	if err == nil {
		s.group, err = l.Start(ctx, 2, fmt.Sprint("mappedFileSizeCommitLog=", putFile))
	}
	if err == nil && server == toGuarded {
		err = s.addAccount(ctx)
	}
	if err != nil {
		return nil, err
	}
	topics, groups := tables(v.rounds)
	for _, t := range topics {
		if _, err := s.group.Config.Topics().Create(ctx, t, nil); err != nil {
			return nil, err
		}
	}
	for _, g := range groups {
		if _, err := s.group.Config.Groups().Create(ctx, g, nil); err != nil {
			return nil, err
		}
	}
	err = s.group.AddProxy(ctx, s.group.Nodes[0])
	s.endpoint, s.atSlave = s.group.Nodes[0].ProxyAddr, s.group.Nodes[1].ProxyAddr
	for _, p := range append(s.group.Nodes[0].Processes(), s.group.Nodes[1].Processes()...) {
		s.processes[p.Name] = service{p}
	}
	return s, err
}

// startProxy starts RocketMQ with its proxy.
func (r *rig) startProxy(ctx context.Context, client javaClient) (*site, error) {
	j, err := r.java(ctx, client)
	if err != nil {
		return nil, err
	}
	q, err := rocketmq.ResolveProxy(ctx, r.disk, proxyVersion)
	if err != nil {
		return nil, err
	}
	s, err := r.startRocketMQ(ctx, q, proxyFlags, true)
	if err != nil {
		return nil, err
	}
	first := load{client: client, topic: sendTopic, count: 1, command: send1.command}
	return s, j.awaitSlave(ctx, func() error {
		_, err := first.run(ctx, j, s.endpointOf(client), "")
		return err
	})
}

// writeTables gives a broker of RocketMQ the topics and groups before it starts.
func (r *rig) writeTables(dir string) error {
	topics, groups := tables(max(r.warmUp, mostWarmUps) + r.rounds)
	return errors.Join(os.MkdirAll(dir, 0o755),
		writeTable(filepath.Join(dir, "topics.json"), "topicConfigTable", len(topics), func(i int) string {
			return fmt.Sprintf(`%q:{"topicName":%[1]q,"readQueueNums":%d,"writeQueueNums":%[2]d,"perm":6,`+
				`"attributes":{"message.type":%q}}`, topics[i].GetName(), queuesOfLoad, topics[i].GetAttributes()["message.type"])
		}),
		writeTable(filepath.Join(dir, "subscriptionGroup.json"), "subscriptionGroupTable", len(groups), func(i int) string {
			return fmt.Sprintf(`%q:{"groupName":%[1]q,"consumeMessageOrderly":%t}`,
				groups[i].GetName(), groups[i].GetConsumeMessageOrderly())
		}))
}
