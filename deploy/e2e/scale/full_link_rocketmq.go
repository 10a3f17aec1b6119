package scale

import (
	"context"
	"net"
	"os"

	"github.com/tandemlog/tandem/deploy/e2e/internal/light"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/rig/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting"
)

// fullLinkOnRocketMQ plays the loads on a pair of RocketMQ, whose master has the proxy in its process. What RocketMQ
// confirms is a figure, and no failure of the run.
func (r *run) fullLinkOnRocketMQ(ctx context.Context, l *cluster.Launcher, all []javaApplication, loads []linkLoad) {
	r.Say("starting RocketMQ %s", rocketVersion)
	dir := l.Dir + "/rocketmq"
	servers := rocketmq.ResolveProxy(ctx, dir, rocketVersion).Servers(dir)
	defer os.RemoveAll(servers.Store("master")) //nolint:errcheck // the end of the scene removes what is left
	defer os.RemoveAll(servers.Store("slave"))  //nolint:errcheck // as above
	defer servers.Close()
	const common = "bindAddress=127.0.0.1\ndiskMaxUsedSpaceRatio=95"
	servers.StartNameServer(ctx, rocketmq.Quick)
	// In 5.x a sync master waits for no slave unless inSyncReplicas says so.
	master := servers.StartBrokerWithProxy(ctx, "master", rocketmq.Recommended, common,
		"brokerId=0", "brokerRole=SYNC_MASTER", "inSyncReplicas=2")
	link, stop := startThinLink(ctx, master.HAAddr)
	defer stop()
	slave := servers.StartBroker(ctx, "slave", rocketmq.Recommended, common,
		"brokerId=1", "brokerRole=SLAVE", "haMasterAddress="+link.addr)
	servers.Await(ctx)
	// In 5.5, haMasterAddress only keeps the slave from using the name server's address.
	must.Dof(light.NewConn(ctx, slave.Addr).SetMaster(master.Addr, link.addr), "tell the slave its master")
	for _, a := range all {
		createRocketTopic(ctx, master.Addr, a.name, "4", "NORMAL")
		must.Do(light.NewConn(ctx, master.Addr).CreateGroup(a.name))
	}
	for _, a := range all {
		defer a.open(ctx, map[bool]string{true: servers.NameServer, false: master.Endpoint}[a.classic], linkBody)()
	}
	for _, load := range loads {
		o := r.offer(ctx, link, load, "async")
		r.Note("link on RocketMQ: "+load.name,
			"%.2f of the link offered, %.2f confirmed; %d not consumed, the others within %v",
			shareOfLink(o.begun), shareOfLink(o.confirmed), o.unconsumed, o.lag)
	}
}

func createRocketTopic(ctx context.Context, broker, name, queues, messageType string) {
	const createTopic = 17
	conn := must.Get(remoting.Connect(ctx, new(net.Dialer).DialContext, broker, 1<<20))
	defer conn.Close() //nolint:errcheck // the answer has come
	_, _, err := conn.Call(ctx, createTopic, map[string]string{
		"topic": name, "defaultTopic": "TBW102", "readQueueNums": queues, "writeQueueNums": queues, "perm": "6",
		"topicFilterType": "SINGLE_TAG", "order": "false", "attributes": "+message.type=" + messageType,
	}, nil)
	must.Dof(err, "create the topic on RocketMQ")
}
